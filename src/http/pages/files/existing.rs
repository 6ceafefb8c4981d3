//! Reads the objects that the caller may see, in the form of the API.

use std::borrow::Cow;
use std::collections::HashSet;

use serde_json::{Value, json};

use crate::api::lookup;
use crate::api::targets;
use crate::context::Context;
use crate::message::problem::Problem;
use chrono_flow_api::views::calendars::CalendarView;
use chrono_flow_api::views::fields::{field, fields};
use chrono_flow_api::views::jobs::FolderListed;
use chrono_flow_api::views::summaries::JobSummary;
use chrono_flow_documents::existing::{self, There};
use chrono_flow_documents::fields::size;
use chrono_flow_documents::import::release_2;
use chrono_flow_documents::kinds::{CALENDAR, DELETED_LINKS, HOOK, Kind, LOCK};
use chrono_flow_documents::ties::linked_jobs;
use chrono_flow_model::input::tree::Document;
use chrono_flow_model::limits::PAGE_BYTES_MAX;
use chrono_flow_model::{ErrorCode, Job, JobSpec, Permit};

/// The import of release 2 numbered jobs with the same name. This many numbers are tried.
const OLD_NUMBERS_MAX: usize = 200;

/// Whether the caller is an editor on all folders that it can see.
pub fn sees_secrets(context: &Context) -> bool {
    context.caller.rights.grants().iter().all(|grant| grant.role.permits().has(Permit::Edit))
}

/// A job with the fields of the server that a plan needs.
pub fn job(context: &Context, job: &Job) -> Value {
    let mut thing = json!(job.spec);
    let [id, revision, created_at] = fields!(JobSummary, id, revision, created_at);
    (thing[id], thing[revision], thing[created_at]) = (json!(job.id), json!(job.revision), json!(job.created_at));
    thing[field!(Job, updated_at)] = json!(job.updated_at);
    if !job.spec.after.is_empty() || !job.spec.needs.is_empty() {
        thing[DELETED_LINKS] = json!(context.engine.for_flows().deleted_links(job.id));
    }
    thing
}

/// The objects of a kind other than jobs, and in folders only those that `is_wanted`. None if the caller may not read the kind.
pub async fn settings(context: &Context, kind: &Kind, is_wanted: impl Fn(&str) -> bool) -> Result<Option<Vec<Value>>, Problem> {
    let (engine, has) = (&context.engine, |permit| context.caller.check(permit).is_ok());
    Ok(Some(match kind.key {
        "folder" => {
            engine.folders().await?.into_iter().filter(|it| is_wanted(&it.path)).map(|it| json!(FolderListed::new(it, true))).collect()
        }
        LOCK => engine.for_flows().locks().iter().filter(|lock| is_wanted(&lock.name)).map(|lock| json!(lock)).collect(),
        HOOK => engine.for_hooks().own_hooks().iter().filter(|hook| is_wanted(&hook.name)).map(|hook| json!(hook)).collect(),
        CALENDAR => engine
            .for_calendars()
            .calendars()
            .iter()
            .filter(|it| is_wanted(&it.name))
            .map(|it| json!(CalendarView::new(it, None)))
            .collect(),
        "target" if has(Permit::Edit) => targets::views(context).iter().map(|target| json!(target)).collect(),
        "notifications" if has(Permit::Edit) => vec![json!(engine.for_notifications().notifications().announcements.without_secrets())],
        "access" if has(Permit::Administer) => engine.for_rights().access_rules().await?.iter().map(|rule| json!(rule)).collect(),
        _ => return Ok(None),
    }))
}

