//! `chrono-flow job …`

use std::cell::LazyCell;
use std::collections::HashMap;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value, json};

use crate::api::{Api, ApiResponse, Ask, parse};
use crate::cli::{Format, JobCommand, JobList};
use crate::editor::Draft;
use crate::failure::{Failure, Outcome};
use crate::hints;
use crate::screen::{Screen, note, or_empty, pairs, text, warn};
use crate::{job_fields, times};
use chrono_flow_api::parameters::{COUNT, ENABLED, EXPLAIN_AT, FOLDER, FORCE_JOB, LABEL, LAST_OCCURRENCE, LIMIT, NAME, UNTIL};
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::fields::{field, fields};
use chrono_flow_api::views::jobs::{Deleted, LastRun, Next};
use chrono_flow_api::views::runs::Explanation;
use chrono_flow_api::views::summaries::{JobSummary, OccurrenceSummary, RunSummary};
use chrono_flow_api::warnings::settings::{hook_broken, target_broken};
use chrono_flow_documents::fields::{after_in_words, edge_in_words, need_in_words};
use chrono_flow_documents::kinds::{AFTER, DELETED_LINKS, LOCKS, NEEDS};
use chrono_flow_model::jobs::order::{JobOrder, SortPosition, name_key};
use chrono_flow_model::jobs::{folder, spec};
use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::{Cause, Deadline, DeadlineState, Edge, ErrorCode, JobId, JobSpec, Need, OccurrenceResult, On, RunState, form};

use super::calendars::{backfills, skips};
use super::find_job::Found;
use super::runs::describe::{due, occurrence_line, work_took};
use super::runs::occurrences::history;
use super::runs::start::{self, Shows};
use super::runs::timers;
use super::runs::waiting::selects_nobody;
use super::{hooks, schedules, targets};

const HEADING: &[&str] = &["#ID", "@NAME", "SCHEDULE", "TIME ZONE", "ENABLED", "NEXT RUN", "LAST RUN", "+LABELS", "+IN WORDS"];
/// A table has these columns if one of its jobs has an occurrence.
const OCCURRENCE_HEADING: &[&str] = &["LAST DUE", "#TOOK", "DETAILS"];

/// A job with its parents. They stay JSON, because a newer server may have other edges.
#[derive(Deserialize)]
struct Listed {
    #[serde(flatten)]
    job: JobSummary,
    #[serde(default)]
    after: Vec<Value>,
}

/// The job and the condition of an entry in `after`.
fn edge(edge: &Value) -> (&str, &str) {
    (
        edge.get(field!(Edge, job)).unwrap_or(edge).as_str().unwrap_or_default(),
        edge[field!(Edge, on)].as_str().unwrap_or(On::Success.name()),
    )
}

