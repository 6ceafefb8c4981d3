//! Names the work that a pause would drop. It counts as excused, so no message tells of it.

use std::collections::BTreeMap;

use crate::auth::guard::AllowedChange;
use crate::context::Context;
use chrono_flow_model::occurrences::advice::{Advice, Work};
use chrono_flow_model::{Code, Job, JobId, JobSpec, Run, RunState, Trigger, Warning, limits};
use chrono_flow_store::{RunFilter, RunSelection};

/// A run that its worker has had for less time is about to start, as the next one of a frequent job always is.
const LATE_MS: i64 = 1_000;

/// The warnings for a pause of this folder.
pub async fn of_folder(context: &Context, path: &str) -> Vec<String> {
    let open = open_runs(context, None, Some(path)).await;
    let mut warnings = Vec::from_iter(dropped(context, &open).map(|it| format!("{} {}", it.text, it.remedy)));

    // The steps of a timer wait for the end of a pause.
    let has_later_steps = |run: &Run| run.key.is_none() && run.flow.as_ref().is_some_and(|place| place.step + 1 < place.steps);
    let running = open.iter().filter(|run| run.state == RunState::Running);
    let cut = running.filter(|run| has_later_steps(run) && context.engine.paused_by(&run.job_name).is_none());
    let one_for_each_flow = BTreeMap::from_iter(cut.filter_map(|run| Some((run.flow.as_ref()?.id, run))));
    warnings.extend(one_for_each_flow.into_values().map(|run| {
        format!(
            "The flow of `{}` is under way. Its steps in this folder are skipped if their turn comes during the pause. To run them \
             later: `{}`.",
            run.job_name,
            repair_of(run)
        )
    }));
    warnings
}

/// The warning for a pause of this job.
pub async fn of_job(context: &Context, job: JobId) -> Option<Warning> {
    dropped(context, &open_runs(context, Some(job), None).await).next()
}

/// The warning for an edit that pauses a job, or moves it into a paused folder. It must be read before the edit.
pub async fn of_edit(context: &Context, old: Option<&Job>, new: &JobSpec) -> Option<Warning> {
    let pauses = |old: &&Job| !new.is_enabled || old.spec.name != new.name && context.engine.paused_by(&new.name).is_some();
    of_job(context, old.filter(pauses)?.id).await.filter(|warning| !warning.is_among(&new.ignore_warnings))
}

/// The same for a preview, which finds the job by its name.
pub async fn of_replacing(context: &Context, allowed: &AllowedChange) -> Option<Warning> {
    let new = allowed.spec()?;
    of_edit(context, context.engine.job_named(&new.name).as_ref(), new).await
}

async fn open_runs(context: &Context, job: Option<JobId>, folder: Option<&str>) -> Vec<Run> {
    let filter = RunFilter { job, states: vec![RunState::Queued, RunState::Staged, RunState::Running], ..RunFilter::default() };
    let selection = RunSelection { folder: folder.map(str::to_owned), ..RunSelection::of(filter) };
    context.engine.scan_live(&selection, None, limits::PAGE_ROWS_MAX as usize).await.runs
}

/// One warning for each job, about its oldest run that was due and has not started.
fn dropped(context: &Context, open: &[Run]) -> impl Iterator<Item = Warning> {
    let now = context.now_to_show();
    let mut of_jobs: BTreeMap<JobId, Vec<&Run>> = BTreeMap::new();
    for run in open.iter().filter(|run| run.state != RunState::Running && !outlasts_pause(run, open)) {
        of_jobs.entry(run.job_id).or_default().push(run);
    }
    of_jobs.into_iter().filter_map(move |(job, runs)| {
        let spec = context.engine.job(job)?.spec;
        let is_only = |run: &Run| spec.at == Some(run.moved_from.unwrap_or(run.scheduled_at));
        let is_due = |run: &Run| now.since(run.scheduled_at) >= if run.state == RunState::Staged { LATE_MS } else { 0 };
        let times = BTreeMap::from_iter(runs.into_iter().filter(|run| is_only(run) || is_due(run)).map(|run| (run.scheduled_at, run)));
        let (due, run) = times.first_key_value().filter(|_| spec.is_enabled && context.engine.paused_by(&spec.name).is_none())?;
        let text = match times.len() {
            _ if is_only(run) => format!("The pause drops the only run of `{}`.", spec.name),
            1 => format!("The pause drops the waiting run of `{}` for {due}. No message tells of that.", spec.name),
            count => format!("The pause drops {count} waiting runs of `{}`, the first for {due}. No message tells of that.", spec.name),
        };
        let others = if times.len() > 1 { " `job history` has the others." } else { "" };
        Some(Code::RunDropped.warn(text, format!("To run it later: `{}`.{others}", repair_of(run))))
    })
}

fn repair_of(run: &Run) -> String {
    Advice::repair(&run.job_name, Work::Run(run.id)).command
}

/// Timers wait, backfills are paused too, and a root that was started by hand runs. A retry leaves a failure, which is told.
fn outlasts_pause(run: &Run, open: &[Run]) -> bool {
    let flow = |run: &Run| run.flow.as_ref().map(|place| (place.id, place.step));
    let whole = open.iter().find(|whole| run.is_part() && whole.has_parts() && flow(whole) == flow(run)).unwrap_or(run);
    let is_root = flow(run).is_none_or(|(_, step)| step == 0);
    let is_by_hand = is_root && matches!(whole.trigger, Trigger::Manual | Trigger::Resume | Trigger::Repeat);
    run.key.is_some() || run.is_backfill() || is_by_hand || run.trigger == Trigger::Retry
}
