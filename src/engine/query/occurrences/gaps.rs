//! Finds the fires from before this ledger that have no run on record (PROTOCOL A5). Pure.

use std::collections::BTreeMap;

use chrono_flow_ledger::{Gap, Ledger, Skip};
use chrono_flow_model::occurrences::history::{Family, is_unscheduled};
use chrono_flow_model::schedule::{Entry, JobFires};
use chrono_flow_model::{Job, Membership, Move, Occurrence, OccurrenceResult, Outcome, Reason, Run, RunId, RunState, Trigger, UnixMs};

use crate::fires;
use crate::query::calendars::backfill::REACH_MS;

/// The fires of a job in (`after`, `to`] that none of these runs stands for.
pub fn find(ledger: &Ledger, job: &Job, (after, to): (UnixMs, UnixMs), runs: &[Run]) -> Vec<Gap> {
    // The parts of a fan-out can end long before it.
    let runs = runs.iter().filter(|run| !is_unscheduled(run) && !run.is_part());
    let mut spans = Vec::from_iter(runs.clone().map(|run| (run.skipped_from.unwrap_or(run.scheduled_at), run.scheduled_at)));
    // An earlier calendar may have left a fire at its instant, or moved it elsewhere.
    spans.extend(runs.filter_map(|run| run.moved_from).map(|from| (from, from)));
    spans.sort_unstable();
    let has_run = |at: UnixMs| spans.iter().any(|(first, last)| (*first..=*last).contains(&at));

    let calendar = job.spec.calendar.as_deref().and_then(|name| ledger.calendar(name));
    let since = after.max(job.effective_from);
    let after = calendar.map_or(since, |calendar| since.max(calendar.effective_from));
    let without_run = |fires: &JobFires, reason: Reason, (after, to): (UnixMs, UnixMs)| {
        let ranges = uncovered(&spans, after, to).flat_map(|(after, to)| fires.stretches(after).iter().map(move |it| it.range(after, to)));
        Vec::from_iter(ranges.flatten().map(|(from, to, count)| Skip { job: job.id, from, to, count, reason }))
    };

    let mut gaps = Vec::new();
    let mut due = Vec::new();
    for entry in fires::agenda(ledger, job).walk(job.effective_from.max(after - REACH_MS), to) {
        match entry {
            Entry::Moved(moved) if moved.from.min(moved.to) > after && !has_run(moved.from) && !has_run(moved.to) => {
                gaps.push(Gap::Moved(Move::clone(&moved)));
            }
            Entry::Landed(moved) if has_run(moved.from) => {}
            Entry::Skipped { fires, reason, cause } => {
                gaps.extend(without_run(&fires, reason, (after, to)).into_iter().map(|fires| Gap::LeftOut(fires, cause.clone())));
            }
            entry => due.extend(entry.into_due()),
        }
    }
    let unknown = |fires| Gap::Unknown { fires, revision: job.revision, newest_done: None };
    // Before the last change of the calendar, closed and moved fires have left rows. Days outside `business_days` have not.
    let plain = fires::fires(job).filter(|_| after > since && job.spec.business_days.is_empty());
    gaps.extend(plain.iter().flat_map(|fires| without_run(fires, Reason::Unknown, (since, after.min(to)))).map(unknown));
    gaps.extend(without_run(&JobFires::chain(due), Reason::Unknown, (after, to)).into_iter().map(unknown));
    gaps
}

/// The same for a revision that was replaced at `to`. An edit has ended its moves.
pub fn before_edit(ledger: &Ledger, past: &Job, times: (UnixMs, UnixMs), runs: &[Run]) -> Vec<Gap> {
    let has_days = past.spec.calendar.as_deref().is_none_or(|name| ledger.calendar(name).is_some());
    find(ledger, past, times, runs).into_iter().filter(|gap| has_days && matches!(gap, Gap::Unknown { .. })).collect()
}

/// A row for each manual fan-out after this time of which only some parts are on record. A scheduled one is a gap, which `gaps` has.
pub fn manual_fan_outs(after: UnixMs, runs: &[Run], gaps: &[Gap], now: UnixMs) -> Vec<Run> {
    let is_fire = |due: UnixMs| gaps.iter().any(|gap| matches!(gap, Gap::Unknown { fires, .. } if (fires.from..=fires.to).contains(&due)));
    let has_only_parts = |due: UnixMs| {
        let mut own = runs.iter().filter(|run| (run.skipped_from.unwrap_or(run.scheduled_at)..=run.scheduled_at).contains(&due));
        own.all(|run| run.flow.as_ref().is_some_and(|place| place.step == 0 && place.part.is_some()) && !run.is_backfill())
    };
    let parts = runs.iter().filter(|run| run.scheduled_at > after && has_only_parts(run.scheduled_at) && !is_fire(run.scheduled_at));
    let whole = |part: &Run| {
        let place = Membership { part: None, worker: None, ..*part.flow.clone()? };
        let id = RunId::at(part.scheduled_at, !place.id.0.as_u128());
        let mut row = Run {
            job_name: part.job_name.clone(),
            job_revision: part.job_revision,
            parameters: part.parameters.clone(),
            flow: Some(Box::new(place)),
            ..Run::blank(id, part.job_id, Trigger::Manual, part.scheduled_at, RunState::Skipped)
        };
        row.close(&Outcome::unstarted(RunState::Skipped, Some(Reason::Unknown), now));
        Some((id, row))
    };
    Vec::from_iter(BTreeMap::from_iter(parts.filter_map(whole)).into_values())
}