/// Adds the objects of a kind other than jobs. Of folders, it adds only those with these names.
pub async fn add_settings(context: &Context, kind: &Kind, names: &[Cow<'_, str>], there: &mut There) -> Result<(), Problem> {
    let mut paths = HashSet::new();
    for name in names {
        paths.insert(context.engine.folder_meant(name).await);
    }
    let things = settings(context, kind, |path| kind.is_pruned_with_jobs() || paths.contains(path)).await?;
    for thing in things.unwrap_or_default() {
        existing::add(there, kind, thing);
    }
    Ok(())
}

/// Adds the jobs of the documents, and those that matter for warnings. Never reads all jobs, because a request has limited memory.
pub async fn add_jobs(context: &Context, documents: &[Document], there: &mut There) -> Result<(), Problem> {
    let mut names = existing::names(documents, Kind::job());
    for other in other_jobs(context, documents).await {
        names.push(other.into());
    }
    let mut bytes = 0;
    for name in names {
        let Some(found) = context.engine.job_named(&context.engine.job_meant(&name).await) else { continue };
        let thing = job(context, &found);
        bytes += thing.as_object().map_or(0, size);
        if bytes > PAGE_BYTES_MAX {
            let why =
                format!("the jobs with these names have more than {PAGE_BYTES_MAX} bytes. Split the text, or use `chrono-flow apply`");
            return Err(Problem::new(ErrorCode::InvalidValue, why));
        }
        existing::add(there, Kind::job(), thing);
        tokio::task::coop::consume_budget().await;
    }
    Ok(())
}

/// The names of jobs that have no document, but matter for warnings: those from the import of release 2, and folders in grants.
async fn other_jobs(context: &Context, documents: &[Document]) -> Vec<String> {
    let mut names = Vec::new();
    for old in HashSet::<String>::from_iter(documents.iter().flat_map(|document| release_2::old_names(&document.fields))) {
        let numbered = (2..2 + OLD_NUMBERS_MAX).map(|number| format!("{old}-{number}"));
        names.extend(numbered.filter(|name| context.engine.job_named(name).is_some()));
        names.push(old);
    }
    for folder in Vec::from_iter(documents.iter().flat_map(existing::granted_folders)) {
        names.extend(lookup::warnings::is_only_a_job(context, folder).await.then(|| folder.to_owned()));
    }
    names
}

/// Adds the jobs that the documents refer to, and all jobs of the flows that they touch. A plan needs only a few of their fields.
pub async fn add_flows(context: &Context, documents: &[Document], there: &mut There) {
    let (engine, kind, mut seen) = (&context.engine, Kind::job(), HashSet::new());
    let own = there.keys().filter(|(key, _)| *key == kind.key).map(|(_, name)| name.clone());
    let names: HashSet<String> = own.chain(documents.iter().flat_map(|document| linked_jobs(&document.fields))).collect();
    let has_hooks = there.keys().any(|(key, _)| *key == HOOK) || !existing::names(documents, Kind::of_key(HOOK)).is_empty();
    for name in names {
        tokio::task::coop::consume_budget().await;
        let Some(named) = engine.job_named(&engine.job_meant(&name).await).filter(|job| !seen.contains(&job.id)) else { continue };
        let flow = engine.for_flows().job_flow(named.id).steps.into_iter().filter_map(|step| step.job_id).chain([named.id]);
        for Job { id, spec, .. } in flow.filter(|id| seen.insert(*id)).filter_map(|id| engine.job(id)) {
            if !there.contains_key(&(kind.key, spec.name.to_string())) {
                let mut thing = json!(ties(spec, has_hooks));
                thing[DELETED_LINKS] = json!(engine.for_flows().deleted_links(id));
                existing::add(there, kind, thing);
            }
        }
    }
}

/// The fields that matter to other jobs, and to hooks.
fn ties(spec: JobSpec, has_hooks: bool) -> JobSpec {
    let JobSpec { name, after, fan_out, same_worker, worker_selector, parameters, parameter_rules, .. } = spec;
    let JobSpec { schedule, time_zone, calendar, when_closed, business_days, .. } = spec;
    let times = JobSpec { schedule, time_zone, calendar, when_closed, business_days, ..JobSpec::default() };
    let ties = JobSpec { name, after, fan_out, same_worker, worker_selector, ..times };
    if has_hooks { JobSpec { parameters, parameter_rules, ..ties } } else { ties }
}
