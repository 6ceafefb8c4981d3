//! Reads from the history which instants a backfill must run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::occurrences::reader::Reader;
use crate::state::shared::EngineState;
use chrono_flow_engine::query::calendars::backfill::reach_ms;
use chrono_flow_engine::query::calendars::warnings::has_drained_worker;
use chrono_flow_engine::query::occurrences::repair::drained_after_failure;
use chrono_flow_interface::{EngineError, FlowError, OccurrenceQuery};
use chrono_flow_model::schedule::Due;
use chrono_flow_model::{Cause, ErrorCode, Job, JobId, Occurrence, OccurrenceResult, Only, UnixMs};

const PAGE_MAX: usize = 2_000;
/// The rows that are read around the instants, for runs that have moved.
const NEIGHBOURS_MAX: u32 = 500;

#[derive(Default)]
pub struct Chosen {
    pub instants: Vec<Due>,
    /// A run of the schedule or a backfill at another time of the span. So the schedule or the calendar was different at that time.
    pub stranger: Option<UnixMs>,
    /// The chosen instants with a run that was lost.
    pub lost: Vec<UnixMs>,
}

/// The facts about a span of time.
#[derive(Default)]
struct Past {
    /// The scheduled occurrences of which something ran, or may have.
    begun: BTreeMap<UnixMs, Occurrence>,
    /// The new instants of fires that have moved.
    moved: BTreeMap<UnixMs, UnixMs>,
    /// First and last instant of the times for which a restored server has no record.
    unknown: Vec<(UnixMs, UnixMs)>,
}

impl Past {
    fn add(&mut self, it: Occurrence) {
        match it.result {
            _ if it.is_manual => {}
            OccurrenceResult::Missed | OccurrenceResult::Excused => {}
            _ if it.cause == Some(Cause::Restored) => self.unknown.push((it.first_due_at.unwrap_or(it.due_at), it.due_at)),
            _ => {
                self.moved.extend(it.moved_from.map(|from| (from, it.due_at)));
                self.begun.insert(it.due_at, it);
            }
        }
    }
}

/// Filters the instants of a span, which must be in order. Fails with `EngineError::Flow` if the history can't know about one of them,
/// or if a drain would hide its failure.
pub async fn choose(inner: &EngineState, job: &Job, only: Only, span: Range<UnixMs>, due: &[Due]) -> Result<Chosen, EngineError> {
    let Some((first, last)) = due.first().zip(due.last()).filter(|_| only != Only::All) else {
        check_drained_workers(Reader::lenient(inner), job.id, due).await?;
        return Ok(Chosen { instants: due.to_vec(), ..Chosen::default() });
    };
    // A fire may have run at its own instant, before its calendar was edited.
    let origins = || due.iter().filter_map(|due| due.moved_from);
    let ledger = inner.shared.ledger();
    let reach_ms = reach_ms(job, first.at, NEIGHBOURS_MAX);
    let (since, to) = (origins().fold(first.at, UnixMs::min) - reach_ms, origins().fold(last.at, UnixMs::max) + reach_ms);
    let past = read(inner, job.id, since.min(span.start), to.max(span.end - 1)).await;
    // Read last, so that it covers the rows that were deleted meanwhile. A younger job has lost none.
    let cut_at = inner.volatile.database.note(inner.store.deleted_up_to().await)?.filter(|cut_at| *cut_at >= job.created_at);
    let mut past = past?;
    past.unknown.extend(ledger.restored().map(|it| (it.backup_at.max(job.created_at) + 1, it.resumed_after.unwrap_or(UnixMs::MAX))));
    // A new ledger has not recorded its gaps yet (PROTOCOL A5).
    past.unknown
        .extend(ledger.health().replacing_since().filter(|_| ledger.restored().is_none()).map(|until| (job.effective_from + 1, until)));
    let (mut chosen, mut known) = (Chosen::default(), BTreeSet::new());
    for &Due { at, moved_from } in due {
        let places = [Some(at), moved_from, past.moved.get(&moved_from.unwrap_or(at)).copied()];
        known.extend(places.into_iter().flatten());
        let is_wanted = match places
            .iter()
            .flatten()
            .filter_map(|place| past.begun.get(place))
            .max_by_key(|it| it.finished_at.unwrap_or(UnixMs::MAX))
        {
            Some(it) if it.result == OccurrenceResult::Unknown && only == Only::Failed => {
                return Err(history_unknown(at, "it lacks some steps of that flow"));
            }
            Some(it) if only == Only::Failed && it.result.is_undone() => {
                chosen.lost.extend((!it.lost_steps().is_empty()).then_some(at));
                true
            }
            Some(_) => false,
            None => {
                let deleted =
                    cut_at.filter(|cut_at| at <= *cut_at).map(|cut_at| format!("runs up to {cut_at} were deleted as old history"));
                let unknown = past.unknown.iter().find(|(from, to)| (*from..=*to).contains(&at));
                if let Some(cause) =
                    deleted.or(unknown.map(|(from, to)| format!("a restore or a lost ledger left the time from {from} to {to} unknown")))
                {
                    return Err(history_unknown(at, &cause));
                }
                only == Only::Missing
            }
        };
        chosen.instants.extend(is_wanted.then_some(Due { at, moved_from }));
    }
    chosen.stranger = past.begun.keys().copied().find(|at| span.contains(at) && !known.contains(at));
    check_drained_workers(Reader::strict(inner), job.id, &chosen.instants).await?;
    Ok(chosen)
}

