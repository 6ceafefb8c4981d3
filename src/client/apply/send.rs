//! Sends the steps of a plan to the server: new jobs in their order, all others in parallel.

use std::io::IsTerminal;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Map, Value, json};

use crate::api::{Api, Ask};
use crate::failure::{Failure, Problem};
use crate::screen::{note, warn};
use crate::{job_fields, many};
use chrono_flow_api::parameters::{FORCE_JOB, FROM_FILE};
use chrono_flow_api::views::calendars::CalendarChanged;
use chrono_flow_api::views::fields::field;
use chrono_flow_api::views::jobs::batch::{BATCH_JOBS_MAX, BatchResult, BatchResults, NewJobs};
use chrono_flow_api::views::jobs::{Deleted, FolderChanged};
use chrono_flow_api::views::summaries::{FolderSummary, JobSummary, TargetSummary};
use chrono_flow_api::views::targets::TargetView;
use chrono_flow_api::views::warnings::Warnings;
use chrono_flow_documents::calendars::effects;
use chrono_flow_documents::fields::size;
use chrono_flow_documents::kinds::CALENDAR;
use chrono_flow_documents::plan::{Action, Step};
use chrono_flow_model::hooks::HookInfo;
use chrono_flow_model::limits::BODY_BYTES_MAX;
use chrono_flow_model::{Code, ErrorCode, Warning};

/// The largest batch, as its JSON plus its `size`. That keeps it below the server's limits for bytes and for values.
const BATCH_BYTES_MAX: usize = BODY_BYTES_MAX / 2 - 1_024;
/// A batch is repeated for this long, with these pauses, while some of its jobs fail with a temporary error.
const PATIENCE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_secs(1);

/// Gets the index and the result of a step: how many runs may still start although the job is paused or deleted.
pub type Hear<'a> = &'a mut dyn FnMut(usize, Result<u64, Failure>);

/// Sends the steps of one turn. If no server is reachable, skips the remaining ones.
pub fn turn(api: &Api, steps: &[&Step], is_forced: bool, hear: Hear) {
    let mut done = 0;
    while steps.get(done).is_some_and(|step| step.creates_job()) {
        let jobs = next_batch(&steps[done..]);
        let count = jobs.len();
        let outcomes = match count {
            // A job that needs a request for itself has the limits of that request.
            0 | 1 => vec![one(api, steps[done], "")],
            _ => match create(api, jobs) {
                Err(older) if older.is(ErrorCode::MethodNotAllowed) => {
                    note("note: the server is older than this client, so the ids of new jobs don't follow the order of the files");
                    break;
                }
                created => created.unwrap_or_else(|failure| vec![Err(failure); count]),
            },
        };
        let is_hopeless = matches!(outcomes[0], Err(Failure::Unreachable(_)));
        for outcome in outcomes {
            hear(done, outcome);
            done += 1;
        }
        if is_hopeless {
            return;
        }
    }
    // Only this refusal is overruled: `force` would also delete a job that others depend on.
    let send = |api: &Api, step: &&Step| match one(api, step, "") {
        Err(refusal) if is_forced && refusal.is(ErrorCode::HasTimers) => one(api, step, &format!("?{FORCE_JOB}=true")),
        outcome => outcome,
    };
    many::each(api, &steps[done..], send, |index, outcome| hear(done + index, outcome));
}

/// The first jobs, as many as fit into one request.
pub(super) fn next_batch(steps: &[&Step]) -> Vec<Map<String, Value>> {
    let mut bytes = 0;
    let jobs = steps.iter().take(BATCH_JOBS_MAX).map(|step| step.named_fields());
    jobs.take_while(|job| {
        bytes += size(job) + json!(job).to_string().len();
        bytes <= BATCH_BYTES_MAX
    })
    .collect()
}

/// Returns one result for each job.
fn create(api: &Api, jobs: Vec<Map<String, Value>>) -> Result<Vec<Result<u64, Failure>>, Failure> {
    let batch = NewJobs { jobs };
    let (ask, until) = (Ask::send("POST", "/jobs/batch", Some(json!(batch))).idempotent(), Instant::now() + PATIENCE);
    loop {
        let BatchResults { results } = api.call(&ask)?.read()?;
        if results.len() != batch.jobs.len() {
            return Err(Failure::Failed(format!("the server has sent {} results for {} jobs", results.len(), batch.jobs.len())));
        }
        let outcome = |(result, job): (BatchResult, &Map<String, Value>)| match result.error {
            None => {
                warn_of_job(job.get("name").and_then(Value::as_str).unwrap_or_default(), &result.warnings);
                Ok(0)
            }
            Some(error) => Err(Failure::Refused(Box::new(Problem::read(error.status, &json!(error).to_string(), Some(&json!(job)))))),
        };
        let outcomes: Vec<_> = results.into_iter().zip(&batch.jobs).map(outcome).collect();
        if Instant::now() + PAUSE >= until || !outcomes.iter().any(|outcome| outcome.as_ref().is_err_and(Failure::is_retryable)) {
            return Ok(outcomes);
        }
        sleep(PAUSE);
    }
}

