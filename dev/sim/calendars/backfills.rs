//! The oracle's account of backfills (PROTOCOL J4), and the rules for their runs beside live ones (J5).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use chrono_flow_ledger::{Ledger, OpenRun};
use chrono_flow_model::schedule::JobFires;
use chrono_flow_model::{Backfill, BackfillState, JobId, Only, Reason, Run, RunId, Trigger, UnixMs, WhenClosed};

use super::days::Days;
use super::fires::{Fires, sorted};

pub struct Account {
    pub asked: Backfill,
    /// None if an edit at the same watermark may count for it.
    pub days: Option<Days>,
    pub as_of: UnixMs,
    pub released: BTreeSet<UnixMs>,
    /// The first attempts of its root.
    pub rows: BTreeMap<RunId, UnixMs>,
}

impl Account {
    /// `may_have_run` says whether the history can have a run at an instant.
    pub fn release(&mut self, span: Range<UnixMs>, instants: &[UnixMs], fires: &Fires, may_have_run: impl Fn(UnixMs) -> bool) {
        let asked = &mut self.asked;
        check!(BackfillRunsOnce, span.start == asked.cursor && span.end <= asked.until, "{span:?} is not next in {asked:?}");
        asked.cursor = span.end;
        for at in instants {
            check!(BackfillRunsOnce, span.contains(at) && self.released.insert(*at), "{at} is not next in {asked:?}");
        }
        let Some(days) = &self.days else { return };
        let schedule = JobFires::since_ever(&days.job).expect("a schedule that parses");
        let is_open = |at: &UnixMs| days.place(*at) == Some(*at);
        let own = sorted(schedule.between(span.start - 1, span.end - 1).filter(|at| is_open(at) && !fires.moves.contains_key(at)));
        for at in instants.iter().filter(|at| !own.contains(at) && !fires.has_landing(**at)) {
            let may_land = days.job.spec.when_closed != WhenClosed::Skip && (is_open(at) || !days.counts(*at));
            check!(BackfillRunsOnce, may_land, "{at} is no instant of {asked:?}");
        }
        for at in own.into_iter().filter(|at| !instants.contains(at)) {
            let is_wanted = asked.only == Only::All || asked.only == Only::Missing && !may_have_run(at) && !fires.has_landing(at);
            check!(BackfillRunsOnce, !is_wanted, "{at} is left out of {asked:?}");
        }
    }

    /// The ledger has opened no run for an instant that the leader has chosen. It may know of a run that the history lacks (PROTOCOL K4).
    pub fn pass_over(&mut self, at: UnixMs, may_have_run: bool) {
        check!(BackfillRunsOnce, self.asked.only != Only::All && may_have_run, "{at} gets no run in {:?}", self.asked);
        self.released.remove(&at);
    }

    pub fn check_end(&self, ended: &Backfill) {
        check_eq!(BackfillRunsOnce, sorted(self.rows.values().copied()), sorted(self.released.clone()), "the runs of {ended:?}");
        check_eq!(BackfillEnds, ended.succeeded + ended.failed, self.released.len() as u64, "the counts of {ended:?}");
        check!(BackfillEnds, ended.state == BackfillState::Cancelled || self.asked.cursor == ended.until, "{ended:?} ends early");
    }
}

pub fn root_of(run: &OpenRun, ledger: &Ledger) -> JobId {
    ledger.membership(run.id).and_then(|place| ledger.group(place.id)).map_or(run.job, |flow| flow.job())
}

/// Checks a run that has just got a worker. `earlier` has the runs of lost ledgers.
pub fn check_assigned(run: &OpenRun, before: &Ledger, after: &Ledger, earlier: &BTreeSet<RunId>) {
    let (root, backfill) = (root_of(run, after), after.backfill_of(run.id));
    if let Some(open) = backfill.and_then(|id| after.open_backfill(id)).map(|open| &open.progress) {
        let instants = BTreeSet::from_iter(after.open_runs().filter(|it| after.backfill_of(it.id) == backfill).map(|it| it.scheduled_at));
        let max = if after.is_strict(root) { 1 } else { open.parallel_max as usize };
        check!(BackfillKeepsLimits, instants.len() <= max, "{instants:?} are open in {open:?}");
        let is_running = |ledger: &Ledger| ledger.open_backfill(open.id).is_some_and(|it| it.progress.state == BackfillState::Running);
        let may_begin = run.trigger != Trigger::Backfill || is_running(before) || is_running(after);
        check!(BackfillKeepsLimits, may_begin, "{run:?} begins in {open:?}");
    }
    let part = |run: &OpenRun| after.membership(run.id).and_then(|place| place.part);
    for other in after.open_runs().filter(|it| it.assigned.is_some() && after.backfill_of(it.id) != backfill && !earlier.contains(&it.id)) {
        let are_apart = part(run).is_some() && part(other) != part(run) || run.job != other.job && part(other).is_some();
        check!(BackfillKeepsLimits, root_of(other, after) != root || !after.is_strict(root) || are_apart, "{run:?} overlaps {other:?}");
    }
}

/// `overlap` ends no run of a backfill, and skips no fire because of one.
pub fn check_row(row: &Run, before: &Ledger) {
    let is_by_overlap = matches!(row.reason, Some(Reason::Overlap | Reason::Replaced));
    check!(LiveFiresWait, !is_by_overlap || !row.is_backfill(), "`overlap` ends {row:?}");
    if row.reason == Some(Reason::Overlap) && row.trigger == Trigger::Schedule && row.flow.is_none() {
        let mut running = before.open_runs().filter(|run| run.assigned.is_some() && before.backfill_of(run.id).is_some());
        check_eq!(LiveFiresWait, running.find(|run| root_of(run, before) == row.job_id), None, "{row:?} is skipped for a backfill");
    }
}
