//! Decides whether another attempt follows the end of a run, by the current revision of its job (PROTOCOL B6, D2).

use crate::apply::run_end::{Retry, Sequel};
use crate::apply::turn::Turn;
use crate::open_run::OpenRun;
use crate::packed::PackedJob;
use crate::state::Ledger;
use chrono_flow_model::runs::response::{FINAL_NOTE, UnexpectedStatus, key_after};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::time::secs_to_ms;
use chrono_flow_model::{JobSpec, Outcome, Reason, RunState, Trigger, UnixMs, level, limits};

use super::end::end_run;

enum Decision {
    Retry(Box<Retry>),
    NoRetry,
    /// Attempts are left, but the response is in `http.final_status`.
    FinalStatus,
    /// The run was lost with its worker too often. A command that crashes its workers must not move on to the next one.
    Quarantine,
}

/// The next attempt, as far as the counts of the job's `retry` give it.
struct Backoff {
    /// The attempts before it that were lost with their workers, and don't count for `max_attempts`.
    losses: u32,
    wait_ms: i64,
}

/// Closes an attempt that a worker had, and opens the next one if there is one.
pub(crate) fn end_attempt(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, run: &OpenRun, mut outcome: Outcome) {
    let sequel = match decide_retry(ledger, at, run, &outcome) {
        Decision::Retry(retry) => Sequel::Retry(retry),
        Decision::NoRetry => Sequel::Result,
        Decision::FinalStatus => {
            outcome.error.get_or_insert_default().push_str(FINAL_NOTE);
            Sequel::Result
        }
        Decision::Quarantine => {
            outcome.reason = Some(Reason::Quarantined);
            Sequel::Result
        }
    };
    end_run(ledger, turn, run, &outcome, sequel);
}

fn decide_retry(ledger: &Ledger, at: UnixMs, run: &OpenRun, outcome: &Outcome) -> Decision {
    let Some(spec) = job_for_retry(ledger, run, outcome).map(|job| job.unpack().spec) else { return Decision::NoRetry };
    let Some(mut backoff) = backoff(ledger, run, outcome, &spec) else {
        let is_lost_again = outcome.state == RunState::Lost && run.dies_with_lease() && run.losses > 0;
        return if is_lost_again { Decision::Quarantine } else { Decision::NoRetry };
    };

    let mut key = None;
    if let Some(request) = &spec.http
        && ledger.level() >= level::REQUESTS
    {
        let response = UnexpectedStatus::of(outcome);
        if response.is_some_and(|response| request.final_status.contains(&response.status)) {
            return Decision::FinalStatus;
        }
        if request.obey_retry_after
            && let Some(asked_s) = response.and_then(|response| response.retry_after_s)
        {
            // It counts from the report, because the clock of the worker may be behind.
            let until_report_ms = at.since(outcome.finished_at).max(0);
            let asked_ms = secs_to_ms(asked_s.min(spec.retry.max_backoff_s));
            backoff.wait_ms = backoff.wait_ms.max(until_report_ms + asked_ms);
        }
        key = key_after(run.id, ledger.idempotency_key(run.id), response);
    }
    Decision::Retry(Box::new(Retry { run: next_attempt(ledger, run, outcome, &backoff), key }))
}

/// The current revision of the job, unless something other than its counts rules out a retry.
fn job_for_retry<'a>(ledger: &'a Ledger, run: &OpenRun, outcome: &Outcome) -> Option<&'a PackedJob> {
    if !matches!(outcome.state, RunState::Failed | RunState::TimedOut | RunState::Lost) || run.cancel.is_some() {
        return None;
    }
    // The retry would lack the shard, the key or the values that only a lost ledger knew (PROTOCOL C7).
    if ledger.earlier_ledger().is_stray(run) || ledger.earlier_ledger().has_lost_values(run.id) {
        return None;
    }
    let job = ledger.packed_job(run.job)?;
    if mutation::is(Mutation::RetriesPaused) {
        return Some(job);
    }
    if ledger.is_paused(job, outcome.finished_at) && !ledger.kind_of(run).opens_in_pause() {
        return None;
    }
    Some(job)
}

/// None if the attempts are used up.
fn backoff(ledger: &Ledger, run: &OpenRun, outcome: &Outcome, spec: &JobSpec) -> Option<Backoff> {
    if outcome.state == RunState::Lost {
        // With `on_worker_lost: retry`, the first losses are not the job's fault. A worker that was stopped in order allows more.
        let free_losses = if outcome.reason == Some(Reason::Drained) { limits::WORKER_STOPS_MAX } else { limits::WORKER_LOSSES_FREE };
        if run.dies_with_lease() && run.losses < free_losses {
            let wait_ms = if run.losses == 0 { 0 } else { spec.retry.backoff_ms(run.losses + 1) };
            return Some(Backoff { losses: run.losses + 1, wait_ms });
        }
        if !counts_as_failure(ledger, run, outcome) {
            return None;
        }
    }
    // A resume begins the count anew.
    let failures = run.attempt.saturating_sub(run.losses).saturating_sub(ledger.flows.attempts_before(run.id));
    if failures >= spec.retry.max_attempts {
        return None;
    }
    Some(Backoff { losses: run.losses, wait_ms: spec.retry.backoff_ms(failures.saturating_add(1)) })
}

/// Whether a lost attempt is retried like one that has failed.
fn counts_as_failure(ledger: &Ledger, run: &OpenRun, outcome: &Outcome) -> bool {
    // With `on_worker_lost: wait`, the command may still be running on a worker that is only cut off.
    let has_surely_ended = run.dies_with_lease() || matches!(outcome.reason, Some(Reason::Drained | Reason::WorkerRestarted));
    let is_unwanted = match run.recalled {
        None => false,
        // `job_for_retry` has decided about the pause: it is over, or this kind of run outlasts it.
        Some(Reason::Paused) => ledger.level() < level::RETRIES_AFTER_PAUSES,
        Some(_) => true,
    };
    has_surely_ended && !is_unwanted
}

fn next_attempt(ledger: &Ledger, run: &OpenRun, outcome: &Outcome, backoff: &Backoff) -> OpenRun {
    // A snapshot can contain any number.
    let attempt = run.attempt.saturating_add(1);
    OpenRun {
        id: ledger.ids().of_retry(run, attempt),
        trigger: Trigger::Retry,
        retry_of: Some(run.id),
        // A run can be lost with its worker before its instant.
        start_at: (outcome.finished_at + backoff.wait_ms).max(ledger.due_by(run.job, run.scheduled_at)),
        attempt,
        losses: backoff.losses,
        assigned: None,
        epoch: 0,
        recalled: None,
        ..run.clone()
    }
}
