//! Reads the objects that the caller may see, in the form of the API.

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
use chrono_flow_model::{Job, JobSpec, Permit};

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
        thing[DELETED_LINKS] = json!(context.engine.deleted_links(job.id));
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
        LOCK => engine.locks().iter().filter(|lock| is_wanted(&lock.name)).map(|lock| json!(lock)).collect(),
        HOOK => engine.own_hooks().iter().filter(|hook| is_wanted(&hook.name)).map(|hook| json!(hook)).collect(),
        CALENDAR => engine.calendars().iter().filter(|it| is_wanted(&it.name)).map(|it| json!(CalendarView::new(it, None))).collect(),
        "target" if has(Permit::Edit) => targets::views(context).iter().map(|target| json!(target)).collect(),
        "notifications" if has(Permit::Edit) => vec![json!(engine.notifications().announcements.without_secrets())],
        "access" if has(Permit::Administer) => engine.access_rules().await?.iter().map(|rule| json!(rule)).collect(),
        _ => return Ok(None),
    }))
}

/// Reads the existing objects for the documents.
pub async fn look_up(context: &Context, documents: &[Document]) -> Result<There, Problem> {
    let (mut there, mut bytes) = (There::new(), 0);
    for kind in existing::kinds() {
        let (mut things, mut names) = (Vec::new(), HashSet::new());
        let others = if kind.is_job() { other_jobs(context, documents).await } else { Vec::new() };
        for name in existing::names(documents, kind).into_iter().chain(others.into_iter().map(Into::into)) {
            if !kind.is_job() {
                names.insert(context.engine.folder_meant(&name).await);
            } else if let Some(found) = context.engine.job_named(&context.engine.job_meant(&name).await) {
                let thing = job(context, &found);
                bytes += thing.as_object().map_or(0, size);
                if bytes > PAGE_BYTES_MAX {
                    let why = format!(
                        "the jobs with these names have more than {PAGE_BYTES_MAX} bytes. Split the text, or use `chrono-flow apply`"
                    );
                    return Err(Problem::unprocessable("invalid_value", why));
                }
                things.push(thing);
                tokio::task::coop::consume_budget().await;
            }
        }
        if !names.is_empty() || kind.key == HOOK || existing::is_named(kind, documents, &there) {
            things = settings(context, kind, |path| kind.is_pruned_with_jobs() || names.contains(path)).await?.unwrap_or_default();
        }
        things.into_iter().for_each(|thing| existing::add(&mut there, kind, thing));
    }
    add_flows(context, documents, &mut there).await;
    Ok(there)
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
async fn add_flows(context: &Context, documents: &[Document], there: &mut There) {
    let (engine, kind, mut seen) = (&context.engine, Kind::job(), HashSet::new());
    let own = there.keys().filter(|(key, _)| *key == kind.key).map(|(_, name)| name.clone());
    let names: HashSet<String> = own.chain(documents.iter().flat_map(|document| linked_jobs(&document.fields))).collect();
    let has_hooks = there.keys().any(|(key, _)| *key == HOOK) || !existing::names(documents, Kind::of_key(HOOK)).is_empty();
    for name in names {
        tokio::task::coop::consume_budget().await;
        let Some(named) = engine.job_named(&engine.job_meant(&name).await).filter(|job| !seen.contains(&job.id)) else { continue };
        let flow = engine.job_flow(named.id).steps.into_iter().filter_map(|step| step.job_id).chain([named.id]);
        for Job { id, spec, .. } in flow.filter(|id| seen.insert(*id)).filter_map(|id| engine.job(id)) {
            if !there.contains_key(&(kind.key, spec.name.to_string())) {
                let mut thing = json!(ties(spec, has_hooks));
                thing[DELETED_LINKS] = json!(engine.deleted_links(id));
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
