//! `/jobs`: reads and writes jobs. They come from the ledger. The last runs come from the database, if it is available.

use std::collections::HashMap;
use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::{ETAG, HeaderName, LINK, LOCATION};
use serde_json::{Map, Value};
use warp::reply::Response;

use crate::api::lookup::{self, LastRuns};
use crate::context::Context;
use crate::message::job_json;
use crate::message::problem::Problem;
use crate::message::query::{Query, not_allowed};
use crate::message::reply::{self, Answer};
use crate::message::request::{Request, Tags, check_match};
use crate::why::job_of;
use chrono_flow_api::parameters::{CURSOR, ENABLED, FORCE_JOB, LABEL, LAST_OCCURRENCE, NAME};
use chrono_flow_api::views::jobs::shown_spec::ShownSpec;
use chrono_flow_api::views::jobs::{Deleted, JobView};
use chrono_flow_api::warnings::times::of_moves;
use chrono_flow_interface::{Changed, EngineError, JobChange, Requester};
use chrono_flow_model::input::pairs;
use chrono_flow_model::schedule::Agenda;
use chrono_flow_model::text::alike::same;
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{Cause, Code, Job, JobId, Misfit, Revision, UnixMs, Warning, WhenClosed, limits};
use chrono_flow_store::{JobFilter, RunFilter};

use super::{pauses, sorting};

pub(super) const TOTAL_COUNT: HeaderName = HeaderName::from_static("x-total-count");
/// How often a patch is retried if somebody else changes the job at the same time.
const PATCH_ATTEMPTS_MAX: u32 = 5;
/// The same for all repetitions of a request together.
const PATCH_NAMES_MAX: u32 = 250;

/// `GET /jobs`
pub async fn list(context: Arc<Context>, request: Request) -> Answer {
    let query = &request.query;
    let filter = JobFilter { folder: lookup::folder(&context, query).await?, ..filter(&context, query).await? };
    let (limit, is_current) = (query.limit()?, context.engine.for_cluster().catch_up().await);
    let (jobs, total, next) = if sorting::order(query)?.is_some() {
        let asked = sorting::read(query, filter, context.now_to_show(), limit)?;
        let page = context.engine.sorted_jobs(asked.clone()).await?;
        (page.jobs, page.total, page.places.last().filter(|_| page.has_more).map(|last| sorting::cursor(&asked, last)))
    } else {
        let page = context.engine.jobs(&filter, query.one(CURSOR)?.map(read_cursor).transpose()?, limit).await?;
        let next = page.jobs.last().filter(|_| page.has_more).map(|last| format!("j{}", last.id));
        (page.jobs, page.total, next)
    };
    let last_runs = lookup::last_runs(&context, &jobs).await?;
    let now = context.now_to_show();
    let mut views = Vec::with_capacity(jobs.len());
    for job in &jobs {
        views.push(view(&context, job, context.engine.for_calendars().agenda(job, None), &last_runs, now).await);
    }
    add_occurrences(&context, query, &mut views).await?;
    let mut response = reply::json(StatusCode::OK, &views)?;
    response.headers_mut().insert(TOTAL_COUNT, total.into());
    if let Some(next) = next.map(|cursor| query.with_cursor(&cursor)) {
        reply::set(&mut response, LINK, &format!("</jobs?{next}>; rel=\"next\""));
    }
    reply::mark(&mut response, is_current, last_runs.is_from_ledger);
    Ok(response)
}

/// `POST /jobs`
pub async fn create(context: Arc<Context>, mut request: Request) -> Answer {
    let object = request.object().await?;
    let spec = job_json::parse(&object, None, context.reading())?;
    let created = context.engine.for_job_changes().change(JobChange::Create(spec), context.caller.requester(request.key()?)).await?;
    answer_changed(&context, created, None, None).await
}

/// `GET /jobs/{id}`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let (job, is_current) = lookup::load(&context, request.job_id()?).await?;
    answer_read(&context, &request.query, job, is_current).await
}

/// `GET /jobs/by-name/{name}`
pub async fn read_by_name(context: Arc<Context>, request: Request) -> Answer {
    let is_current = context.engine.for_cluster().catch_up().await;
    let job = context.engine.job_named(request.path_value()).ok_or_else(|| lookup::absent(is_current))?;
    answer_read(&context, &request.query, job, is_current).await
}

async fn answer_read(context: &Context, query: &Query, job: Job, is_current: bool) -> Answer {
    let last_runs = lookup::last_runs(context, std::slice::from_ref(&job)).await?;
    let mut view = view(context, &job, context.engine.for_calendars().agenda(&job, None), &last_runs, context.now_to_show()).await;
    view.pending_revocations = context.engine.pending(job.id);
    add_occurrences(context, query, std::slice::from_mut(&mut view)).await?;
    let mut response = reply::json(StatusCode::OK, &view)?;
    tag(&mut response, job.revision);
    reply::mark(&mut response, is_current, last_runs.is_from_ledger);
    Ok(response)
}

