//! Explains an instant for which the history has a run.

use chrono_flow_api::views::runs::Explanation;
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::jobs::parameters::Refusal;
use chrono_flow_model::runs::ending;
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::{CatchUp, ErrorDetail, JobRecord, JobSpec, Reason, Run, RunState, Trigger, WaitKind};

use super::days::show_calendar;
use super::facts::Facts;
use super::flow::{explain_member, explain_open_flow};
use super::pause::{explain_folder_pause, is_paused, who_paused};

pub fn explain_run(facts: &Facts, explanation: &mut Explanation, run: &Run, spec: &JobSpec) {
    let output = format!("To see its output: `chrono-flow run logs {}`.", run.id);
    explanation.answer = match run.state {
        RunState::Skipped => explain_skip(facts, explanation, run, spec),
        RunState::Queued if facts.held_by.is_some() => "It waits for another run.".to_owned(),
        RunState::Queued => {
            advise_on_wait(explanation, run, spec);
            explain_open_flow(facts, explanation).map_or_else(|| ending::sentence(run), |flow| format!("It waits for the end of {flow}."))
        }
        _ => ending::sentence(run),
    };
    if run.started_at.is_some() && !run.has_parts() && run.trigger != Trigger::MarkDone {
        explanation.advice.push(output);
    }
    if let Some(started) = run.started_at.filter(|_| run.trigger != Trigger::MarkDone) {
        let (since, event) = ending::released_at(run).map_or((run.scheduled_at, "it was due"), |at| (at.min(started), "its turn came"));
        explanation.evidence.push(format!("It started at {started}, {} after {event}.", ending::span(started.since(since))));
    }
    advise_on_value(explanation, run, spec);
    if let Some(flow) = &facts.flow {
        explain_member(explanation, run, flow);
    }
    if let Some(part) = &facts.queued_part {
        explanation.evidence.extend(part.waits_for.iter().map(|wait| format!("The next part waits for {}.", wait.text)));
        advise_on_wait(explanation, part, spec);
    }
    let mut earlier: Vec<&Run> = facts.runs.iter().filter(|other| facts.is_about(other) && other.attempt < run.attempt).collect();
    earlier.sort_by_key(|run| run.attempt);
    earlier.dedup_by_key(|run| run.attempt);
    for run in earlier {
        let reason = run.reason.map_or(String::new(), |reason| format!(" ({})", reason.name()));
        // It has the status and the `Retry-After` that explain the pause.
        let response = match &run.error {
            Some(error) if ErrorDetail::parse(Some(error)).is_of_request => format!(" {error}."),
            _ => String::new(),
        };
        explanation.evidence.push(format!("Attempt {} {}{reason}: {}.{response}", run.attempt, run.state.name(), run.id));
    }
    if let Some(count) = run.skipped_count.filter(|count| *count > 1) {
        let from = run.skipped_from.unwrap_or(run.scheduled_at);
        explanation.evidence.push(format!("{count} runs were skipped for the same reason, from {from} to {}.", run.scheduled_at));
    }
}

/// A plain repair would bring the same value again.
fn advise_on_value(explanation: &mut Explanation, run: &Run, spec: &JobSpec) {
    if let Some(Refusal { name, .. }) = spec.declared().refusal_in(run.error.as_deref(), &run.parameters) {
        explanation.advice.push(if run.flow.as_ref().is_some_and(|place| place.step > 0) {
            format!("Let an earlier step write a valid `{name}`. Then name that step in `--from` of the repair.")
        } else {
            format!("To give a valid value: `chrono-flow job run {} -p {}=VALUE`.", operand(&spec.name), operand(&name))
        });
        explanation.advice.push(format!("To see the rule: `chrono-flow job show {}`.", operand(&spec.name)));
    }
}

/// Advises on the `locks` and `needs` that a run waits for, or has waited for in vain.
fn advise_on_wait(explanation: &mut Explanation, run: &Run, spec: &JobSpec) {
    let wait = run.waits_for.as_deref();
    let kind = wait.map(|wait| wait.kind);
    if kind == Some(WaitKind::Policy) {
        explanation.advice.push(show_policy(spec));
    }
    let is_any_lock = run.reason == Some(Reason::Lock) || kind == Some(WaitKind::Turn);
    let is_full = |name: &str| wait.is_some_and(|wait| wait.locks.iter().any(|full| full == name));
    for lock in spec.locks.iter().filter(|lock| is_any_lock || is_full(lock)) {
        explanation.advice.push(format!("To see the holders and the queue: `chrono-flow lock show {}`.", operand(lock)));
    }
    for need in spec.needs.iter().filter(|_| run.reason == Some(Reason::Needs) || kind == Some(WaitKind::Needs)) {
        explanation.advice.push(format!("To check the job that it needs: `chrono-flow why {}`.", operand(&need.job)));
    }
}

