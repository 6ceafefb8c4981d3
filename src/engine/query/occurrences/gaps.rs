//! Finds the fires from before this ledger that have no run on record (PROTOCOL A5). Pure.

use chrono_flow_ledger::{Ledger, Skip};
use chrono_flow_model::schedule::{Entry, JobFires};
use chrono_flow_model::{Job, Reason, Run, Trigger, UnixMs};

use crate::query::calendars::backfill::REACH_MS;
use crate::timers;

/// The fires of a job in (`after`, `to`] that none of these runs stands for.
pub fn find(ledger: &Ledger, job: &Job, (after, to): (UnixMs, UnixMs), runs: &[Run]) -> Vec<Skip> {
    let runs = runs.iter().filter(|run| run.trigger != Trigger::Manual);
    let mut spans = Vec::from_iter(runs.clone().map(|run| (run.skipped_from.unwrap_or(run.scheduled_at), run.scheduled_at)));
    // An earlier calendar may have left a fire at its instant, or moved it elsewhere.
    spans.extend(runs.filter_map(|run| run.moved_from).map(|from| (from, from)));
    spans.sort_unstable();
    let has_run = |at: UnixMs| spans.iter().any(|(first, last)| (*first..=*last).contains(&at));

    let calendar = job.spec.calendar.as_deref().and_then(|name| ledger.calendar(name));
    let after = calendar.map_or(after, |calendar| after.max(calendar.effective_from)).max(job.effective_from);
    let due = timers::agenda(ledger, job).walk(job.effective_from.max(after - REACH_MS), to).filter_map(|entry| match entry {
        // Nobody has stored this move, so this ledger won't land it.
        Entry::Moved(moved) if moved.to > to => Some(JobFires::once(moved.from)),
        Entry::Landed(moved) if has_run(moved.from) => None,
        entry => entry.into_due(),
    });
    let due = JobFires::chain(due);

    let mut gaps = Vec::new();
    let mut covered_to = after;
    for (first, last) in spans.iter().copied().filter(|(first, _)| *first <= to).chain([(to + 1, to)]) {
        let ranges = due.stretches(covered_to).iter().filter_map(|fires| fires.range(covered_to, first - 1));
        gaps.extend(ranges.map(|(from, to, count)| Skip { job: job.id, from, to, count, reason: Reason::Unknown }));
        covered_to = covered_to.max(last);
    }
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_model::limits::DAY_MS;
    use chrono_flow_model::{JobId, JobSpec, RunId, RunState, WhenClosed};

    /// Noon of a day in January 2026. The first is a Thursday.
    fn day(number: i64) -> UnixMs {
        UnixMs(1_767_268_800_000 + (number - 1) * DAY_MS)
    }

    fn run(trigger: Trigger, on: i64) -> Run {
        Run::blank(RunId::at(day(on), 0), JobId(1), trigger, day(on), RunState::Succeeded)
    }

    /// The first and the last day of each gap up to the evening of `last`, with the number of fires.
    fn gaps(spec: JobSpec, last: i64, runs: &[Run]) -> Vec<(i64, i64, u64)> {
        let since = day(1) - 1;
        let job = Job { id: JobId(1), revision: 1, created_at: since, updated_at: since, effective_from: since, spec };
        let number = |at: UnixMs| at.since(day(0)) / DAY_MS;
        let found = find(&Ledger::default(), &job, (UnixMs::MIN, day(last) + 1), runs);
        found.iter().map(|gap| (number(gap.from), number(gap.to), gap.count)).collect()
    }

    #[test]
    fn each_fire_has_a_run_or_is_in_one_gap() {
        let skipped = Run { skipped_from: Some(day(4)), skipped_count: Some(3), ..run(Trigger::Schedule, 6) };
        let runs = [skipped, run(Trigger::Schedule, 1), run(Trigger::Backfill, 5), run(Trigger::Manual, 8), run(Trigger::Retry, 9)];
        assert_eq!(gaps(JobSpec::new("n", "0 12 * * *", "c"), 10, &runs), [(2, 3, 2), (7, 8, 2), (10, 10, 1)]);
    }

    #[test]
    fn closed_days_are_no_gap() {
        let spec = JobSpec { calendar: Some("weekdays".into()), ..JobSpec::new("n", "0 12 * * *", "c") };
        assert_eq!(gaps(spec, 6, &[]), [(1, 2, 2), (5, 6, 2)]);
    }

    #[test]
    fn a_moved_fire_is_missing_once() {
        let saturdays = JobSpec::new("n", "0 12 * * SAT", "c");
        let spec = || JobSpec { calendar: Some("weekdays".into()), when_closed: WhenClosed::Next, ..saturdays.clone() };
        assert_eq!(gaps(spec(), 6, &[]), [(5, 5, 1)]);
        assert_eq!(gaps(spec(), 4, &[]), [(3, 3, 1)], "nothing would land it on Monday");
        for earlier in [run(Trigger::Schedule, 3), Run { moved_from: Some(day(3)), ..run(Trigger::Schedule, 2) }] {
            assert_eq!(gaps(spec(), 6, &[earlier]), []);
        }
    }
}
