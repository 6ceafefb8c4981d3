//! Prints the output of the steps of a flow, or of the parts of a fan-out. Runs take turns, so their lines never mix.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::api::{Api, ApiResponse, parse};
use crate::cli::StreamName;
use crate::commands::runs::advice;
use crate::commands::runs::describe::{is_final, occurrence_line, summary};
use crate::commands::runs::member::{Flow, Member, Step, state_name};
use crate::commands::runs::{follow, waiting};
use crate::failure::{Failure, Outcome};
use crate::progress::Watch;
use crate::screen::{Screen, note, or_empty};
use chrono_flow_api::parameters::{SINCE, UNTIL};
use chrono_flow_api::views::fields::field;
use chrono_flow_api::views::open::Open;
use chrono_flow_api::views::summaries::{OccurrenceSummary, RunSummary};
use chrono_flow_model::{ErrorCode, JobId, JobSpec, OccurrenceResult, RunId, RunState};

use super::tree;

/// The pause between two looks at a flow. A large flow takes long to read, so the pause is at least a multiple of that time.
const PAUSE: Duration = Duration::from_millis(200);
const PAUSE_FACTOR: u32 = 4;

/// The job of a run that has parts, or will get them.
pub fn fan_out_job(api: &Api, id: &str) -> Option<JobId> {
    let member: Member = waiting::read(api, &format!("/runs/{id}"))?;
    let (job, is_undecided) = (member.run.job_id, !member.is_part() && !is_final(&member.run) && member.run.worker_id.is_none());
    let fans_out = || waiting::read::<Value>(api, &format!("/jobs/{job}")).is_some_and(|job| job[field!(JobSpec, fan_out)].is_object());
    (member.has_parts() || is_undecided && fans_out()).then_some(job)
}

/// `run logs` of a fan-out.
pub fn logs(api: &Api, screen: &Screen, id: &str, job: JobId, stream: Option<StreamName>, follows: bool) -> Outcome {
    if follows {
        return Watcher { stream, job: Some(job), ..Watcher::new(api, screen) }.follow(id).map(|_| 0);
    }
    let Some(answer) = read(api, id)? else { return Ok(0) };
    for step in answer.read::<Flow>()?.steps.iter().filter(|step| step.job_id == Some(job)) {
        for (number, part) in step.parts.iter().enumerate() {
            note(format_args!("==> {}: {}", part.name(number), state_name(part.state.as_ref())));
            if let Some(run) = part.run_id.filter(|_| part.started_at.is_some()) {
                follow::so_far(api, screen, &run.to_string(), stream)?;
            }
        }
    }
    Ok(0)
}

/// Shows the output of a run or of its parts until it ends. The exit code depends on its result.
pub fn wait_for_run(api: &Api, screen: &Screen, id: &str) -> Outcome {
    let (run, text) = show_try(api, screen, id)?;
    if screen.is_json() {
        screen.json(&text)?;
    }
    if run.state == RunState::Succeeded {
        return Ok(0);
    }
    match retry_of(api, &run) {
        Ok(Some(retry)) => note(format_args!("a retry follows, and this command does not wait for it: chrono-flow run logs -f {retry}")),
        _ => note_occurrence(screen, waiting::occurrence(api, run.id).as_ref()),
    }
    Ok(1)
}

/// The same with all its retries. The exit code depends on the occurrence, or with an older server on the last attempt.
pub fn wait_for_retries(api: &Api, screen: &Screen, id: &str) -> Outcome {
    let (mut run, mut text) = show_try(api, screen, id)?;
    let occurrence = loop {
        if let Some(retry) = retry_of(api, &run)? {
            note(format_args!("==> retry: run {retry}"));
            (run, text) = show_try(api, screen, &retry.to_string())?;
            continue;
        }
        match waiting::occurrence(api, run.id) {
            Some(open) if open.result == OccurrenceResult::Open => std::thread::sleep(PAUSE),
            ended => break ended,
        }
    };
    if screen.is_json() {
        screen.json(&text)?;
    }
    note_occurrence(screen, occurrence.as_ref());
    Ok(u8::from(occurrence.map_or(run.state != RunState::Succeeded, |it| it.result != OccurrenceResult::Done)))
}

