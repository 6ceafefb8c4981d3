//! Picks the occurrences of which the earlier ledger may have told nobody.
//!
//! The history does not say which messages were sent. In doubt, a target hears of a failure twice rather than never.

use crate::occurrences::reader::Reader;
use chrono_flow_engine::notify_queue::GIVE_UP_MS;
use chrono_flow_interface::EngineError;
use chrono_flow_ledger::{Ledger, LostWork};
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::settings::UNTOLD_SINCE;
use chrono_flow_model::{ErrorDetail, JobId, Occurrence, OccurrenceResult, Reason, Run, RunState, UnixMs};

use super::row::{own_run, row_to_tell};

/// Looks at these roots and their steps. Returns the work in the order in which the ledger must judge it.
pub(super) async fn find(reader: &mut Reader<'_>, times: &[(JobId, UnixMs)]) -> Result<Vec<LostWork>, EngineError> {
    // A step that has outlived its flow is a family of its own, so its root does not lead to it.
    let mut with_steps = times.to_vec();
    for &(root, due) in times {
        with_steps.extend(reader.ledger.later_steps(root).into_iter().map(|step| (step, due)));
    }

    let mut work = Vec::new();
    for family in reader.families_at(with_steps).await? {
        for occurrence in untold_in(&reader.ledger, &family) {
            let newer_success = reader.newest_done(occurrence.job_id, Some(occurrence.due_at)).await?;
            work.push(LostWork {
                run: row_to_tell(&family, occurrence),
                verdict: occurrence.verdict(),
                is_manual: occurrence.is_manual,
                is_partial: occurrence.is_partial,
                is_overtaken: newer_success.is_some(),
            });
        }
    }
    // A root comes before its steps. A target that they share then hears of the root, and not of each step.
    work.sort_by_key(|lost| (lost.run.scheduled_at, reader.ledger.graph().is_step(lost.run.job_id)));
    Ok(work)
}

fn untold_in<'a>(ledger: &Ledger, family: &'a Family) -> Vec<&'a Occurrence> {
    let has_lost_retry = family.runs.iter().any(|run| has_lost_its_retry(ledger, family, run));
    let mut untold = Vec::new();
    for occurrence in &family.occurrences {
        // Timers have their own count.
        if occurrence.key.is_some() || has_ended_in_new_ledger(family, occurrence) {
            continue;
        }
        let is_untold = match occurrence.result {
            // No ledger has seen its end.
            OccurrenceResult::Unknown => true,
            OccurrenceResult::Failed => has_lost_retry || message_may_have_waited(ledger, family, occurrence),
            // The steps of a missed root only share its fate, so the root speaks for them.
            OccurrenceResult::Missed if ledger.graph().is_step(occurrence.job_id) => false,
            OccurrenceResult::Missed => message_may_have_waited(ledger, family, occurrence),
            OccurrenceResult::Open | OccurrenceResult::Done | OccurrenceResult::Incomplete | OccurrenceResult::Excused => false,
        };
        if is_untold {
            untold.push(occurrence);
        }
    }
    untold
}

/// A worker has brought this run without its flow, and the new ledger has judged it at its end (PROTOCOL C7).
fn has_ended_in_new_ledger(family: &Family, occurrence: &Occurrence) -> bool {
    own_run(family, occurrence).is_some_and(|run| run.reason == Some(Reason::FlowLost))
}

/// A failed attempt sends no message if a retry follows. Attempt 1 of 3 has failed at 02:05, and the ledger was lost while attempt 2
/// waited. The history then shows a failure of which nobody has heard.
fn has_lost_its_retry(ledger: &Ledger, family: &Family, run: &Run) -> bool {
    // The parts of a fan-out are retried, and not the whole.
    let has_failed = matches!(run.state, RunState::Failed | RunState::TimedOut) && !run.has_parts();
    // The new ledger has seen later ends itself.
    let is_from_earlier_ledger = run.finished_at < Some(ledger.founded_at());
    if !has_failed || !is_from_earlier_ledger {
        return false;
    }
    let attempts_max = ledger.job(run.job_id).map_or(0, |job| job.spec.retry.max_attempts);
    // A status in `http.final_status` ends the attempts early.
    let is_final = ErrorDetail::parse(run.error.as_deref()).is_final;
    let expects_retry = run.attempt < attempts_max && !is_final;
    expects_retry && !family.runs.iter().any(|other| other.retry_of == Some(run.id))
}

/// A message waits in the ledger until its target takes it. So if the mail server was down, it was lost with the ledger.
fn message_may_have_waited(ledger: &Ledger, family: &Family, occurrence: &Occurrence) -> bool {
    let founded_at = ledger.founded_at();
    let waiting_since = if ledger.restored().is_some() {
        // A backup notes its oldest waiting message, if it has one.
        ledger.value(UNTOLD_SINCE, "")
    } else {
        // The lost ledger would have dropped any older one.
        Some(founded_at - GIVE_UP_MS)
    };
    let Some(waiting_since) = waiting_since else { return false };
    // Parts that have outlived their fan-out give it no end.
    let last_end = || family.runs.iter().filter_map(|run| run.finished_at).max();
    let Some(ended_at) = occurrence.finished_at.or_else(last_end) else { return false };
    (waiting_since..founded_at).contains(&ended_at)
}