pub fn run(api: &Api, screen: &Screen, command: JobCommand) -> Outcome {
    match command {
        JobCommand::List(filter) => list(api, screen, &filter),
        JobCommand::Show { job } => show(api, screen, &Found::look_up(api, &job)?),
        JobCommand::Create { name, fields, file } => {
            let mut body = file.map(|file| job_fields::read_file(&file)).transpose()?.unwrap_or_default();
            // In YAML, null is a field without a value. The output of `job show` also has the fields that the server sets.
            body.retain(|name, value| !value.is_null() && (name == "kind" || !spec::GIVEN.contains(&name.as_str())));
            job_fields::overlay(&mut body, fields.0);
            body.extend(name.map(|name| (field!(JobSpec, name).to_owned(), json!(name))));
            if body.is_empty() {
                return Err(Failure::Usage("a new job needs a name, --schedule and --command, or a file (-f FILE)".to_owned()));
            }
            written(api, screen, "created", &api.call(&Ask::send("POST", "/jobs", Some(Value::Object(body))).idempotent())?)
        }
        JobCommand::Edit { job, name, fields, unset, file, force } => {
            let mut patch = file.as_deref().map(job_fields::read_file).transpose()?.unwrap_or_default();
            let mut flags = fields.0;
            flags.extend(name.map(|name| (field!(JobSpec, name).to_owned(), json!(name))));
            job_fields::overlay(&mut patch, flags);
            unset.iter().try_for_each(|path| job_fields::unset(&mut patch, path))?;
            let found = Found::look_up(api, &job)?;
            check_unset(&unset, found.answer.read()?)?;
            let path = if force { format!("{}?{FORCE_JOB}=true", found.path()) } else { found.path() };
            if file.is_none() && patch.is_empty() {
                edit(api, screen, &found, &path)
            } else {
                written(api, screen, "changed", &api.call(&found.guard(Ask::send("PATCH", path, Some(Value::Object(patch)))))?)
            }
        }
        JobCommand::Delete { jobs, yes, force } => screen.each(&jobs, |job| delete(api, screen, job, yes, force)),
        JobCommand::Run { job, idempotency_key, parameters, flow, wait, retries, quiet } => {
            let parameters = start::read_pairs("--parameter", &parameters)?;
            let shows = if retries { Shows::Retries } else { Shows::of(wait, quiet) };
            start::start(api, screen, &job, idempotency_key, parameters, flow, shows)
        }
        JobCommand::History(command) => history::list(api, screen, &command),
        JobCommand::Pause { jobs } => set_enabled(api, screen, &jobs, false),
        JobCommand::Resume { jobs } => set_enabled(api, screen, &jobs, true),
        JobCommand::Skip(command) => skips::run(api, screen, &command),
        JobCommand::Backfill(command) => backfills::start(api, screen, &command),
        JobCommand::Next { job, count } => {
            let found = Found::look_up(api, &job)?;
            let answer = api.get(format!("{}/next?{COUNT}={count}", found.path()))?;
            warn(&answer.read::<Next>()?.warnings.texts);
            let Listed { after, .. } = found.answer.read()?;
            if !after.is_empty() && screen.format != Format::Name {
                return answer.show(screen, |_: Next| screen.line(format_args!("it runs {}", after_in_words(after.iter().map(edge)))));
            }
            answer.show(screen, |next: Next| schedules::show_fires(screen, &next, &found.job.spec.time_zone))
        }
    }
}

/// A merge patch would ignore a misspelt field. The job itself tells the fields, because the server may be newer.
fn check_unset(paths: &[String], job: Map<String, Value>) -> Result<(), Failure> {
    // A response leaves out some fields that have their defaults.
    let job: &Value = &form::properties(JobSpec::schema()).map(|(name, _)| (name.to_owned(), Value::Null)).chain(job).collect();
    for path in paths {
        let (parents, name) = job_fields::split_path(path);
        let (mut object, mut schema) = (job, JobSpec::schema());
        for (depth, name) in parents.iter().copied().chain([name]).enumerate() {
            let Some(known) = object.as_object() else { break };
            if schema["additionalProperties"].is_object() {
                let is_header = schema["propertyNames"]["format"] == "header-name";
                if !known.keys().any(|known| known == name || is_header && known.eq_ignore_ascii_case(name)) {
                    note(format_args!("note: the job has no `{path}`"));
                }
            } else if schema["properties"][name].is_null() && !known.contains_key(name) {
                let known: Vec<&str> = known.keys().map(String::as_str).collect();
                return Err(Failure::Usage(format!("--unset: {}", form::unknown(&parents[..depth].join("."), name, &known))));
            }
            (object, schema) = (&object[name], &schema["properties"][name]);
        }
    }
    Ok(())
}

fn list(api: &Api, screen: &Screen, filter: &JobList) -> Outcome {
    let mut query: Vec<(&str, String)> = filter.labels.iter().map(|label| (LABEL.name, label.clone())).collect();
    query.extend(filter.enabled.map(|enabled| (ENABLED.name, enabled.to_string())));
    query.extend(filter.name.clone().map(|name| (NAME.name, name)));
    query.extend(filter.folder.clone().map(|folder| (FOLDER.name, folder)));
    hints::unknown_folder(api, screen, filter.folder.as_deref());
    // Programs rely on the order of the ids.
    let is_for_people = !screen.is_json() && screen.format != Format::Name;
    let is_from_ledger = match filter.sort.or(is_for_people.then(JobOrder::default)) {
        None => api.show_pages(screen, "/jobs", &query, 0, HEADING, |job| row(screen, job, |_| None))?,
        Some(order) if screen.is_json() => {
            let (jobs, is_from_ledger) =
                sorted(api, &query, order, |page| Ok(page.read::<Vec<Value>>()?.iter().map(Value::to_string).collect()))?;
            screen.json(&format!("[{}]", jobs.join(","))).map(|()| is_from_ledger)?
        }
        Some(order) => show_table(api, screen, &query, order)?,
    };
    if is_from_ledger {
        note("note: the database is unreachable. The list has all jobs, but older runs are missing");
    }
    Ok(0)
}