/// A new flow leaves out a drained worker, and so would be done without the part that has failed there.
async fn check_drained_workers(mut reader: Reader<'_>, root: JobId, instants: &[Due]) -> Result<(), EngineError> {
    let mut steps = Vec::from_iter(reader.ledger.later_steps(root).into_iter().chain([root]));
    steps.retain(|step| reader.ledger.job(*step).is_some_and(|job| has_drained_worker(&reader.ledger, &job)));
    if steps.is_empty() {
        return Ok(());
    }
    // Parts cost one query for each flow, so only those of failures are read.
    let families = reader.families_at(Vec::from_iter(instants.iter().map(|due| (root, due.at)))).await?;
    let failed = families.iter().filter_map(|family| family.of(root)).filter(|it| it.result == OccurrenceResult::Failed);
    let failed = Vec::from_iter(failed.map(|it| (root, it.due_at)));
    reader.wants_parts = true;
    for family in reader.families_at(failed).await? {
        if let Some(at) = family.of(root).filter(|it| !it.is_manual).map(|it| it.due_at)
            && let Some(worker) = steps.iter().find_map(|step| drained_after_failure(&reader.ledger, &family, *step))
        {
            let cause = format!("a part for {at} has failed on {worker}, which is drained, so the backfill would leave it out");
            return Err(
                FlowError::new(ErrorCode::WorkerDrained, cause, "Undo the drain, mark the step as done, or leave out that time").into()
            );
        }
    }
    Ok(())
}

fn history_unknown(at: UnixMs, cause: &str) -> EngineError {
    let cause = format!("the history can't tell whether the job ran at {at}, because {cause}");
    FlowError::new(ErrorCode::HistoryUnknown, cause, "Leave out that time, or set `only` to `all`").into()
}

async fn read(inner: &EngineState, job: JobId, first: UnixMs, last: UnixMs) -> Result<Past, EngineError> {
    let mut query = OccurrenceQuery { since: Some(first), until: Some(last + 1), limit: PAGE_MAX, ..OccurrenceQuery::without_timers(job) };
    let mut reader = Reader::strict(inner);
    let mut past = Past::default();
    loop {
        let page = reader.page(&query).await?;
        page.occurrences.into_iter().for_each(|occurrence| past.add(occurrence));
        query.after = page.next;
        if query.after.is_none() {
            return Ok(past);
        }
    }
}