/// The error that shows that an earlier attempt has deleted the object of this step.
fn code_if_absent(step: &Step) -> Option<ErrorCode> {
    match step.kind.key {
        "target" => Some(ErrorCode::NoSuchTarget),
        "folder" => Some(ErrorCode::NoSuchFolder),
        "lock" => Some(ErrorCode::NoSuchLock),
        "hook" => Some(ErrorCode::NoSuchHook),
        CALENDAR => Some(ErrorCode::NoSuchCalendar),
        _ => None,
    }
}

fn one(api: &Api, step: &Step, query: &str) -> Result<u64, Failure> {
    let revision = format!("\"{}\"", step.there[field!(JobSummary, revision)]);
    let body = || Some(job_fields::replacing(&step.there, step.fields.clone()));
    let path = step.kind.path(&step.name) + query;
    let has_revision = step.kind.is_job() || step.kind.key == CALENDAR;
    let ask = match step.action {
        Action::Delete if !step.kind.is_job() => return api.delete(path, code_if_absent(step)).map(|_| 0),
        Action::Delete => {
            Ask::send("DELETE", format!("/jobs/{}{query}", step.there[field!(JobSummary, id)]), None).header("if-match", revision)
        }
        Action::Create if has_revision => Ask::send("PUT", path, body()).header("if-none-match", "*"),
        Action::Change if has_revision => Ask::send("PUT", path, body()).header("if-match", revision),
        _ if let Some(patch) = step.patch_beside_pause() => Ask::send("PATCH", path, Some(patch)),
        _ if step.kind.key == "folder" => Ask::send("PUT", format!("{path}?{FROM_FILE}=true"), body()),
        Action::Create | Action::Change => Ask::send("PUT", path, body()),
    };
    let answer = match api.call(&ask.idempotent()) {
        Err(older) if older.is(ErrorCode::UnknownParameter) => api.call(&Ask::send("PUT", step.kind.path(&step.name), body()).idempotent()),
        answer => answer,
    }?;
    // The step is done, whatever the response contains.
    if let Ok(TargetView::<TargetSummary> { signing_key: Some(key), .. }) = answer.read() {
        // Without a terminal, the key would end up in a log.
        let shown = if std::io::stderr().is_terminal() { &key } else { "not shown here. To check signatures, set `key` in its document" };
        note(format_args!("note: target `{}` has a new signing key: {shown}", step.name));
    }
    if let Ok(HookInfo { key: Some(key), url, .. }) = answer.read() {
        let shown = if std::io::stderr().is_terminal() { &key } else { "not shown here. To get one, use `chrono-flow hook new-key`" };
        note(format_args!("note: hook `{}` at {url} has a new key: {shown}", step.name));
    }
    if let Ok(CalendarChanged { skipped, kept, renumbered, has_more, .. }) = answer.read() {
        warn(
            &effects(&skipped, &kept, &renumbered, has_more)
                .into_iter()
                .filter(|effect| !step.effects.contains(effect))
                .collect::<Vec<_>>(),
        );
    }
    if let Ok(FolderChanged::<FolderSummary> { warnings, .. }) = answer.read() {
        warn(&warnings);
    }
    warn_of_job(&step.name, &answer.read().unwrap_or_default());
    let pending = match step.action {
        Action::Delete => answer.read().map(|deleted: Deleted| deleted.pending_revocations),
        Action::Create | Action::Change => answer.read().map(|job: JobSummary| job.pending_revocations),
    };
    Ok(pending.map_or(0, u64::from))
}

/// The plan has shown the other warnings.
fn warn_of_job(name: &str, warnings: &Warnings) {
    let of_server = [Code::MovedRunLost, Code::UnknownSecret, Code::ValueDropped, Code::DefaultChanged, Code::RunDropped, Code::SkipLost];
    let is_of_workers = |it: &Warning| it.is(Code::BackEndHides) || it.is(Code::RunsNowhere) && it.field.as_deref() == Some("container");
    for warning in warnings.details.iter().filter(|it| of_server.iter().any(|code| it.is(*code)) || is_of_workers(it)) {
        note(format_args!("warning: job `{name}`: {warning}"));
    }
}