/// Returns whether the database was down.
fn show_table(api: &Api, screen: &Screen, query: &[(&str, String)], order: JobOrder) -> Result<bool, Failure> {
    let overdue = LazyCell::new(|| overdue(api).unwrap_or_default());
    let rows_of =
        |page: &ApiResponse| Ok(page.read::<Vec<_>>()?.into_iter().map(|job| row(screen, job, |id| overdue.get(&id).cloned())).collect());
    let with_occurrences = [query, &[(LAST_OCCURRENCE.name, (screen.format != Format::Name).to_string())]].concat();
    let (rows, is_from_ledger) = match sorted(api, &with_occurrences, order, rows_of) {
        Err(older) if older.is(ErrorCode::UnknownParameter) => sorted(api, query, order, rows_of),
        listed => listed,
    }?;
    let more = if rows.iter().any(|row| row.len() > HEADING.len()) { OCCURRENCE_HEADING } else { &[] };
    screen.table(&[HEADING, more].concat(), rows).map(|()| is_from_ledger)
}

/// The words for each job that has missed its deadline.
fn overdue(api: &Api) -> Option<HashMap<JobId, String>> {
    let deadlines: Vec<Deadline> = api.get(format!("/deadlines?{LIMIT}=1000")).ok()?.read().ok()?;
    let missed = deadlines.into_iter().filter(|it| it.state == DeadlineState::Overdue);
    Some(missed.map(|it| (it.job_id, format!("Overdue. {}", it.text))).collect())
}

fn row(screen: &Screen, Listed { job, after }: Listed, overdue: impl Fn(JobId) -> Option<String>) -> Vec<String> {
    let result = last_result(&job);
    let mut row = vec![
        job.id.to_string(),
        job.spec.name,
        if after.is_empty() { or_empty(job.spec.schedule) } else { after_in_words(after.iter().map(edge)) },
        job.spec.time_zone,
        if job.spec.is_enabled { "yes" } else { "no" }.to_owned(),
        screen.when(job.next_fire_at),
        result,
        pairs(&job.spec.labels),
        or_empty(job.in_words),
    ];
    if let Some(last) = job.last_occurrence {
        row.extend([due(screen, &last), or_empty(work_took(&last)), or_empty(overdue(job.id).or(last.cause.map(|_| last.text)))]);
    }
    row
}

/// Scripts look for the state of the last run. So it stays, unless it is of another time, or a success that is not the whole truth.
fn last_result(job: &JobSummary) -> String {
    let Some(last) = &job.last_occurrence else { return or_empty(job.last_run.as_ref().map(|run| &run.state)) };
    let has_succeeded = last.result == OccurrenceResult::Done && last.cause.is_none();
    match &job.last_run {
        _ if last.cause.as_ref().is_some_and(|cause| *cause == Cause::Idle) => Cause::Idle.name().to_owned(),
        _ if has_succeeded => RunState::Succeeded.name().to_owned(),
        Some(run) if run.id == last.run_id && run.state != RunState::Succeeded => run.state.to_string(),
        _ => last.result.to_string(),
    }
}

/// The rows of all jobs, and whether the database was down. Sorts them here, because older servers don't know `sort`.
fn sorted<T>(
    api: &Api,
    query: &[(&str, String)],
    order: JobOrder,
    rows_of: impl Fn(&ApiResponse) -> Result<Vec<T>, Failure>,
) -> Result<(Vec<T>, bool), Failure> {
    let place = |job: JobSummary| SortPosition {
        number: order.number(job.id, job.updated_at, || job.next_fire_at),
        key: name_key(&job.spec.name),
        id: job.id,
    };
    let mut rows = Vec::new();
    let is_from_ledger = api.pages("/jobs", query, 0, |page| {
        rows.extend(page.read::<Vec<_>>()?.into_iter().map(place).zip(rows_of(page)?));
        Ok(())
    })?;
    rows.sort_unstable_by(|one, other| order.compare(&one.0, &other.0));
    Ok((rows.into_iter().map(|(_, row)| row).collect(), is_from_ledger))
}