/// Returns the run at its end, with its JSON.
fn show_try(api: &Api, screen: &Screen, id: &str) -> Result<(RunSummary, String), Failure> {
    let parts = |job| Watcher { job: Some(job), needs_result: true, ..Watcher::new(api, screen) }.follow(id);
    let text = match fan_out_job(api, id).map_or(Ok(None), parts)? {
        Some(_) => api.get(format!("/runs/{id}"))?.text,
        None => follow::to_the_end(api, screen, id)?,
    };
    let run: RunSummary = parse(&text)?;
    if !screen.is_json() {
        note(format_args!("run {}: {}", run.id, summary(&run)));
    }
    Ok((run, text))
}

/// The id of the next attempt, if the server has one.
fn retry_of(api: &Api, run: &RunSummary) -> Result<Option<RunId>, Failure> {
    let due = run.scheduled_at;
    let query = [(SINCE.name, due.to_string()), (UNTIL.name, (due + 1).to_string())];
    let mut retry = None;
    api.pages_while(&format!("/jobs/{}/runs", run.job_id), &query, 0, |page| {
        let runs: Vec<RunSummary> = page.read()?;
        retry = runs.iter().find(|other| other.retry_of == Some(run.id)).map(|retry| retry.id);
        Ok(retry.is_none())
    })?;
    Ok(retry)
}

fn note_occurrence(screen: &Screen, occurrence: Option<&OccurrenceSummary>) {
    if let Some(occurrence) = occurrence.filter(|_| !screen.is_json()) {
        note(format_args!("occurrence: {}", occurrence_line(screen, occurrence)));
    }
}

/// Shows the output of the whole flow of a run until it ends. Leaves out the runs in `before`.
pub fn wait_for_flow(api: &Api, screen: &Screen, id: &str, before: Option<&Flow>) -> Outcome {
    let shown = before.into_iter().flat_map(run_ids).collect();
    let Some(answer) = Watcher { shown, needs_result: true, ..Watcher::new(api, screen) }.follow(id)? else {
        return wait_for_retries(api, screen, id);
    };
    let flow: Flow = answer.read()?;
    // Another flow may count for this time.
    let root = flow.steps.first().and_then(|root| root.run.as_ref());
    let occurrence = root.and_then(|root| waiting::occurrence(api, root.run.id)).filter(|it| it.flow_id == Some(flow.id));
    if screen.is_json() {
        screen.json(&answer.text)?;
    } else {
        note(format_args!("flow: {}", tree::result(&flow)));
        note_occurrence(screen, occurrence.as_ref());
        advice::advise(api, &flow);
    }
    let is_undone = occurrence.and_then(|it| it.result.known()).is_some_and(OccurrenceResult::is_undone);
    Ok(u8::from(flow.state != RunState::Succeeded || is_undone))
}

/// Shows the output of the flow of `member` until it ends, without the runs in `shown`. Adds those that it has shown.
pub fn follow_flow(api: &Api, screen: &Screen, member: RunId, shown: &mut HashSet<RunId>) -> Result<(), Failure> {
    let mut watcher = Watcher { shown: std::mem::take(shown), needs_result: true, ..Watcher::new(api, screen) };
    watcher.follow(&member.to_string())?;
    *shown = watcher.shown;
    Ok(())
}

/// The newest runs of all steps and parts.
pub fn run_ids(flow: &Flow) -> impl Iterator<Item = RunId> {
    flow.steps.iter().flat_map(runs).map(|run| run.id)
}

fn read(api: &Api, id: &str) -> Result<Option<ApiResponse>, Failure> {
    match api.get(format!("/runs/{id}/flow")) {
        Err(failure) if failure.is(ErrorCode::NoFlow) => Ok(None),
        answer => answer.map(Some),
    }
}

