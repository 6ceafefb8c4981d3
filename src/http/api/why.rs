//! `GET /jobs/{id}/explain`: explains why a job ran or did not run at an instant, with the evidence and advice.

use std::sync::Arc;

use hyper::StatusCode;

use crate::http::Context;
use crate::http::message::problem::Problem;
use crate::http::message::query::not_allowed;
use crate::http::message::reply;
use crate::http::message::request::Request;
use crate::http::router::Answer;
use crate::model::jobs::folder::folders_of;
use crate::model::runs::ending;
use crate::model::{
    AuditRecord, CatchUp, Job, JobId, JobRecord, JobSpec, PausedBy, Reason, Run, RunState, Trigger, UnixMs, WorkerInfo, WorkerState,
    has_labels,
};
use crate::schedule::{self, JobFires};
use crate::store::{RunFilter, StoreError};
use crate::views::runs::Explanation;

use super::jobs::{self, revisions};
use super::runs::history;
use super::why_folder;

/// How many runs around an instant are read.
const RUNS_MAX: u32 = 1_000;
const REVISIONS_MAX: u32 = 1_000;
/// An instant without seconds stands for its whole minute.
const MINUTE_MS: i64 = 60_000;
/// A clock change within this time of an instant is part of its explanation.
const CLOCK_CHANGE_MS: i64 = 2 * 3_600_000;
/// How far back to search for the run that blocked this one.
const LONG_RUN_MS: i64 = 7 * 86_400_000;
/// An audit record has the time of the request, by the clock of any controller. The change can take effect this much earlier or later.
const PAUSE_MARGIN_MS: i64 = 2_000;