/// The runs of a step that have outlived the repair of their flow.
pub fn stray_repairs(runs: &[Run]) -> impl Iterator<Item = &Run> {
    let is_stray = |run: &Run| runs.iter().all(|it| it.id != run.id || it.flow.is_none());
    runs.iter().filter(move |run| matches!(run.trigger, Trigger::Repeat | Trigger::Resume) && is_stray(run))
}

/// A row for the repair of which only `stray` is left, if the history shows its flow as done before it.
pub fn lost_repair(family: &Family, stray: &Run, now: UnixMs) -> Option<Run> {
    let is_outdated = |root: &&Occurrence| root.result == OccurrenceResult::Done && root.finished_at < stray.started_at.or(Some(now));
    let root = family.run(family.occurrences.first().filter(is_outdated)?.run_id)?;
    let id = RunId::at(root.scheduled_at, !stray.id.0.as_u128());
    let flow = RunId::at(root.scheduled_at, !root.id.0.as_u128() ^ stray.id.0.as_u128());
    let place = Membership { id: flow, parts: None, resumes: 1, released_at: now, ..*root.flow.clone()? };
    let mut row = Run {
        job_name: root.job_name.clone(),
        job_revision: root.job_revision,
        retry_of: Some(root.id),
        attempt: root.attempt.saturating_add(1),
        moved_from: root.moved_from,
        parameters: root.parameters.clone(),
        flow: Some(Box::new(place)),
        ..Run::blank(id, root.job_id, Trigger::Repeat, root.scheduled_at, RunState::Skipped)
    };
    row.close(&Outcome::unstarted(RunState::Skipped, Some(Reason::Unknown), now));
    Some(row)
}

/// The times in (`after`, `to`] outside of these sorted spans, in the same form.
fn uncovered(spans: &[(UnixMs, UnixMs)], mut after: UnixMs, to: UnixMs) -> impl Iterator<Item = (UnixMs, UnixMs)> {
    spans.iter().copied().filter(move |(first, _)| *first <= to).chain([(to + 1, to)]).map(move |(first, last)| {
        let before = (after, first - 1);
        after = after.max(last);
        before
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_model::limits::DAY_MS;
    use chrono_flow_model::{JobId, JobSpec, WhenClosed};

    /// Noon of a day in January 2026. The first is a Thursday.
    fn day(number: i64) -> UnixMs {
        UnixMs(1_767_268_800_000 + (number - 1) * DAY_MS)
    }

    fn run(trigger: Trigger, on: i64) -> Run {
        Run::blank(RunId::at(day(on), 0), JobId(1), trigger, day(on), RunState::Succeeded)
    }

    /// The gaps up to the evening of `last`, with their days.
    fn gaps(spec: JobSpec, last: i64, runs: &[Run]) -> Vec<String> {
        let since = day(1) - 1;
        let job = Job { id: JobId(1), revision: 1, created_at: since, updated_at: since, effective_from: since, spec };
        let number = |at: UnixMs| at.since(day(0)) / DAY_MS;
        let words = |gap: Gap| match gap {
            Gap::Unknown { fires, .. } | Gap::LeftOut(fires, _) => {
                format!("{} {} from {} to {}", fires.count, fires.reason.name(), number(fires.from), number(fires.to))
            }
            Gap::Moved(moved) => format!("{} moves to {}", number(moved.from), number(moved.to)),
        };
        find(&Ledger::default(), &job, (UnixMs::MIN, day(last) + 1), runs).into_iter().map(words).collect()
    }

    #[test]
    fn each_fire_has_a_run_or_is_in_one_gap() {
        let skipped = Run { skipped_from: Some(day(4)), skipped_count: Some(3), ..run(Trigger::Schedule, 6) };
        let others = [(Trigger::Schedule, 1), (Trigger::Backfill, 5), (Trigger::FanOut, 7), (Trigger::Manual, 8), (Trigger::Retry, 9)];
        let runs = Vec::from_iter(others.map(|(trigger, on)| run(trigger, on)).into_iter().chain([skipped]));
        let found = gaps(JobSpec::new("n", "0 12 * * *", "c"), 10, &runs);
        assert_eq!(found, ["2 unknown from 2 to 3", "2 unknown from 7 to 8", "1 unknown from 10 to 10"]);
    }

    #[test]
    fn closed_days_are_not_unknown() {
        let spec = JobSpec { calendar: Some("weekdays".into()), ..JobSpec::new("n", "0 12 * * *", "c") };
        let found = gaps(spec, 6, &[run(Trigger::Schedule, 4)]);
        assert_eq!(found, ["1 calendar from 3 to 3", "2 unknown from 1 to 2", "2 unknown from 5 to 6"]);
    }

    #[test]
    fn a_moved_fire_is_missing_once() {
        let saturdays = JobSpec::new("n", "0 12 * * SAT", "c");
        let spec = || JobSpec { calendar: Some("weekdays".into()), when_closed: WhenClosed::Next, ..saturdays.clone() };
        assert_eq!(gaps(spec(), 6, &[]), ["3 moves to 5", "1 unknown from 5 to 5"]);
        let early = JobSpec { when_closed: WhenClosed::Previous, ..spec() };
        assert_eq!(gaps(early, 2, &[]), ["3 moves to 2", "1 unknown from 2 to 2"]);
        assert_eq!(gaps(spec(), 4, &[]), ["3 moves to 5"]);
        for earlier in [run(Trigger::Schedule, 3), Run { moved_from: Some(day(3)), ..run(Trigger::Schedule, 2) }] {
            assert_eq!([4, 6].map(|last| gaps(spec(), last, std::slice::from_ref(&earlier)).len()), [0, 0]);
        }
    }
}
