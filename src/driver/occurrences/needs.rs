//! Finds the occurrences that runs wait for with `needs`, without `within_s` (PROTOCOL K5). The ledger then follows their results.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::state::pace::Pace;
use crate::state::shared::EngineState;
use chrono_flow_interface::OccurrenceQuery;
use chrono_flow_ledger::{Awaited, Command, Ledger, OccurrenceCommand};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::schedule::{Agenda, Due, JobFires, LocalClock};
use chrono_flow_model::time::HOUR_MS;
use chrono_flow_model::{Cause, Concern, Job, JobId, Occurrence, OccurrenceResult, RunId, Trigger, UnixMs, Verdict};
use chrono_flow_platform::os::shutdown::Shutdown;

use super::reader::Reader;

/// The pause between checks for new runs, and the one before those that still wait are looked up again.
const POLL: Duration = Duration::from_millis(100);
const AGAIN: Duration = Duration::from_secs(1);
/// A run that the ledger can answer for must not wait long behind one that asks the database.
const HISTORY_WAIT: Duration = Duration::from_secs(1);
/// The search passes over at most this many times that were idle, or that `overlap` has skipped: a day of seconds.
const PASSED_MAX: usize = 90_000;
/// Only this many of them may need the history: a day of minutes.
const READ_MAX: usize = 1_500;
const RUNS_PER_ENTRY_MAX: usize = 1_000;
/// The period of a daily job, also when the clocks change.
const DAILY_MS: RangeInclusive<i64> = 23 * HOUR_MS..=25 * HOUR_MS;

/// The need of all runs with the same times.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Question {
    job: JobId,
    /// The time of the waiting run before any move, and the previous such time of its job.
    time: UnixMs,
    previous: Option<UnixMs>,
}

pub async fn run(inner: Arc<EngineState>, shutdown: Shutdown) {
    let mut pace = Pace::new(&inner, &shutdown);
    let mut renewed_at = Instant::now();
    while !shutdown.is_requested() {
        let ledger = inner.is_licensed().then(|| inner.shared.current());
        if ledger.is_some_and(|ledger| ledger.level() >= OCCURRENCES && ledger.needed_jobs().next().is_some()) {
            let renews = renewed_at.elapsed() >= AGAIN;
            if let Err(error) = supply(&inner, renews).await {
                log::debug!("can't look up the occurrences for `needs` yet: {error}");
            }
            renewed_at = if renews { Instant::now() } else { renewed_at };
        }
        pace.next(POLL).await;
    }
}

async fn supply(inner: &EngineState, renews: bool) -> anyhow::Result<()> {
    let mut reader = Reader::strict(inner);
    let mut found = Vec::new();
    for (question, runs) in inner.look(reader.ledger.clone(), move |ledger| questions(ledger, renews)).await {
        // Only the history has the times of a schedule before its last edit, and only once they have come.
        let root = reader.ledger.job(reader.ledger.graph().root_of(question.job));
        if root.is_some_and(|root| edited_at(&reader.ledger, &root).min(question.time) > inner.clock.wall()) {
            continue;
        }
        let awaited = answer(&mut reader, question).await;
        // An outage of the database takes back nothing that it has told.
        let is_news = |run: &RunId| {
            reader
                .ledger
                .needed()
                .awaited(*run, question.job)
                .is_none_or(|known| known != awaited && (awaited.verdict.is_some() || !reader.is_from_ledger))
        };
        found.extend(runs.into_iter().filter(is_news).map(|run| (run, question.job, awaited)));
    }
    for entry in found.chunks(RUNS_PER_ENTRY_MAX) {
        inner.proposer.propose(vec![Command::Occurrence(OccurrenceCommand::Await(entry.to_vec()))]).await?;
    }
    Ok(())
}

fn questions(ledger: &Ledger, renews: bool) -> BTreeMap<Question, Vec<RunId>> {
    let mut questions: BTreeMap<Question, Vec<RunId>> = BTreeMap::new();
    let is_at_gate = |id: RunId| !ledger.is_part(id) && !ledger.is_spread(id);
    for run in ledger.open_runs().filter(|run| run.assigned.is_none() && run.trigger != Trigger::Retry && is_at_gate(run.id)) {
        let needs = ledger.ties(run.job).into_iter().flat_map(|ties| &ties.needs).filter(|(_, within_s)| *within_s == 0);
        for job in needs.map(|(link, _)| link.id).filter(|job| renews || ledger.needed().awaited(run.id, *job).is_none()) {
            let Some((root, time)) = ledger.days().of_run(run) else { continue };
            let root = root.unpack();
            let previous = agenda(ledger, &root).newest_run(time - 1).map(origin);
            questions.entry(Question { job, time, previous }).or_default().push(run.id);
        }
    }
    questions
}

fn agenda(ledger: &Ledger, root: &Job) -> Agenda {
    ledger.agenda(root, JobFires::since_ever(root).unwrap_or_else(|_| JobFires::never()))
}

/// Up to this time, the schedule or the calendar may have given other times than today.
fn edited_at(ledger: &Ledger, root: &Job) -> UnixMs {
    let calendar = root.spec.calendar.as_deref().and_then(|name| ledger.calendar(name));
    calendar.iter().map(|calendar| calendar.effective_from).fold(root.effective_from, UnixMs::max)
}

fn origin(due: Due) -> UnixMs {
    due.moved_from.unwrap_or(due.at)
}

