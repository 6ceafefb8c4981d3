//! Explains an instant for which the history has a run.

use crate::model::runs::ending;
use crate::model::{CatchUp, JobRecord, JobSpec, Reason, Run, RunState};
use crate::views::runs::Explanation;

use super::facts::Facts;
use super::pause::{explain_folder_pause, is_paused, who_paused};

pub fn explain_run(facts: &Facts, explanation: &mut Explanation, run: &Run, spec: &JobSpec) {
    let output = format!("To see its output: `chrono-flow run logs {}`.", run.id);
    explanation.answer = match run.state {
        RunState::Skipped => explain_skip(facts, explanation, run, spec),
        _ => ending::sentence(run),
    };
    if run.started_at.is_some() {
        explanation.advice.push(output);
    }
    if let Some(started) = run.started_at {
        explanation.evidence.push(format!("It started at {started}, {} after it was due.", ending::span(started.since(run.scheduled_at))));
    }
    let mut earlier: Vec<&Run> = facts.runs.iter().filter(|other| facts.is_about(other) && other.attempt < run.attempt).collect();
    earlier.sort_by_key(|run| run.attempt);
    earlier.dedup_by_key(|run| run.attempt);
    for run in earlier {
        let reason = run.reason.map_or(String::new(), |reason| format!(" ({})", reason.name()));
        explanation.evidence.push(format!("Attempt {} {}{reason}: {}.", run.attempt, run.state.name(), run.id));
    }
    if let Some(count) = run.skipped_count.filter(|count| *count > 1) {
        let from = run.skipped_from.unwrap_or(run.scheduled_at);
        explanation.evidence.push(format!("{count} runs were skipped for the same reason, from {from} to {}.", run.scheduled_at));
    }
}

fn explain_skip(facts: &Facts, explanation: &mut Explanation, run: &Run, spec: &JobSpec) -> String {
    let run_now = format!("To run it now: `chrono-flow job run {}`.", run.job_id);
    match run.reason {
        Some(Reason::Overlap | Reason::QueueFull) => {
            let goes_on = |other: &&Run| {
                other.id != run.id && other.started_at.is_some_and(|at| at <= facts.at) && other.finished_at.is_none_or(|at| at >= facts.at)
            };
            explanation.blocked_by = facts.runs.iter().find(goes_on).cloned();
            explanation.advice = vec![run_now, "To let it wait for the previous run: `--overlap queue_one`.".to_owned()];
            if let Some(other) = &explanation.blocked_by {
                let until = other.finished_at.map_or("is still running".to_owned(), |at| format!("ended at {at}"));
                explanation.evidence.push(format!("The run of {} {until}: {}.", other.scheduled_at, other.id));
                return format!("It was skipped, because the run of {} was still running.", other.scheduled_at);
            }
        }
        Some(Reason::Missed) => {
            explanation.advice.push(run_now);
            if spec.catch_up == CatchUp::None {
                explanation.advice.push("To start missed runs late: `--catch-up last`.".to_owned());
            }
            if !ending::is_of_outage(run) {
                explanation
                    .advice
                    .push("Raise `--slots` of the workers, or add workers. The page Plan shows when they are full.".to_owned());
            } else if let Some(decided_at) = run.finished_at {
                explanation.evidence.extend(facts.last_start.map(|at| format!("The previous start of any job was at {at}.")));
                let (late, allowed) = (ending::span(decided_at.since(facts.at)), spec.start_deadline_s);
                explanation.evidence.push(format!(
                    "The scheduler decided about it at {decided_at}, {late} after it was due. `start_deadline_s` allows {allowed} s."
                ));
            }
        }
        Some(Reason::Unknown) => {
            explanation.advice =
                vec!["Check whether the original server has run it, and whether it still runs on a worker.".to_owned(), run_now]
        }
        Some(Reason::NoWorker) => {
            explanation.advice = vec!["To see the workers and their labels: `chrono-flow worker list`.".to_owned(), run_now]
        }
        Some(Reason::Paused) => {
            explanation.advice.push(run_now);
            // A pause of the job takes back runs that are decided already. So its revision counts only after their instants.
            let took_it_back = |record: &&JobRecord| {
                record.effective_from >= facts.at && run.finished_at.is_some_and(|at| record.updated_at <= at) && is_paused(record)
            };
            match facts.records.iter().rfind(took_it_back) {
                Some(record) => explanation.evidence.push(who_paused(facts, record)),
                None => explain_folder_pause(facts, explanation),
            }
        }
        _ => {}
    }
    ending::sentence(run)
}
