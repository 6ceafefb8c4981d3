//! “Needs attention”: the jobs that have not succeeded since a run went wrong.

use maud::{Markup, html};

use crate::time::{Clock, span};
use crate::widgets::{is_intended, name, note, prose, state};
use chrono_flow_model::{Reason, Run, RunState, UnixMs};

/// The states of runs that went wrong.
pub const BAD: [RunState; 5] = [RunState::Failed, RunState::TimedOut, RunState::Skipped, RunState::Lost, RunState::Unreachable];
const LINE_CHARS_SHOWN: usize = 200;

/// The history behind a run that went wrong.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Concern {
    /// The runs that went wrong since the last success. The attempts of one run count once.
    pub count: u64,
    /// When the first of them was due.
    pub since: Option<UnixMs>,
    /// There may be more than `count`, and they may have begun earlier.
    pub is_cut: bool,
    /// When the last successful run was due. Only known if `is_cut`.
    pub last_success: Option<UnixMs>,
    pub is_retried: bool,
    pub last_line: Option<String>,
}

impl Concern {
    /// The newest run that went wrong after the last success. `runs` are of one job, newest first. `has_more`: it has older ones.
    pub fn of(runs: &[Run], has_more: bool) -> Option<(&Run, Concern)> {
        let end = runs.iter().position(|run| run.state == RunState::Succeeded && !run.is_backfill());
        let bad: Vec<&Run> = runs[..end.unwrap_or(runs.len())].iter().filter(|run| went_wrong(run)).collect();
        let count =
            bad.iter().filter(|run| !bad.iter().any(|later| later.retry_of == Some(run.id))).map(|run| run.skipped_count.unwrap_or(1));
        let since = bad.iter().map(|run| run.skipped_from.unwrap_or(run.scheduled_at)).min();
        Some((bad.first()?, Concern { count: count.sum(), since, is_cut: has_more && end.is_none(), ..Concern::default() }))
    }
}

/// Runs that were skipped on purpose did not go wrong. Those of a backfill say nothing about the job.
pub fn went_wrong(run: &Run) -> bool {
    BAD.contains(&run.state)
        && !is_intended(run)
        && !run.is_backfill()
        && !matches!(
            run.reason,
            Some(Reason::Paused | Reason::Deleted | Reason::Revoked | Reason::Superseded | Reason::Unknown | Reason::Upstream)
        )
}

pub fn row(run: &Run, concern: &Concern, clock: &Clock) -> Markup {
    html! {
        tr {
            td { (state(run.state)) }
            td.say {
                (name(run.job_id, &run.job_name))
                p { (prose(&sentence(run))) @if concern.is_retried { " A retry follows." } " " span.muted { (since(run, concern, clock)) } }
                @if let Some(line) = &concern.last_line {
                    @let start: String = line.chars().take(LINE_CHARS_SHOWN).collect();
                    p.last { span.hidden { "Last line of output: " } samp { bdi { (start) } @if start.len() < line.len() { "…" } } }
                }
            }
            td.end { a href={ "/ui/runs/" (run.id) } { @if run.output_bytes > 0 { "Show the output" } @else { "Show the run" } } }
        }
    }
}

fn sentence(run: &Run) -> String {
    let subject = if run.attempt > 1 { format!("Attempt {}", run.attempt) } else { "It".to_owned() };
    let took = run.started_at.zip(run.finished_at).map(|(start, end)| format!(" after {}", span(end.since(start)))).unwrap_or_default();
    let note = note(&Run { skipped_count: None, ..run.clone() });
    let cause = if note.is_empty() { note } else { format!(": {}", note.trim_end_matches('.')) };
    match run.state {
        RunState::Unreachable => format!("Its worker{} does not respond. The command may still be running.", worker(run)),
        RunState::Skipped => format!("{subject} was skipped{cause}."),
        RunState::Lost => format!("{subject} was lost{cause}."),
        RunState::TimedOut => format!("{subject} was stopped{took}{cause}."),
        _ if run.started_at.is_none() => format!("{subject} could not start{cause}."),
        _ => format!("{subject} failed{took}{cause}."),
    }
}

fn worker(run: &Run) -> String {
    run.worker_id.as_ref().map(|worker| format!(" `{worker}`")).unwrap_or_default()
}

fn since(run: &Run, concern: &Concern, clock: &Clock) -> String {
    let first = concern.since.unwrap_or(run.scheduled_at);
    let at = |at: UnixMs| format!("{} ({})", clock.when(at), clock.distance(at));
    match (concern.is_cut, concern.last_success, concern.count) {
        (true, Some(success), _) => format!("No success since {}.", at(success)),
        (true, None, _) => "The history has no success.".to_owned(),
        (false, _, 0 | 1) => format!("Since {}.", at(first)),
        (false, _, count) => format!("{count} runs in a row, since {}.", at(first)),
    }
}