/// Occurrences cost more than last runs, so only clients that ask get them.
async fn add_occurrences(context: &Context, query: &Query, views: &mut [JobView<ShownSpec<'_>>]) -> Result<(), Problem> {
    if query.boolean(LAST_OCCURRENCE)? == Some(true) {
        let jobs: Vec<JobId> = views.iter().map(|view| view.id).collect();
        let mut last: HashMap<_, _> =
            context.engine.for_occurrences().last_occurrences(&jobs).await?.into_iter().map(|it| (it.job_id, it)).collect();
        views.iter_mut().for_each(|view| view.last_occurrence = last.remove(&view.id));
    }
    Ok(())
}

/// `PUT /jobs/{id}`
pub async fn replace(context: Arc<Context>, mut request: Request) -> Answer {
    let (id, tags) = (request.job_id()?, request.if_match()?);
    let object = request.object().await?;
    let (requester, (current, is_current)) = (context.caller.requester(request.key()?), lookup::load(&context, id).await?);
    check(&context, &requester, tags.as_ref(), Some(&current), is_current)?;
    let spec = job_json::parse(&object, Some(&current), context.reading())?;
    check_container(&object, Some(&current))?;
    let expected = expected(tags.as_ref(), &object, &current);
    let dropped = pauses::of_edit(&context, Some(&current), &spec).await;
    let changed = context
        .engine
        .for_job_changes()
        .change_or_force(JobChange::Replace { id, expected, spec }, is_forced(&request)?, requester)
        .await?;
    answer_changed(&context, changed, Some(&current), dropped).await
}

/// `PATCH /jobs/{id}`
pub async fn patch(context: Arc<Context>, mut request: Request) -> Answer {
    let (id, tags) = (request.job_id()?, request.if_match()?);
    let patch = request.patch().await?;
    let (turn, mut tried) = (context.patches.take(id).await, 0);
    let old = context.engine.job(id);
    let may_pause = ["is_enabled", "name"].iter().any(|field| patch.contains_key(*field));
    let dropped = match old.as_ref().filter(|_| may_pause).map(|old| job_json::parse_patch(patch.clone(), old, context.reading())) {
        Some(Ok(new)) => pauses::of_edit(&context, old.as_ref(), &new).await,
        _ => None,
    };
    for attempt in 1..=PATCH_NAMES_MAX {
        let mut requester = context.caller.requester(request.key()?);
        // Each attempt is a separate request. If the client repeats the whole request, the attempts have the same names.
        requester.key = requester.key.map(|key| format!("{key} {attempt}"));
        // The ledger answers those as it did before, so they don't count.
        tried += u32::from(!context.engine.is_repeated(&requester));
        if tried > PATCH_ATTEMPTS_MAX {
            break;
        }
        let patched = |current: &Job, is_current| {
            check(&context, &requester, tags.as_ref(), Some(current), is_current)?;
            let spec = job_json::parse_patch(patch.clone(), current, context.reading())?;
            Ok::<_, Problem>(JobChange::Replace { id, expected: Some(current.revision), spec })
        };
        // The ledger refuses a change of an outdated revision, so the first attempt does not ask the leader for the current one. Only a
        // refusal by this controller needs it.
        let mut outcome = None;
        if let Some(known) = old.as_ref().filter(|_| attempt == 1)
            && let Ok(change) = patched(known, true)
        {
            outcome = Some(context.engine.for_job_changes().change_or_force(change, is_forced(&request)?, requester.clone()).await);
            if matches!(outcome, Some(Err(EngineError::Forbidden(_) | EngineError::Conflict(_))))
                && lookup::load(&context, id).await?.0.revision != known.revision
            {
                outcome = None;
            }
        }
        let outcome = match outcome {
            Some(outcome) => outcome,
            None => {
                let (current, is_current) = lookup::load(&context, id).await?;
                context.engine.for_job_changes().change_or_force(patched(&current, is_current)?, is_forced(&request)?, requester).await
            }
        };
        match outcome {
            // A patch applies to the current job, so it is retried. If it names a revision, the next attempt notices that it is outdated.
            Err(EngineError::Stale { .. }) => {}
            outcome => {
                drop(turn);
                return answer_changed(&context, outcome?, old.as_ref(), dropped).await;
            }
        }
    }
    Err(Problem::unavailable("other clients keep changing this job. Try again"))
}

/// `PUT /jobs/by-name/{name}`
pub async fn put_by_name(context: Arc<Context>, mut request: Request) -> Answer {
    let name = request.path_value().to_owned();
    let (tags, is_create_only) = (request.if_match()?, request.if_none_match()? == Some(Tags::Any));
    let mut object = request.object().await?;
    let given = object.insert("name".to_owned(), Value::String(name.clone()));
    if given.is_some_and(|given| !given.as_str().is_some_and(|given| same(given, &name))) {
        return Err(Misfit::value("name", "another name than in the path", "the name in the path, or no `name`").into());
    }
    let is_current = context.engine.for_cluster().catch_up().await;
    let (requester, current) = (context.caller.requester(request.key()?), context.engine.job_named(&name));
    check(&context, &requester, tags.as_ref(), current.as_ref(), is_current)?;
    let spec = job_json::parse(&object, current.as_ref(), context.reading())?;
    check_container(&object, current.as_ref().filter(|_| !is_create_only))?;
    if is_create_only {
        let created = context.engine.for_job_changes().change(JobChange::Create(spec), requester).await;
        return match created {
            Err(EngineError::NameTaken { .. }) => Err(Problem::stale("a job with this name already exists")),
            outcome => answer_changed(&context, outcome?, None, None).await,
        };
    }
    let expected = current.as_ref().and_then(|job| expected(tags.as_ref(), &object, job));
    let dropped = pauses::of_edit(&context, current.as_ref(), &spec).await;
    let changed =
        context.engine.for_job_changes().change_or_force(JobChange::PutByName { expected, spec }, is_forced(&request)?, requester).await?;
    answer_changed(&context, changed, current.as_ref(), dropped).await
}

/// `DELETE /jobs/{id}`
pub async fn delete(context: Arc<Context>, mut request: Request) -> Answer {
    let (id, tags) = (request.job_id()?, request.if_match()?);
    request.no_body().await?;
    let (requester, mut revision) = (context.caller.requester(request.key()?), None);
    if tags.is_some() && !context.engine.is_repeated(&requester) {
        let (current, is_current) = lookup::load(&context, id).await?;
        check(&context, &requester, tags.as_ref(), Some(&current), is_current)?;
        revision = expected(tags.as_ref(), &Map::new(), &current);
    }
    let change =
        if is_forced(&request)? { JobChange::ForceDelete { id, expected: revision } } else { JobChange::Delete { id, expected: revision } };
    let changed = context.engine.for_job_changes().change(change, requester).await?;
    match changed.pending {
        0 => Ok(reply::empty(StatusCode::NO_CONTENT)),
        pending_revocations => reply::json(StatusCode::ACCEPTED, &Deleted { pending_revocations }),
    }
}

/// Checks the conditions of the client against the current job. A repeated request has already passed this check.
fn check(context: &Context, requester: &Requester, tags: Option<&Tags>, current: Option<&Job>, is_current: bool) -> Result<(), Problem> {
    match check_match(tags, current.map(|job| job.revision)) {
        Err(_) if context.engine.is_repeated(requester) => Ok(()),
        // The client may know a newer revision than this controller.
        Err(_) if !is_current => Err(EngineError::NoLeader("this controller can't tell which revision the job has".into()).into()),
        checked => checked,
    }
}

/// A client that does not know `container` would remove it, and the command would then run on the machine of a worker.
fn check_container(object: &Map<String, Value>, current: Option<&Job>) -> Result<(), Misfit> {
    if current.is_some_and(|job| job.spec.container.is_some()) && !object.contains_key("container") {
        let allowed = "a container, or `null` to run the job without one. An older client must be upgraded for this job";
        return Err(Misfit::value("container", "nothing, although the job runs in a container", allowed));
    }
    Ok(())
}

/// The revision that the client expects, from a header or from the body.
fn expected(tags: Option<&Tags>, object: &Map<String, Value>, current: &Job) -> Option<Revision> {
    let is_named = matches!(tags, Some(Tags::Revisions(_))) || object.contains_key("revision");
    is_named.then_some(current.revision)
}

fn is_forced(request: &Request) -> Result<bool, Problem> {
    Ok(request.query.boolean(FORCE_JOB)? == Some(true))
}

/// `dropped` is the warning of a pause.
async fn answer_changed(context: &Context, changed: Changed, old: Option<&Job>, dropped: Option<Warning>) -> Answer {
    // The job may have been deleted in the meantime.
    let job = changed.job.ok_or_else(Problem::no_such_job)?;
    // A new job has no runs, so the database is not asked.
    let last_runs = lookup::last_runs(context, if changed.is_new { &[] } else { std::slice::from_ref(&job) }).await?;
    let agenda = context.engine.for_calendars().agenda(&job, None);
    let mut view = view(context, &job, agenda.clone(), &last_runs, context.now_to_show()).await;
    view.pending_revocations = changed.pending;
    let mut warnings = warnings_of_moves(context, &job, agenda).await;
    warnings.extend(lookup::warnings::of_changed(context, &job, old).into_iter().chain(dropped));
    warnings.extend(super::dropped::of_edit(context, old, &job).await);
    warnings.extend(context.engine.for_cluster().hold().map(|_| {
        Code::OnHold
            .warn("No job runs, because the cluster is on hold after a restore.", "An admin ends that with `chrono-flow cluster resume`.")
    }));
    view.warnings = warnings.into_iter().collect();
    let mut response = reply::json(if changed.is_new { StatusCode::CREATED } else { StatusCode::OK }, &view)?;
    tag(&mut response, job.revision);
    if changed.is_new {
        reply::set(&mut response, LOCATION, &format!("/jobs/{}", job.id));
    }
    Ok(response)
}

async fn warnings_of_moves(context: &Context, job: &Job, agenda: Option<Agenda>) -> Vec<Warning> {
    let mut old = None;
    if job.spec.when_closed == WhenClosed::Previous && job.revision > 1 {
        let records = lookup::revisions(context, job.id, 2).await.unwrap_or_default();
        old = records
            .get(1)
            .and_then(job_of)
            .filter(|old| old.spec.is_enabled)
            .and_then(|old| context.engine.for_calendars().agenda(&old, None));
    }
    agenda.map_or(Vec::new(), |agenda| of_moves(job, &agenda, old.as_ref(), context.now_to_show()))
}

async fn view<'a>(context: &Context, job: &'a Job, agenda: Option<Agenda>, last_runs: &LastRuns, now: UnixMs) -> JobView<ShownSpec<'a>> {
    let last_run = last_runs.newest.get(&job.id);
    let has_links = !job.spec.after.is_empty() || !job.spec.needs.is_empty();
    let deleted_links = if has_links { context.engine.for_flows().deleted_links(job.id) } else { Vec::new() };
    let view = JobView::new(job, agenda, last_run, now, context.engine.paused_by(&job.spec.name));
    let is_done = view.is_done && (last_run.is_some() || last_runs.is_from_ledger || !is_dropped(context, job, now).await);
    JobView { deleted_links, is_done, ..view }
}