fn show_policy(spec: &JobSpec) -> String {
    format!("To see the limits of the folder, which an admin sets: `chrono-flow folder show {}`.", operand(split(&spec.name).0))
}

fn explain_skip(facts: &Facts, explanation: &mut Explanation, run: &Run, spec: &JobSpec) -> String {
    match run.reason {
        Some(reason @ (Reason::Lock | Reason::Needs | Reason::QueueFull)) if run.error.is_some() => {
            advise_on_wait(explanation, run, spec);
            let limit = match reason {
                Reason::Lock => "Raise `wait_max_s` or `priority` of the job, or `max` of the lock.",
                Reason::Needs if spec.needs.iter().all(|need| need.is_by_due_time()) => {
                    "Repair the job that it needs, or raise `wait_max_s`."
                }
                Reason::Needs => "Raise `wait_max_s`, or `within_s` in `needs`.",
                _ => "Run the job less often, or raise `queue_max`.",
            };
            explanation.advice.push(limit.to_owned());
        }
        Some(Reason::Overlap | Reason::QueueFull) => {
            let turn = ending::released_at(run).unwrap_or(facts.at);
            let goes_on = |other: &&Run| {
                other.id != run.id
                    && !other.is_part()
                    && other.started_at.is_some_and(|at| at <= turn)
                    && other.finished_at.is_none_or(|at| at >= turn)
            };
            explanation.blocked_by = facts.runs.iter().find(goes_on).cloned();
            explanation.advice = vec!["To let it wait for the previous run: `--overlap queue_one`.".to_owned()];
            if let Some(other) = &explanation.blocked_by {
                let until = other.finished_at.map_or("is still running".to_owned(), |at| format!("ended at {at}"));
                explanation.evidence.push(format!("The run of {} {until}: {}.", other.scheduled_at, other.id));
                return format!("It was skipped, because the run of {} was still running.", other.scheduled_at);
            }
            if let Some(flow) = explain_open_flow(facts, explanation) {
                return format!("It was skipped, because {flow} was still open.");
            }
            if facts.has_later_steps || !spec.locks.is_empty() || !spec.needs.is_empty() {
                return "It was skipped, because a previous run was still waiting, or its flow was still open.".to_owned();
            }
        }
        Some(Reason::Missed) => {
            if spec.catch_up == CatchUp::None {
                explanation.advice.push("To start missed runs late: `--catch-up last`.".to_owned());
            }
            if !ending::is_of_outage(run) && facts.policies.iter().any(|policy| policy.runs_max.is_some()) {
                explanation.advice.push(show_policy(spec));
            } else if !ending::is_of_outage(run) {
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
        Some(Reason::Calendar) => explanation.advice.extend(spec.calendar.as_deref().map(show_calendar)),
        Some(Reason::Unknown) => {
            explanation.advice = vec!["Check whether the original server has run it, and whether it still runs on a worker.".to_owned()]
        }
        Some(Reason::NoWorker) if facts.policies.iter().any(|policy| !policy.workers.is_empty()) => {
            explanation.advice.push(show_policy(spec))
        }
        Some(Reason::NoWorker) => explanation.advice = vec!["To see the workers and their labels: `chrono-flow worker list`.".to_owned()],
        Some(Reason::Paused) => {
            // A pause of the job takes back runs that are decided already. So its revision counts only after their instants.
            let took_it_back = |record: &&JobRecord| {
                record.effective_from >= facts.at && run.finished_at.is_some_and(|at| record.updated_at <= at) && is_paused(record)
            };
            let was_paused = |record: &&JobRecord| run.flow.is_some() && record.revision == run.job_revision && is_paused(record);
            match facts.records.iter().find(was_paused).or_else(|| facts.records.iter().rfind(took_it_back)) {
                Some(record) => explanation.evidence.push(who_paused(facts, record)),
                None => explain_folder_pause(facts, explanation),
            }
        }
        _ => {}
    }
    ending::sentence(run)
}