async fn answer(reader: &mut Reader<'_>, Question { job, mut time, previous }: Question) -> Awaited {
    let none = Awaited { asked_for: time, due: None, verdict: None };
    let mut awaited = none;
    let Some(root) = reader.ledger.job(reader.ledger.graph().root_of(job)) else { return awaited };
    let agenda = agenda(&reader.ledger, &root);
    let mut is_bounded = false;
    let mut reads = 0..READ_MAX;
    for _ in 0..PASSED_MAX {
        let Some(mut due) = agenda.newest_run(time).filter(|due| !is_bounded || Some(origin(*due)) > previous) else { break };
        let is_edited = origin(due).min(due.at) <= edited_at(&reader.ledger, &root);
        if (is_edited || reader.ledger.needed().result(job, due.at).is_none()) && reads.next().is_none() {
            break;
        }
        if is_edited && due.moved_from.is_some() && !was_moved(reader, &root, due).await {
            due = Due { at: origin(due), moved_from: None };
        }
        awaited = Awaited { due: Some(due.at), verdict: verdict_at(reader, job, due.at).await, ..none };

        // A time from before the edit counts if it is later, or stands in for this one.
        if is_edited {
            let is_unknown = awaited.verdict.is_none() && due.moved_from.is_none();
            let before = agenda.newest_run(origin(due) - 1).filter(|_| is_unknown).map_or(origin(due), origin);
            let mut others = between(reader, job, before + 1, time).await;
            others.retain(|it| it.moved_from.is_none());
            let has_stand_in = others.iter().any(|it| it.due_at > origin(due) || stands_in(it, &root, before, origin(due)));
            // The newest one decides. After a change of the zone, it can have another date than the one that stands in.
            match others.pop().filter(|_| has_stand_in) {
                Some(other) => {
                    due = Due { at: other.first_due_at.unwrap_or(other.due_at), moved_from: None };
                    awaited = Awaited { due: Some(other.due_at), verdict: Some(other.verdict()), ..none };
                }
                None if reader.is_from_ledger && has_work_between(&reader.ledger, &root, job, due.at + 1..=time) => return none,
                None => {}
            }
        }
        match awaited.verdict {
            Some(verdict) if verdict.result == OccurrenceResult::Excused && verdict.concern() == Concern::GaveWay => is_bounded = true,
            Some(verdict) if verdict.is_idle() && !reader.ledger.occurrences().is_open_at(job, due.at) => is_bounded = true,
            // The calendar was different at that time.
            Some(verdict) if verdict.cause == Some(Cause::Calendar) => {}
            _ => break,
        }
        time = origin(due) - 1;
    }
    awaited
}

/// Whether work from before an edit is that of the time `due`, and not that of the time `before` it.
fn stands_in(old: &Occurrence, root: &Job, before: UnixMs, due: UnixMs) -> bool {
    if DAILY_MS.contains(&due.since(before)) {
        old.date == Some(LocalClock::of(&root.spec).date(due))
    } else {
        due.since(old.due_at) < old.due_at.since(before)
    }
}

/// Whether a move that today's calendar gives was really made, by the schedule or by a backfill.
async fn was_moved(reader: &mut Reader<'_>, root: &Job, due: Due) -> bool {
    if reader.ledger.marks(root.id).moves_from.contains_key(&origin(due)) || due.at.max(origin(due)) < root.created_at {
        return true;
    }
    match between(reader, root.id, origin(due), origin(due)).await.pop() {
        // A run that was decided before the edit has not done the work of a fire that is merged into it later.
        Some(fire) => fire.cause == Some(Cause::Superseded) && (due.at > origin(due) || stands_for(&reader.ledger, root.id, due)),
        None => between(reader, root.id, due.at, due.at).await.pop().is_some_and(|it| it.moved_from == due.moved_from),
    }
}

fn stands_for(ledger: &Ledger, root: JobId, due: Due) -> bool {
    let own = Due { at: due.at, moved_from: None };
    ledger.packed_job(root).is_some_and(|root| ledger.days().origin_of(root, own, None) >= origin(due))
}

/// Whether the ledger knows of scheduled work for one of these times.
fn has_work_between(ledger: &Ledger, root: &Job, job: JobId, times: RangeInclusive<UnixMs>) -> bool {
    let runs = ledger.open_runs_of(root.id).filter(|run| !run.is_by_hand).map(|run| run.scheduled_at);
    let flows = ledger.flows_of(root.id).filter(|(id, _)| ledger.occurrences().is_of_due_time(*id)).map(|(_, flow)| flow.scheduled_at);
    runs.chain(flows).chain(ledger.needed().times(job)).any(|due| times.contains(&due))
}

async fn verdict_at(reader: &mut Reader<'_>, job: JobId, due: UnixMs) -> Option<Verdict> {
    let ledger = &reader.ledger;
    match ledger.needed().result(job, due) {
        Some(verdict) => Some(verdict),
        None if ledger.occurrences().is_open_at(job, due) || due > ledger.decided_up_to(ledger.graph().root_of(job)) => Some(Verdict::OPEN),
        None => Some(between(reader, job, due, due).await.pop()?.verdict()),
    }
}

/// The scheduled occurrences in the history from `first` to `last`, oldest first.
async fn between(reader: &mut Reader<'_>, job: JobId, first: UnixMs, last: UnixMs) -> Vec<Occurrence> {
    if reader.is_from_ledger || first > last {
        return Vec::new();
    }
    let query = OccurrenceQuery { since: Some(first), until: Some(last + 1), limit: READ_MAX, ..OccurrenceQuery::without_timers(job) };
    let Ok(Ok(page)) = tokio::time::timeout(HISTORY_WAIT, reader.full_page(query)).await else {
        reader.is_from_ledger = true;
        return Vec::new();
    };
    let mut scheduled = Vec::from_iter(page.occurrences.into_iter().filter(|it| !it.is_manual));
    scheduled.sort_by_key(|it| (it.due_at.min(last), it.result.has_run()));
    scheduled
}