/// Prints all fields, including those of a newer server.
fn show(api: &Api, screen: &Screen, found: &Found) -> Outcome {
    let instants =
        [&fields!(JobSummary, next_fire_at, effective_from, created_at, updated_at)[..], &fields!(JobSpec, starts_at, ends_at)].concat();
    let last_run = |run: &LastRun| format!("{} {} {}", run.id, run.state, screen.when(run.scheduled_at));
    let lines = |list: &Value, line: fn(&Value) -> String| list.as_array().into_iter().flatten().map(line).collect::<Vec<_>>().join("\n");
    let need = |need: &Value| Need::deserialize(need).map_or_else(|_| text(need), |need| need_in_words(&need));
    let shown = |name: &str, value: &Value| match () {
        () if instants.contains(&name) => screen.when_or_text(value),
        () if name == field!(JobSummary, last_run) => or_empty(found.job.last_run.as_ref().map(last_run)),
        () if fields!(JobSpec, labels, env, worker_selector).contains(&name) => text(value).replace(", ", "\n"),
        () if name == AFTER => lines(value, |value| edge_in_words(edge(value))),
        () if name == NEEDS => lines(value, need),
        () if name == field!(JobSpec, parameters) => parameter_lines(value).unwrap_or_else(|| text(value)),
        () if name == LOCKS || name == DELETED_LINKS => lines(value, text),
        () if name == field!(JobSpec, container) => container_lines(value),
        () if fields!(JobSpec, notify, http, fan_out).contains(&name) => text(&only_set(value)),
        () => text(value),
    };
    found.answer.show(screen, |job: Map<String, Value>| {
        let next: Next = api.get(format!("{}/next?{COUNT}=1", found.path()))?.read()?;
        warn(&next.warnings.texts);
        let changes: Vec<String> = next.clock_changes.into_iter().map(|change| change.in_words).collect();
        let exceptions = schedules::exception_lines(screen, &next.exceptions, &found.job.spec.time_zone);
        let details = job.iter().map(|(name, value)| (name.as_str(), shown(name, value)));
        let last = match found.last_occurrence(api) {
            Err(older) if older.is(ErrorCode::UnknownParameter) => None,
            last => last?.map(|last| format!("{}\nrun {}", occurrence_line(screen, &last), last.run_id)),
        };
        let more = [
            ("last_occurrence", or_empty(last)),
            ("timers", or_empty(timers::queue(api, found).map(|queue| queue.in_words()))),
            ("exceptions", exceptions.join("\n")),
            ("clock changes", changes.join("\n")),
        ];
        screen.details(&details.chain(deadline(api, found).map(|text| ("deadline", text))).chain(more).collect::<Vec<_>>())
    })
}

/// None also for an older server, which lacks the route.
fn deadline(api: &Api, found: &Found) -> Option<String> {
    let deadline: Value = api.get(format!("{}/deadline", found.path())).ok()?.read().ok()?;
    let [state, words, usual_end] = fields!(Deadline, state, text, usual_end).map(|name| deadline[name].as_str());
    Some(format!("{}: {}{}", state?, words?, or_empty(usual_end.map(|end| format!("\nIt is usually done at {end}.")))))
}

/// A line for each parameter, if one has a rule.
fn parameter_lines(parameters: &Value) -> Option<String> {
    let spec = JobSpec::deserialize(json!({field!(JobSpec, parameters): parameters})).ok().filter(|spec| spec.declared().have_rules())?;
    let lines = spec.declared().iter().map(|parameter| {
        let without = if parameter.needs_value() { "required" } else { "optional" };
        let default = parameter.default.map_or(without.to_owned(), |default| format!("default `{default}`"));
        let allowed = parameter.rule.map_or("any text".to_owned(), |rule| rule.allowed());
        let help = or_empty(parameter.rule.and_then(|rule| rule.description.as_ref()).map(|help| format!(". {}", help.trim_end())));
        format!("{} ({default}): {allowed}{help}", parameter.name)
    });
    Some(Vec::from_iter(lines).join("\n"))
}

/// A line for each field that has a value.
fn container_lines(container: &Value) -> String {
    let fields = container.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null() && **value != json!([]));
    Vec::from_iter(fields.map(|(name, value)| format!("{name}: {}", text(value)))).join("\n")
}

