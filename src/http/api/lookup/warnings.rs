//! The warnings about jobs and grants, by the objects that the caller sees.

use crate::context::Context;
use chrono_flow_api::policy_warnings;
use chrono_flow_api::warnings::{self, Around, settings};
use chrono_flow_model::schedule::Agenda;
use chrono_flow_model::{Grant, Job, JobSpec, Warning};
use chrono_flow_store::JobFilter;

struct Seen<'a>(&'a Context);

impl Around for Seen<'_> {
    fn job(&self, name: &str) -> Option<Job> {
        self.0.engine.job_named(name)
    }

    fn agenda(&self, job: &Job) -> Option<Agenda> {
        self.0.engine.agenda(job, None)
    }

    fn secrets_instead_of(&self, job: &JobSpec, name: &str) -> Option<Vec<String>> {
        self.0.engine.secrets_instead_of(job, name)
    }
}

/// `old` is the job before a change.
pub fn of_job(context: &Context, job: &Job, old: Option<&Job>) -> Vec<Warning> {
    let old_name = old.map(|old| &*old.spec.name);
    let mut around = context.engine.policies(Some(&policy_warnings::without_blank_parts(&job.spec.name)));
    around.extend(old_name.filter(|old| **old != *job.spec.name).into_iter().flat_map(|old| context.engine.policies(Some(old))));
    let mut found = warnings::of_job(job, &Seen(context), context.now_to_show());
    let counts_from = context.now_to_show().max(job.effective_from);
    found.extend(old.and_then(|old| warnings::times::today_changed(old, &job.spec, &Seen(context), counts_from)));
    found.extend((job.revision > 1 || old.is_some()).then(|| skip_lost(context, job)).flatten());
    found.extend(old.into_iter().flat_map(|old| context.engine.edit_warnings(old, Some(&job.spec))));
    found.extend(policy_warnings::of_job(&job.spec, old_name, &around));
    found.extend(context.engine.container_warning(&job.spec));
    found
}

/// Those about secrets and containers. A plan can't find them in the documents.
pub fn of_workers(context: &Context, job: &JobSpec) -> Vec<Warning> {
    warnings::secrets::unknown(job, &Seen(context)).into_iter().chain(context.engine.container_warning(job)).collect()
}

/// Those about the open runs and the skips of the job that this one would replace.
pub fn of_replacing(context: &Context, job: &JobSpec) -> Vec<Warning> {
    let Some(old) = context.engine.job_named(&job.name) else { return Vec::new() };
    context.engine.edit_warnings(&old, Some(job)).into_iter().chain(skip_lost(context, &Job { spec: job.clone(), ..old })).collect()
}

fn skip_lost(context: &Context, job: &Job) -> Option<Warning> {
    warnings::times::skip_lost(job, &context.engine.agenda(job, None)?, context.now_to_show())
}

pub async fn of_grants(context: &Context, grants: &[Grant]) -> Vec<Warning> {
    let mut found = Vec::new();
    for folder in Vec::from_iter(grants.iter().filter_map(|grant| grant.folder.as_deref())) {
        found.extend(is_only_a_job(context, folder).await.then(|| settings::grant_on_job(folder)));
    }
    found
}

/// Whether a job has this name, and no job is in a folder of this name.
pub async fn is_only_a_job(context: &Context, path: &str) -> bool {
    let within = JobFilter { folder: Some(path.to_owned()), ..JobFilter::default() };
    context.engine.job_named(path).is_some() && context.engine.jobs(&within, None, 1).await.is_ok_and(|page| page.total == 0)
}