/// `GET /jobs/{id}/explain?at=`
pub async fn explain(context: Arc<Context>, request: Request) -> Answer {
    let id = request.job_id()?;
    let at = history::read_instant(&request.query, "at")?.ok_or_else(|| not_allowed("at", "", "a time, such as 2026-01-31T12:00:00Z"))?;
    let is_current = context.engine.catch_up().await;
    let explanation = of(&context, id, at).await?.ok_or_else(|| jobs::absent(is_current))?;
    let mut response = reply::json(StatusCode::OK, &explanation)?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// None if the job has never existed.
pub async fn of(context: &Context, id: JobId, at: UnixMs) -> Result<Option<Explanation>, Problem> {
    let records = revisions::records(context, id, REVISIONS_MAX).await?;
    let Some(newest) = records.first() else { return Ok(None) };
    let paused_by = revisions::spec(newest).and_then(|spec| context.engine.paused_by(&spec.name));
    let records = back_to(context, records, at).await?;
    let mut story = Story {
        records: &records,
        at,
        now: context.now_to_show(),
        runs: Vec::new(),
        paused_by,
        folder_changes: Vec::new(),
        last_start: None,
    };
    story.at = story.due().unwrap_or(at);
    let exact = RunFilter { job: Some(id), since: Some(story.at), until: Some(story.at + 1), states: Vec::new() };
    let before = RunFilter { job: Some(id), since: Some(at - LONG_RUN_MS), until: Some(story.at), states: RunState::launched() };
    for filter in [exact, before] {
        story.runs.extend(history::page(&context.store, &context.engine, &filter, None, RUNS_MAX).await?.runs);
    }
    if story.run().is_none() {
        story.runs.extend(first_skips(context, id, story.at).await?);
    }
    let fires_again = context.engine.job(id).is_some_and(|job| job.effective_from < story.at);
    let is_forgiven = context.engine.forgiven_after().is_some_and(|after| after < story.at);
    let forgiven =
        history::horizon(&context.engine, story.now).filter(|_| fires_again && is_forgiven).and_then(|at| story.take_forgiven(at));
    if story.run().is_some_and(ending::is_of_outage) {
        let states = vec![RunState::Succeeded, RunState::Failed, RunState::TimedOut];
        let before = RunFilter { job: None, since: Some(at - LONG_RUN_MS), until: Some(story.at), states };
        let newest = history::page(&context.store, &context.engine, &before, None, 1).await?.runs.pop();
        story.last_start = newest.and_then(|run| run.started_at);
    }
    let folders = story.folders_to_read();
    if !folders.is_empty() {
        story.folder_changes = folder_changes(context, &folders, story.at).await?;
    }
    let mut told = story.tell();
    told.evidence.extend(forgiven);
    if let (Some(job), Ok(now)) = (context.engine.job(id), context.engine.now()) {
        tell_wait(&mut told, job.effective_from, now);
        tell_missing_labels(&mut told, &job.spec, &context.engine.workers());
    }
    Ok(Some(told))
}

/// Says that the job waits because a clock was ahead (PROTOCOL H4). Otherwise, `effective_from` is at most seconds ahead.
fn tell_wait(told: &mut Explanation, effective_from: UnixMs, now: UnixMs) {
    let has_started = told.run.as_ref().is_some_and(|run| run.started_at.is_some());
    if effective_from > now + MINUTE_MS && told.at <= effective_from && !has_started {
        told.evidence.push(format!("The clock was ahead and is now set back. The schedule starts no runs until {effective_from}."));
        told.advice.push("Admins can lift the wait: `chrono-flow cluster forgive-clock`.".to_owned());
    }
}

/// Names the labels for which a run waits.
fn tell_missing_labels(told: &mut Explanation, spec: &JobSpec, workers: &[WorkerInfo]) {
    let is_waiting = told.run.as_ref().is_some_and(|run| run.state == RunState::Queued);
    let fits = |worker: &WorkerInfo| worker.state != WorkerState::Unreachable && has_labels(spec, &worker.labels);
    if is_waiting && !spec.worker_selector.is_empty() && !workers.iter().any(fits) {
        let labels: Vec<String> = spec.worker_selector.iter().map(|(name, value)| format!("{name}={value}")).collect();
        told.answer = format!("It waits, because no connected worker has the labels {}.", labels.join(", "));
        told.advice.push("Start a worker with these labels, or change `worker_selector`.".to_owned());
    }
}

/// Returns no records while the database is down, because the newest ones alone could name the wrong author.
async fn folder_changes(context: &Context, folders: &[String], at: UnixMs) -> Result<Vec<AuditRecord>, Problem> {
    match context.store.audit_of_folders(folders, at).await {
        Err(StoreError::Unavailable(_)) => Ok(Vec::new()),
        records => Ok(records?),
    }
}

/// Reads older revisions until one was in force at `at`. Drops those that are too new to matter.
async fn back_to(context: &Context, mut records: Vec<JobRecord>, at: UnixMs) -> Result<Vec<JobRecord>, Problem> {
    while let Some(oldest) = records.last().filter(|oldest| oldest.effective_from >= at) {
        let older = context.store.revisions(oldest.id, Some(oldest.revision), REVISIONS_MAX).await?;
        if older.is_empty() {
            break;
        }
        records.retain(|record| record.effective_from < at + MINUTE_MS);
        records.extend(older);
    }
    Ok(records)
}

/// The first skipped rows from `at` on. A row for several runs has the instant of the last one, so the row for `at` may be much later.
/// The history lists the newest rows first, so this halves the time span until its rows fit on one page.
async fn first_skips(context: &Context, job: JobId, at: UnixMs) -> Result<Vec<Run>, Problem> {
    let mut filter = RunFilter { job: Some(job), since: Some(at), until: None, states: vec![RunState::Skipped] };
    let (mut found, mut empty_until) = (Vec::new(), at);
    loop {
        let page = history::page(&context.store, &context.engine, &filter, None, RUNS_MAX).await?;
        match filter.until {
            Some(until) if page.runs.is_empty() => empty_until = until,
            _ if page.next.is_none() => return Ok(page.runs),
            _ => found = page.runs,
        }
        let unknown_ms = found.last().map_or(0, |oldest| oldest.scheduled_at.since(empty_until));
        if unknown_ms <= 0 {
            return Ok(found);
        }
        filter.until = Some(empty_until + (unknown_ms + 1) / 2);
    }
}

/// The known facts about a job around an instant. Pure.
struct Story<'a> {
    /// The newest first.
    records: &'a [JobRecord],
    at: UnixMs,
    now: UnixMs,
    runs: Vec<Run>,
    paused_by: Option<PausedBy>,
    /// The audit records of the folders of the job, around the instant.
    folder_changes: Vec<AuditRecord>,
    /// The last start of any job before an outage.
    last_start: Option<UnixMs>,
}