/// Whether a pause has dropped the run of a one-time job. Older jobs cost no query, because there can be very many without a run.
async fn is_dropped(context: &Context, job: &Job, now: UnixMs) -> bool {
    if job.spec.at.is_none_or(|at| now.since(at) > i64::from(limits::HISTORY_DAYS_DEFAULT) * DAY_MS) {
        return false;
    }
    let filter = RunFilter { job: Some(job.id), ..RunFilter::default() };
    let newest = lookup::history::page(&context.store, &context.engine, &filter, None, 1).await;
    newest.is_ok_and(|page| page.runs.iter().any(|run| run.reason.map(Cause::of) == Some(Cause::Paused)))
}

fn tag(response: &mut Response, revision: Revision) {
    reply::set(response, ETAG, &format!("\"{revision}\""));
}

async fn filter(context: &Context, query: &Query) -> Result<JobFilter, Problem> {
    let mut labels = Vec::new();
    for text in query.all(LABEL) {
        let whole = JobFilter { labels: vec![JobFilter::label(text)], ..JobFilter::default() };
        if whole.labels[0].0.is_empty() {
            return Err(not_allowed(LABEL, "", "`name` or `name=value`"));
        }
        // The text has the labels that `job create --label` reads from it, unless a job has it as one label.
        match pairs::label_of_release_2(text).and(pairs::labels(text).ok()) {
            Some(each) if context.engine.jobs(&whole, None, 1).await?.total == 0 => {
                labels.extend(each.into_iter().map(|(name, value)| (name.to_owned(), Some(value.to_owned()))));
            }
            _ => labels.extend(whole.labels),
        }
    }
    Ok(JobFilter { name: query.one(NAME)?.map(str::to_owned), is_enabled: query.boolean(ENABLED)?, labels, ..JobFilter::default() })
}

fn read_cursor(text: &str) -> Result<JobId, Problem> {
    let id = text.strip_prefix('j').and_then(|id| id.parse().ok());
    id.map(JobId).ok_or_else(|| not_allowed(CURSOR, text, "a cursor from the `Link` header of this list"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cursor_from_a_page_is_accepted() {
        assert_eq!(read_cursor("j7"), Ok(JobId(7)));
        for bad in ["", "7", "jx", "r7", "j7.5", "j99999999999999999999"] {
            assert_eq!(read_cursor(bad).unwrap_err().code, "invalid_parameter", "{bad}");
        }
    }
}
