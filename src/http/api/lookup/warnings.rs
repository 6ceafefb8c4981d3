//! The warnings about jobs and grants, by the objects that the caller sees.

use crate::auth::guard::AllowedChange;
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
        self.0.engine.for_calendars().agenda(job, None)
    }

    fn secrets_instead_of(&self, job: &JobSpec, name: &str) -> Option<Vec<String>> {
        self.0.engine.for_secrets().secrets_instead_of(job, name)
    }
}

pub fn of_job(context: &Context, job: &Job) -> Vec<Warning> {
    of_version(context, job, None, Vec::new())
}

/// Those of a change that is made. `old` is the job before it.
pub fn of_changed(context: &Context, job: &Job, old: Option<&Job>) -> Vec<Warning> {
    of_version(context, job, old, context.engine.for_job_changes().warnings_after(old, job.id))
}

/// Those that a change would get.
pub fn of_draft(context: &Context, job: &Job, old: Option<&Job>, allowed: &AllowedChange) -> Vec<Warning> {
    of_version(context, job, old, context.engine.for_job_changes().warnings_before(allowed))
}

/// `of_edit` are about the other things that the change from `old` breaks.
fn of_version(context: &Context, job: &Job, old: Option<&Job>, of_edit: Vec<Warning>) -> Vec<Warning> {
    let old_name = old.map(|old| &*old.spec.name);
    let mut around = context.engine.policies(Some(&policy_warnings::without_blank_parts(&job.spec.name)));
    around.extend(old_name.filter(|old| **old != *job.spec.name).into_iter().flat_map(|old| context.engine.policies(Some(old))));
    let mut found = warnings::of_job(job, &Seen(context), context.now_to_show());
    let counts_from = context.now_to_show().max(job.effective_from);
    found.extend(old.and_then(|old| warnings::times::today_changed(old, &job.spec, &Seen(context), counts_from)));
    found.extend((job.revision > 1 || old.is_some()).then(|| skip_lost(context, job)).flatten());
    found.extend(of_edit);
    found.extend(context.engine.for_flows().warning_of_refusals(job));
    found.extend(policy_warnings::of_job(&job.spec, old_name, &around));
    found.extend(context.engine.for_workers().container_warning(&job.spec));
    found
}

/// Those about secrets and containers. A plan can't find them in the documents.
pub fn of_workers(context: &Context, job: &JobSpec) -> Vec<Warning> {
    warnings::secrets::unknown(job, &Seen(context)).into_iter().chain(context.engine.for_workers().container_warning(job)).collect()
}

/// Those about the open runs and the skips of the job that this one would replace, and about the earlier steps.
pub fn of_replacing(context: &Context, allowed: &AllowedChange) -> Vec<Warning> {
    let mut found = context.engine.for_job_changes().warnings_before(allowed);
    if let Some(spec) = allowed.spec()
        && let Some(old) = context.engine.job_named(&spec.name)
    {
        found.extend(skip_lost(context, &Job { spec: spec.clone(), ..old }));
    }
    found
}

fn skip_lost(context: &Context, job: &Job) -> Option<Warning> {
    warnings::times::skip_lost(job, &context.engine.for_calendars().agenda(job, None)?, context.now_to_show())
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