impl Story<'_> {
    /// The revision that was in force for a run at `at`.
    fn in_force(&self, at: UnixMs) -> Option<&JobRecord> {
        self.records.iter().find(|record| record.effective_from < at)
    }

    fn job(record: &JobRecord) -> Option<Job> {
        let spec = revisions::spec(record)?;
        let JobRecord { id, revision, created_at, updated_at, effective_from, .. } = *record;
        Some(Job { id, revision, created_at, updated_at, effective_from, spec })
    }

    /// The run that was due at this instant. If the instant is a whole minute, any run within it.
    fn due(&self) -> Option<UnixMs> {
        let end = if self.at.0 % MINUTE_MS == 0 { self.at + (MINUTE_MS - 1) } else { self.at };
        // Each revision applies from its own instant up to that of the next one.
        let untils = [end].into_iter().chain(self.records.iter().map(|record| record.effective_from.min(end)));
        let mut in_order = self.records.iter().zip(untils).collect::<Vec<_>>().into_iter().rev();
        in_order.find_map(|(record, until)| {
            let job = Story::job(record).filter(|_| record.effective_from < until && self.at <= until)?;
            JobFires::of(&job).ok()?.next_after(record.effective_from.max(self.at - 1)).filter(|due| *due <= until)
        })
    }

    fn tell(&self) -> Explanation {
        let mut told = Explanation {
            at: self.at,
            answer: String::new(),
            evidence: Vec::new(),
            advice: Vec::new(),
            run: self.run().cloned(),
            blocked_by: None,
        };
        // A manual run uses the newest revision, even before that is in force for the schedule.
        let manual = self.run().filter(|run| run.trigger == Trigger::Manual);
        let used = manual.and_then(|run| self.records.iter().find(|record| record.revision == run.job_revision));
        let Some(record) = used.or_else(|| self.in_force(self.at)) else {
            let first = self.records.last().map_or(self.at, |record| record.effective_from);
            told.answer = match self.records.last().filter(|record| record.revision > 1) {
                Some(_) => format!("The history of this job begins later, at {first}."),
                None => format!("The job did not exist yet. It was created at {first}."),
            };
            return told;
        };
        let author = format!("version {}, by {} at {}", record.revision, record.author, record.updated_at);
        let Some(job) = Story::job(record) else {
            told.answer = format!("The job was deleted by {} at {}.", record.author, record.updated_at);
            return told;
        };
        let change = JobFires::of(&job).ok().and_then(|fires| fires.clock_changes(self.at - CLOCK_CHANGE_MS, 1).pop());
        told.evidence.extend(change.filter(|change| change.at <= self.at + CLOCK_CHANGE_MS).map(|change| change.in_words));
        if let Some(run) = told.run.clone() {
            told.evidence.push(format!("{}: {author}.", said(&job.spec)));
            self.tell_run(&mut told, &run, &job.spec);
            return told;
        }
        if !job.spec.is_enabled {
            told.answer = self.who_paused(record);
            told.advice.push(format!("To resume it: `chrono-flow job resume {}`.", job.id));
            return told;
        }
        told.evidence.push(format!("{}: {author}.", said(&job.spec)));
        self.tell_absence(&mut told, &job);
        told
    }

    fn is_paused(record: &JobRecord) -> bool {
        revisions::spec(record).is_some_and(|spec| !spec.is_enabled)
    }

    /// Names the author who began the pause that this revision is part of. Others may have edited the job since.
    fn who_paused(&self, paused: &JobRecord) -> String {
        let older = self.records.iter().filter(|record| record.revision < paused.revision);
        let first = older.take_while(|record| Story::is_paused(record)).last().unwrap_or(paused);
        if first.revision == 1 || self.records.iter().any(|record| record.revision + 1 == first.revision) {
            format!("The job was paused by {} at {}.", first.author, first.updated_at)
        } else {
            format!("The job was paused at {} or earlier.", first.updated_at)
        }
    }

    /// The folders whose pauses can explain this instant. The job may have moved since.
    fn folders_to_read(&self) -> Vec<String> {
        let may_be_paused = match self.run() {
            Some(run) => run.reason == Some(Reason::Paused),
            None => self.at > self.now && self.paused_by.is_some(),
        };
        let spec = self.in_force(self.at).filter(|_| may_be_paused).and_then(revisions::spec);
        spec.iter().flat_map(|spec| folders_of(&spec.name)).map(str::to_owned).collect()
    }

    /// Describes the pauses of folders at this instant. If the audit has none, describes the current pause.
    fn tell_folder_pause(&self, told: &mut Explanation) {
        let (decided_at, ended_at) = self.run().map_or((None, None), |run| (run.decided_at, run.finished_at));
        let times = || [decided_at, ended_at].into_iter().flatten();
        let open = (times().fold(self.at, Ord::min) - PAUSE_MARGIN_MS, times().fold(self.at, Ord::max) + PAUSE_MARGIN_MS);
        let pauses = why_folder::tell(&self.folder_changes, self.at, open);
        if !pauses.is_empty() {
            told.evidence.extend(pauses);
            return;
        }
        if let Some(pause) = self.paused_by.as_ref().filter(|pause| pause.until.is_none_or(|until| self.now < until)) {
            let terms = why_folder::terms(pause.until, pause.reason.as_deref());
            told.evidence.push(format!("The folder `{}` is paused now{terms}.", pause.folder));
        }
        told.advice.push("Admins can see who changed a folder: `chrono-flow audit list`.".to_owned());
    }

    /// Whether a row represents the run at this instant. A row for several runs stands only for the instants at which the job was due.
    fn is_about(&self, run: &Run) -> bool {
        let is_within = run.skipped_from.is_some_and(|from| (from..run.scheduled_at).contains(&self.at));
        let is_due = || self.due() == Some(self.at);
        match run.trigger {
            // If a scheduled run has the same instant, the question is about that one.
            Trigger::Manual => run.scheduled_at == self.at && !is_due(),
            _ => run.scheduled_at == self.at || (is_within && is_due()),
        }
    }

    /// Drops the rows that a wrong clock has left, for a job that no longer waits (PROTOCOL H5). Says if the instant has two fates.
    fn take_forgiven(&mut self, horizon: UnixMs) -> Option<String> {
        let is_fate = |run: &&Run| self.is_about(run) && run.trigger != Trigger::Manual && run.attempt == 1;
        let mut fates: Vec<String> = self.runs.iter().filter(is_fate).map(|run| format!("{} ({})", run.id, run.state.name())).collect();
        fates.dedup();
        let is_ahead = |run: &Run| run.finished_at.is_some_and(|at| at > horizon);
        let is_twice = fates.len() > 1 || self.runs.iter().filter(is_fate).any(is_ahead);
        self.runs.retain(|run| !is_ahead(run));
        is_twice.then(|| format!("A clock was ahead, and an admin has lifted the wait. So this time counts again: {}.", fates.join(", ")))
    }

    /// The last attempt.
    fn run(&self) -> Option<&Run> {
        self.runs.iter().filter(|run| self.is_about(run)).max_by_key(|run| run.attempt)
    }

    /// Explains why there is no record for this instant.
    fn tell_absence(&self, told: &mut Explanation, job: &Job) {
        let fires = JobFires::of(job).ok();
        let is_due = fires.as_ref().is_some_and(|fires| fires.has(self.at));
        if is_due && self.at > self.now {
            told.answer = "It is due at that time, and has not run yet.".to_owned();
            if let Some(pause) = &self.paused_by
                && pause.until.is_none_or(|until| self.at < until)
            {
                told.answer = format!("It will be skipped: the folder `{}` is paused.", pause.folder);
                self.tell_folder_pause(told);
            }
        } else if is_due {
            told.answer =
                "It was due, but the history has no run for this time. The history is already deleted, or not written yet.".to_owned();
        } else {
            told.answer = match (job.spec.schedule.is_some(), job.spec.at) {
                (false, None) => "The job has no schedule. It runs only when somebody starts it.".to_owned(),
                (false, Some(at)) => format!("It was not due at that time. The job runs once, at {at}."),
                (true, _) => "It was not due at that time.".to_owned(),
            };
            let Some(fires) = fires.filter(|_| job.spec.schedule.is_some()) else { return };
            let before = fires.last_between(UnixMs::MIN, self.at, 1).pop();
            told.evidence.extend(before.map(|before| format!("It was due before, at {before}.")));
            told.evidence.extend(fires.next_after(self.at).map(|next| format!("It is due next at {next}.")));
        }
    }

    fn tell_run(&self, told: &mut Explanation, run: &Run, spec: &JobSpec) {
        let output = format!("To see its output: `chrono-flow run logs {}`.", run.id);
        told.answer = match run.state {
            RunState::Skipped => self.tell_skip(told, run, spec),
            _ => ending::sentence(run),
        };
        if run.started_at.is_some() {
            told.advice.push(output);
        }
        if let Some(started) = run.started_at {
            told.evidence.push(format!("It started at {started}, {} ms after it was due.", started.since(run.scheduled_at)));
        }
        let mut earlier: Vec<&Run> = self.runs.iter().filter(|other| self.is_about(other) && other.attempt < run.attempt).collect();
        earlier.sort_by_key(|run| run.attempt);
        earlier.dedup_by_key(|run| run.attempt);
        for run in earlier {
            let reason = run.reason.map_or(String::new(), |reason| format!(" ({})", reason.name()));
            told.evidence.push(format!("Attempt {} {}{reason}: {}.", run.attempt, run.state.name(), run.id));
        }
        if let Some(count) = run.skipped_count.filter(|count| *count > 1) {
            let from = run.skipped_from.unwrap_or(run.scheduled_at);
            told.evidence.push(format!("{count} runs were skipped for the same reason, from {from} to {}.", run.scheduled_at));
        }
    }

    fn tell_skip(&self, told: &mut Explanation, run: &Run, spec: &JobSpec) -> String {
        let run_now = format!("To run it now: `chrono-flow job run {}`.", run.job_id);
        match run.reason {
            Some(Reason::Overlap | Reason::QueueFull) => {
                let goes_on = |other: &&Run| {
                    other.id != run.id
                        && other.started_at.is_some_and(|at| at <= self.at)
                        && other.finished_at.is_none_or(|at| at >= self.at)
                };
                told.blocked_by = self.runs.iter().find(goes_on).cloned();
                told.advice = vec![run_now, "To let it wait for the previous run: `--overlap queue_one`.".to_owned()];
                if let Some(other) = &told.blocked_by {
                    let until = other.finished_at.map_or("is still running".to_owned(), |at| format!("ended at {at}"));
                    told.evidence.push(format!("The run of {} {until}: {}.", other.scheduled_at, other.id));
                    return format!("It was skipped, because the run of {} was still running.", other.scheduled_at);
                }
            }
            Some(Reason::Missed) => {
                told.advice.push(run_now);
                if spec.catch_up == CatchUp::None {
                    told.advice.push("To start missed runs late: `--catch-up last`.".to_owned());
                }
                if !ending::is_of_outage(run) {
                    told.advice.push("Raise `--slots` of the workers, or add workers. The page Plan shows when they are full.".to_owned());
                } else if let Some(decided_at) = run.finished_at {
                    told.evidence.extend(self.last_start.map(|at| format!("The previous start of any job was at {at}.")));
                    let (late, allowed) = (ending::span(decided_at.since(self.at)), spec.start_deadline_s);
                    told.evidence.push(format!(
                        "The scheduler decided about it at {decided_at}, {late} after it was due. `start_deadline_s` allows {allowed} s."
                    ));
                }
            }
            Some(Reason::NoWorker) => {
                told.advice = vec!["To see the workers and their labels: `chrono-flow worker list`.".to_owned(), run_now]
            }
            Some(Reason::Paused) => {
                told.advice.push(run_now);
                // A pause of the job takes back runs that are decided already. So its revision counts only after their instants.
                let took_it_back = |record: &&JobRecord| {
                    record.effective_from >= self.at
                        && run.finished_at.is_some_and(|at| record.updated_at <= at)
                        && Story::is_paused(record)
                };
                match self.records.iter().rfind(took_it_back) {
                    Some(record) => told.evidence.push(self.who_paused(record)),
                    None => self.tell_folder_pause(told),
                }
            }
            _ => {}
        }
        ending::sentence(run)
    }
}