/// An object without the fields that are null.
fn only_set(value: &Value) -> Value {
    let fields = value.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
    Value::Object(fields.map(|(name, value)| (name.clone(), value.clone())).collect())
}

/// Prints an explanation, its evidence, and advice.
pub fn why(api: &Api, screen: &Screen, job: &str, time: Option<&str>) -> Outcome {
    let found = Found::look_up(api, job)?;
    let at = match time {
        Some(time) => times::instant(time, screen.now)?,
        None => {
            // This list also has skipped runs.
            let runs: Vec<RunSummary> = api.get(format!("{}/runs?{LIMIT}=1&{UNTIL}={}", found.path(), screen.now))?.read()?;
            // A step has no run if its root was skipped.
            let of_step = found.job.spec.schedule.is_none().then(|| api.get(format!("{}/occurrences?{LIMIT}=1", found.path())));
            let newest: Vec<OccurrenceSummary> = of_step.and_then(|answer| answer.ok()?.read().ok()).unwrap_or_default();
            runs.iter().map(|run| run.scheduled_at).chain(newest.iter().map(|it| it.due_at)).max().unwrap_or(screen.now)
        }
    };
    let answer = api.get(format!("{}/explain?{EXPLAIN_AT}={}", found.path(), encode(&at.to_string())))?;
    answer.show(screen, |told: Explanation<IgnoredAny>| {
        screen.line(format_args!("{}: {}", times::local(told.at, &screen.zone), told.answer))?;
        for lines in [told.evidence, told.advice].iter().filter(|lines| !lines.is_empty()) {
            screen.line("")?;
            lines.iter().try_for_each(|line| screen.line(format_args!("  {line}")))?;
        }
        let offer = told.backfill.map(|offer| backfills::command_for(job, offer));
        offer.map_or(Ok(()), |command| screen.line("").and_then(|()| screen.line(format_args!("  To run it with its due time: {command}"))))
    })
}

/// Prints the result of a change.
fn written(api: &Api, screen: &Screen, verb: &str, answer: &ApiResponse) -> Outcome {
    warn(&answer.read::<JobSummary>()?.warnings.texts);
    if verb != "paused" {
        warn(selects_nobody(api, answer).as_slice());
    }
    answer.show(screen, |Listed { job, after }| {
        if screen.format == Format::Name {
            return screen.line(job.spec.name);
        }
        if verb == "created" && !folder::is_path(&job.spec.name) {
            note("a part of the name is empty, so the job is in no folder");
        }
        if verb == "created" && job.spec.name.split('/').any(|part| part != part.trim()) {
            note("note: the name has a blank at the beginning or the end of a part. `job edit --name` changes it");
        }
        let next = match (job.next_fire_at, job.paused_by) {
            (Some(at), _) => format!("next run {}", screen.when(at)),
            _ if !job.spec.is_enabled && !after.is_empty() => {
                "its flow skips it, and then does not succeed. The flow of a timer or hook waits for it".to_owned()
            }
            _ if !job.spec.is_enabled => "its schedule starts no runs".to_owned(),
            (_, Some(pause)) => format!("its folder `{}` is paused", pause.folder),
            _ if !after.is_empty() => format!("it runs {}", after_in_words(after.iter().map(edge))),
            _ if job.is_done || job.spec.schedule.is_some() => "it has no more runs".to_owned(),
            _ => "it has no schedule".to_owned(),
        };
        screen.line(format_args!("job {} `{}` {verb}; {next}", job.id, job.spec.name))?;
        warn_of_pending(job.pending_revocations);
        Ok(())
    })
}

/// Warns about runs that may still start although the job is paused or deleted.
fn warn_of_pending(pending: u32) {
    if pending > 0 {
        let runs = if pending == 1 { "1 run".to_owned() } else { format!("{pending} runs") };
        let why = "the worker has not responded yet, or is starting a container. `run cancel` stops that";
        note(format_args!("note: {runs} may still start, because {why}"));
    }
}