/// The newest run of a step or a part.
struct Run {
    id: RunId,
    name: String,
    /// Its command has started.
    has_output: bool,
    has_ended: bool,
    /// Its state in words.
    state: String,
}

/// The runs of the parts of a step, and then its own.
fn runs(step: &Step) -> impl Iterator<Item = Run> {
    let parts = step.parts.iter().enumerate().filter_map(|(number, part)| {
        Some(Run {
            id: part.run_id?,
            name: format!("{}, {}", step.name(), part.name(number)),
            has_output: part.started_at.is_some(),
            has_ended: part.finished_at.is_some() || matches!(part.state, Some(Open::Known(state)) if state.is_final()),
            state: state_name(part.state.as_ref()) + &or_empty(part.reason.as_ref().map(|reason| format!(": {reason}"))),
        })
    });
    parts.chain(step.run.as_ref().map(|member @ Member { run, .. }| Run {
        id: run.id,
        name: step.name().to_owned(),
        has_output: run.started_at.is_some() && !member.has_parts(),
        has_ended: is_final(run),
        state: summary(run),
    }))
}

struct Watcher<'a> {
    api: &'a Api,
    screen: &'a Screen,
    stream: Option<StreamName>,
    /// Follow only the parts of this job.
    job: Option<JobId>,
    /// Go on waiting if the reader closes the pipe.
    needs_result: bool,
    shown: HashSet<RunId>,
}

impl<'a> Watcher<'a> {
    fn new(api: &'a Api, screen: &'a Screen) -> Watcher<'a> {
        Watcher { api, screen, stream: None, job: None, needs_result: false, shown: HashSet::new() }
    }

    /// Returns the flow at the end. None if the run turns out to have no flow.
    fn follow(&mut self, id: &str) -> Result<Option<ApiResponse>, Failure> {
        // The run that the line of progress describes.
        let mut awaited: Option<(RunId, Option<Watch>)> = None;
        loop {
            // A run that waits for an earlier one has no flow yet. It is read first, because it can get its flow at any time.
            let own: RunSummary = self.api.get(format!("/runs/{id}"))?.read()?;
            let start = Instant::now();
            let answer = read(self.api, id)?;
            let flow: Option<Flow> = answer.as_ref().map(ApiResponse::read).transpose()?;
            let next_look = Instant::now() + PAUSE.max(start.elapsed() * PAUSE_FACTOR);
            let is_over = match &flow {
                None => own.state != RunState::Queued,
                Some(flow) => flow.state != RunState::Running || self.job.is_some() && is_final(&own),
            };
            let steps = flow.iter().flat_map(|flow| &flow.steps).filter(|step| self.job.is_none() || step.job_id == self.job);
            let new = steps.flat_map(runs).filter(|run| !self.shown.contains(&run.id) && !self.screen.is_json());
            let (ended, open): (Vec<Run>, Vec<Run>) =
                new.filter(|run| self.job.is_none() || run.id != own.id).partition(|run| run.has_ended);
            for run in ended.iter().chain(open.iter().find(|run| run.has_output && !is_over)) {
                awaited = None;
                self.show(run)?;
            }
            if is_over {
                return Ok(answer);
            }
            let next = open.first().map_or(own.id, |run| run.id);
            awaited.take_if(|(run, _)| *run != next);
            awaited.get_or_insert_with(|| (next, waiting::watch(self.api, &next.to_string())));
            std::thread::sleep(next_look.saturating_duration_since(Instant::now()));
        }
    }

    fn show(&mut self, run: &Run) -> Result<(), Failure> {
        self.shown.insert(run.id);
        let mut end = None;
        if run.has_output {
            note(format_args!("==> {}: run {}", run.name, run.id));
            end = match follow::output(self.api, self.screen, &run.id.to_string(), self.stream) {
                Err(Failure::Closed) if self.needs_result => None,
                end => end?.and_then(|end| parse(&end).ok()),
            };
        }
        note(format_args!("{}: {}", run.name, end.as_ref().map_or_else(|| run.state.clone(), summary)));
        Ok(())
    }
}