/// Describes when a job runs.
fn said(spec: &JobSpec) -> String {
    match (&spec.schedule, spec.at) {
        (Some(text), _) => schedule::in_words(text, &spec.time_zone, schedule::seed(&spec.name)).unwrap_or_else(|_| text.to_string()),
        (None, Some(at)) => format!("Once, at {at}"),
        (None, None) => "Without a schedule".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::SpecText;

    #[test]
    fn a_minute_selects_its_first_run_by_the_job_version_of_that_time() {
        let minute = UnixMs(1_790_000_040_000);
        let record = |revision, from_ms: i64, schedule: &str, is_enabled| {
            let at = minute + from_ms;
            let spec = JobSpec { is_enabled, ..JobSpec::new("a", schedule, "true") };
            let spec = Some(SpecText::of(&spec).unwrap());
            JobRecord { id: JobId(1), revision, created_at: at, updated_at: at, effective_from: at, author: "x".into(), spec }
        };
        let due = |records: &[JobRecord], at_ms: i64| {
            let story = Story {
                records,
                at: minute + at_ms,
                now: minute,
                runs: Vec::new(),
                paused_by: None,
                folder_changes: Vec::new(),
                last_start: None,
            };
            story.due().map(|due| due.since(minute))
        };
        let each_second = record(1, -9_500, "* * * * * *", true);
        let paused_later = [record(2, 26_500, "* * * * * *", false), each_second.clone()];
        assert_eq!([due(&paused_later, 0), due(&paused_later, 30_000), due(&paused_later, 100)], [Some(0), Some(30_000), None]);
        let moved = [record(2, 10_500, "40 * * * * *", true), record(1, -9_500, "30 * * * * *", true)];
        assert_eq!([due(&moved, 0), due(&moved, 30_000)], [Some(40_000), None], "the run at 30 s was not due any more");
        assert_eq!(due(&[each_second], -60_000), Some(-9_000), "the minute in which the job was created");
    }

    #[test]
    fn a_job_that_waits_after_a_wrong_clock_says_until_when() {
        let now = UnixMs(1_790_000_040_000);
        let evidence = |at: UnixMs, effective_from: UnixMs| {
            let mut told = Explanation { at, answer: String::new(), evidence: Vec::new(), advice: Vec::new(), run: None, blocked_by: None };
            tell_wait(&mut told, effective_from, now);
            told.evidence.join(" ")
        };
        let until = now + 120 * MINUTE_MS;
        assert!(evidence(now, until).ends_with(&format!("starts no runs until {until}.")));
        assert_eq!(evidence(until + 1, until), "");
        assert_eq!(evidence(now, now + 3_000), "", "the job was edited just now");
    }

    #[test]
    fn a_pause_names_its_author_and_not_the_last_editor() {
        let now = UnixMs(1_790_000_040_000);
        let record = |revision, ago_ms: i64, author: &str, is_enabled| {
            let at = now - ago_ms;
            let spec = Some(SpecText::of(&JobSpec { is_enabled, ..JobSpec::new("a", "* * * * *", "true") }).unwrap());
            JobRecord { id: JobId(1), revision, created_at: at, updated_at: at, effective_from: at, author: author.into(), spec }
        };
        let answer = |records: &[JobRecord]| {
            let story = Story { records, at: now, now, runs: Vec::new(), paused_by: None, folder_changes: Vec::new(), last_start: None };
            story.tell().answer
        };
        let records = [record(4, 10, "dora", false), record(3, 20, "carl", false), record(2, 30, "bob", true), record(1, 40, "ann", false)];
        assert_eq!(answer(&records), format!("The job was paused by carl at {}.", now - 20));
        assert_eq!(answer(&records[3..]), format!("The job was paused by ann at {}.", now - 40));
        assert_eq!(answer(&records[..1]), format!("The job was paused at {} or earlier.", now - 10));
    }

    #[test]
    fn a_time_that_daylight_saving_skips_or_repeats_names_the_rule() {
        let at: UnixMs = "2026-01-01T00:00:00Z".parse().unwrap();
        let spec = Some(SpecText::of(&JobSpec { time_zone: "Europe/Berlin".into(), ..JobSpec::new("a", "30 2 * * *", "true") }).unwrap());
        let records =
            [JobRecord { id: JobId(1), revision: 1, created_at: at, updated_at: at, effective_from: at, author: "x".into(), spec }];
        let evidence = |text: &str| {
            let story = Story {
                records: &records,
                at: text.parse().unwrap(),
                now: at,
                runs: Vec::new(),
                paused_by: None,
                folder_changes: Vec::new(),
                last_start: None,
            };
            story.tell().evidence.join(" ")
        };
        assert!(evidence("2026-03-29T02:30:00+01:00").contains("runs at 03:00 and not at 02:30"));
        assert!(evidence("2026-10-25T02:30:00+01:00").contains("runs at 02:30 the first time only"));
        assert!(!evidence("2026-03-28T02:31:00+01:00").contains("the clock"));
    }
}