/// Opens the job in the user's editor, and sends the result to the server.
fn edit(api: &Api, screen: &Screen, found: &Found, path: &str) -> Outcome {
    let before = job_fields::document(&found.answer.read()?)?;
    let mut draft = Draft::new(&before)?;
    loop {
        let edited = draft.edit()?;
        if job_fields::parse(before.as_bytes()).ok() == job_fields::parse(&edited).ok() {
            note("nothing was changed");
            if screen.is_json() {
                screen.json(&found.answer.text)?;
            }
            return Ok(0);
        }
        let outcome = job_fields::parse(&edited).map_err(Failure::Failed).and_then(|mut job| {
            job.retain(|_, value| !value.is_null());
            // Fields that are missing in the document get their defaults.
            api.call(&found.guard(Ask::send("PUT", path, Some(job_fields::replacing(&found.answer.read()?, job)))))
        });
        match outcome {
            Ok(answer) => return written(api, screen, "changed", &answer),
            Err(failure) if screen.can_ask() && !failure.is(ErrorCode::Stale) => {
                screen.complain(&failure);
                if screen.ask("Edit it again?") {
                    continue;
                }
                return keep(&mut draft, failure);
            }
            Err(failure) => return keep(&mut draft, failure),
        }
    }
}

fn keep(draft: &mut Draft, failure: Failure) -> Outcome {
    note(format_args!("your text is saved in {}", draft.keep().display()));
    Err(failure)
}

fn delete(api: &Api, screen: &Screen, job: &str, is_sure: bool, is_forced: bool) -> Result<(), Failure> {
    let found = Found::look_up(api, job)?;
    for (target, job) in targets::starting(api, &[&found.job.spec.name]) {
        warn(&[target_broken(Some(&target), &job).to_string()]);
    }
    for hook in hooks::starting(api, found.job.id) {
        warn(&[hook_broken(&hook).to_string()]);
    }
    if !is_sure && screen.can_ask() && !screen.ask(&format!("Delete {}?", found.shown())) {
        note("kept");
        return Ok(());
    }
    // The refusal names the jobs that depend on it.
    let answer = match api.delete(found.path(), ErrorCode::NoSuchJob) {
        Err(Failure::Refused(problem)) if is_forced && (problem.is(ErrorCode::HasChildren) || problem.is(ErrorCode::HasTimers)) => {
            let queue = timers::queue(api, &found);
            let answer = api.delete(format!("{}?{FORCE_JOB}=true", found.path()), ErrorCode::NoSuchJob)?;
            warn(queue.map(|queue| format!("this has dropped {}", queue.size_in_words())).as_slice());
            if problem.is(ErrorCode::HasChildren) {
                warn_of_orphans(problem.named_by, &found.answer.read()?);
            }
            answer
        }
        answer => answer?,
    };
    if !screen.is_json() {
        screen.line(format_args!("{} deleted", found.shown()))?;
        warn_of_pending(parse(&answer).map_or(0, |deleted: Deleted| deleted.pending_revocations));
    }
    Ok(())
}

fn warn_of_orphans(names: Vec<String>, deleted: &Listed) {
    let names = if names.is_empty() { "jobs in other folders".to_owned() } else { some_of(names) };
    note(format_args!("warning: these jobs name it in `after` or `needs`, and don't run until you change them: {names}"));
    if !deleted.after.is_empty() {
        note("warning: its flow goes on without them, and so does CHRONO_FLOW_LAST_SUCCESS_AT. Backfill that gap when they run again");
    }
}

fn set_enabled(api: &Api, screen: &Screen, jobs: &[String], is_enabled: bool) -> Outcome {
    let mut documents = Vec::new();
    let code = screen.each(jobs, |job| {
        let found = Found::look_up_or_suggest(api, job, if is_enabled { "folder resume" } else { "folder pause" })?;
        let change = Ask::send("PATCH", found.path(), Some(json!({field!(JobSpec, is_enabled): is_enabled})));
        // Pausing is idempotent.
        let answer = api.call(&change.repeatable())?;
        if screen.is_json() {
            documents.push(answer.text.trim().to_owned());
            return Ok(());
        }
        written(api, screen, if is_enabled { "resumed" } else { "paused" }, &answer).map(drop)
    })?;
    match documents.as_slice() {
        _ if !screen.is_json() => {}
        [document] if jobs.len() == 1 => screen.json(document)?,
        documents => screen.json(&format!("[{}]", documents.join(",")))?,
    }
    Ok(code)
}
