//! Follows the ledger entry by entry. It takes the definitions of jobs and calendars from there, but works out their effects by itself.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_agent::runs::Launch;
use chrono_flow_ledger::{CalendarCommand, Command, Effect, Gap, Ledger, OccurrenceCommand, Reply};
use chrono_flow_model::{JobId, JobRecord, Only, Run, RunId, RunState, Trigger, UnixMs};
use uuid::Uuid;

use super::backfills::{self, Account};
use super::coverage::Coverage;
use super::days::Days;
use super::fires::{Decision, Fires, schedule};
use super::users::is_dated;

#[derive(Default)]
pub struct Oracle {
    /// Only the jobs of `calendars::users`, including deleted ones.
    pub(super) fires: BTreeMap<JobId, Fires>,
    /// The revisions that this ledger has made.
    pub(super) revisions: BTreeMap<JobId, Vec<JobRecord>>,
    pub(super) backfills: BTreeMap<RunId, Account>,
    /// The runs that had started for instants which a backfill took for missing.
    pub(super) overlooked: Vec<RunId>,
    started: BTreeMap<(JobId, UnixMs), RunId>,
    released: BTreeSet<(JobId, UnixMs)>,
    pub(super) coverage: Coverage,
    requests: BTreeSet<Uuid>,
    pub counts: Counts,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    pub moved_on: u64,
    pub moved_back: u64,
    pub skips: u64,
    /// The commands that have started: for backfills, and with a last success.
    pub backfilled: u64,
    pub covered: u64,
}

impl Oracle {
    /// The ledger is lost, and its backfills with it.
    pub fn found_anew(mut self) -> Oracle {
        self.coverage.reset();
        Oracle { coverage: self.coverage, counts: self.counts, ..Oracle::default() }
    }

    /// The instants after `from` are decided again (PROTOCOL H5).
    pub fn forgiven(&mut self, from: UnixMs) {
        self.coverage.reset();
        self.backfills.values_mut().for_each(|account| account.days = None);
        for fires in self.fires.values_mut() {
            fires.moves.retain(|old, new| *old.min(new) <= from);
            fires.launched.retain(|_, due| *due <= from);
            fires.own.retain(|at| *at <= from);
        }
    }

    /// `before` and `after` are the states around the whole entry. A decision is its first command.
    pub fn command(&mut self, command: &Command, reply: &Reply, before: &Ledger, after: &Ledger) -> Option<()> {
        match (command, reply) {
            (Command::Decide(decide), Reply::Done) => self.decided(Decision { after: decide.to, decide, moves: &[], skips: &[] }, before),
            // A pause or a deletion skips the fires that are overdue.
            (Command::Write(_), Reply::Written(written)) => {
                let (fires, days) = (self.fires.get_mut(&written.job)?, Days::of(before.job(written.job)?, before));
                fires.pass(&days, &schedule(&days), after.decided_up_to(written.job), written.effective_from);
            }
            // The moves of an outage.
            (Command::Occurrence(OccurrenceCommand::Gaps { gaps, .. }), Reply::Done) => {
                for moved in gaps.iter().filter_map(|gap| if let Gap::Moved(moved) = gap { Some(moved) } else { None }) {
                    let is_stored = after.marks(moved.job_id).moves_from.get(&moved.from).is_some_and(|it| **it == *moved);
                    let Some(fires) = self.fires.get_mut(&moved.job_id).filter(|_| is_stored) else { continue };
                    fires.moves.insert(moved.from, moved.to);
                    let is_passed = Some(moved.to) > before.health().replacing_since() && moved.to <= after.decided_up_to(moved.job_id);
                    fires.landed.extend(is_passed.then_some(moved.to));
                }
            }
            (Command::Calendar(command), Reply::Done | Reply::Triggered { .. }) => {
                let is_new = command.request().is_none_or(|request| self.requests.insert(request.id));
                is_new.then(|| self.accepted(command, before, after));
            }
            _ => {}
        }
        Some(())
    }

    fn accepted(&mut self, command: &CalendarCommand, before: &Ledger, after: &Ledger) -> Option<()> {
        match command {
            CalendarCommand::Decide { decide, moves, skips } => self.decided(Decision { after: decide.to, decide, moves, skips }, before),
            CalendarCommand::Write { name, author, .. } => {
                let from = after.calendar(name).filter(|new| new.author == *author)?.effective_from;
                let asked_at = UnixMs(author.parse().expect("users sign with the time"));
                check!(NoFireInThePast, from >= asked_at, "an edit of `{name}` at {asked_at} counts from {from}");
                self.backfills.values_mut().filter(|account| from <= account.as_of).for_each(|account| account.days = None);
            }
            CalendarCommand::Skip { order, is_undone, .. } => {
                self.fires.get_mut(&order.job_id)?.order(order, *is_undone);
                self.counts.skips += 1;
            }
            CalendarCommand::StartBackfill { backfill, revision, .. } => {
                let job = after.job(backfill.job_id).filter(|job| job.revision == *revision && after.floors().is_empty());
                let (asked, days, as_of) = (*backfill.clone(), job.map(|job| Days::of(job, after)), after.watermark());
                self.backfills.insert(
                    asked.id,
                    Account { asked, days: days.map(Days::for_past), as_of, released: BTreeSet::new(), rows: BTreeMap::new() },
                );
            }
            CalendarCommand::Covered(_) => self.coverage.looked_up(before),
            CalendarCommand::Release { backfill, from, until, instants, .. } => {
                let origins = instants.iter().filter_map(|(_, moved_from)| *moved_from);
                let instants = &Vec::from_iter(instants.iter().map(|(at, _)| *at));
                let account = self.backfills.get_mut(backfill).expect("it has started");
                let (job, is_for_missing) = (account.asked.job_id, account.asked.only == Only::Missing);
                let is_known = self.revisions.get(&job).is_some_and(|all| all[0].revision == 1) && after.forgiven().is_none();
                let fires = &self.fires[&job];
                let may_have_run = |at| !is_known || fires.launched.contains_key(&at) || self.released.contains(&(job, at));
                account.release(*from..*until, instants, fires, may_have_run);
                let rows = after.open_runs_of(job).map(|run| (run.id, run.scheduled_at));
                let rows = rows.chain(after.unrecorded_after(before.applied()).map(|row| (row.id, row.scheduled_at)));
                let opened = BTreeSet::from_iter(rows.filter(|(run, _)| after.backfill_of(*run) == Some(*backfill)).map(|(_, at)| at));
                instants.iter().filter(|at| !opened.contains(at)).for_each(|at| account.pass_over(*at, may_have_run(*at)));
                self.released.extend(instants.iter().copied().chain(origins).map(|at| (job, at)));
                self.overlooked.extend(instants.iter().filter(|_| is_for_missing).filter_map(|at| self.started.get(&(job, *at))));
            }
            _ => {}
        }
        Some(())
    }

    fn decided(&mut self, mut decision: Decision, before: &Ledger) {
        for (id, fires) in self.fires.range_mut(..=decision.decide.part.unwrap_or(JobId(i64::MAX))) {
            decision.after = before.decided_up_to(*id);
            if let Some(job) = (decision.after < decision.decide.to).then(|| before.job(*id)).flatten() {
                fires.decided(&Days::of(job, before), &decision);
            }
        }
        self.counts.moved_on += decision.moves.iter().filter(|moved| moved.to > moved.from).count() as u64;
        self.counts.moved_back += decision.moves.iter().filter(|moved| moved.to < moved.from).count() as u64;
    }

    /// Follows the jobs and runs that an entry has changed. `earlier` has the runs of lost ledgers.
    pub fn entry(&mut self, before: &Ledger, after: &Ledger, effects: &[Effect], earlier: &BTreeSet<RunId>) {
        for (_, record) in after.changes().filter(|(index, _)| *index == after.applied()) {
            self.revisions.entry(record.id).or_default().push(JobRecord::clone(record));
        }
        for row in after.unrecorded_after(before.applied()).filter(|row| is_dated(&row.job_name)) {
            let row = after.with_parameters(Run::clone(row));
            backfills::check_row(&row, before);
            if let Some(account) = row.backfill_id.filter(|_| row.trigger == Trigger::Backfill).and_then(|id| self.backfills.get_mut(&id)) {
                account.rows.insert(row.id, row.scheduled_at);
            }
            if row.state == RunState::Succeeded {
                self.coverage.succeeded(&row, before, after);
            }
        }
        for effect in effects {
            match *effect {
                Effect::Job(job) => self.job_changed(job, after),
                Effect::Run(id) if !earlier.contains(&id) => {
                    let Some(run) = after.open_run(id).filter(|run| self.fires.contains_key(&run.job)) else { continue };
                    if before.open_run(id).is_none() {
                        self.coverage.opened(run, after);
                    }
                    if run.assigned.is_some() && before.open_run(id).is_none_or(|old| old.epoch != run.epoch) {
                        backfills::check_assigned(run, before, after, earlier);
                    }
                }
                _ => {}
            }
        }
    }

    fn job_changed(&mut self, job: JobId, ledger: &Ledger) {
        let marks = ledger.marks(job);
        match (self.fires.get_mut(&job), ledger.packed_job(job)) {
            // An imported job brings its marks.
            (None, Some(new)) if is_dated(new.head().name) => {
                let fires = self.fires.entry(job).or_default();
                fires.moves.extend(marks.moves_from.values().map(|moved| (moved.from, moved.to)));
                marks.skips.values().for_each(|order| fires.order(order, false));
            }
            // A deletion chooses the instants for the rows of the fires that still wait.
            (Some(fires), None) => {
                let waiting = fires.moves.iter().filter(|(_, to)| **to > ledger.decided_up_to(job));
                fires.landed.extend(waiting.map(|(from, to)| marks.moves_from.get(from).map_or(*to, |moved| moved.to)));
            }
            _ => {}
        }
    }

    /// A command of this ledger has started.
    pub fn started(&mut self, launch: &Launch, ledger: &Ledger) {
        let origin = &launch.origin;
        if is_dated(&origin.job_name) {
            if matches!(origin.trigger, Trigger::Schedule | Trigger::CatchUp | Trigger::Backfill) {
                self.started.insert((origin.job, origin.scheduled_at), launch.run);
            }
            self.counts.backfilled += u64::from(ledger.backfill_of(launch.run).is_some());
            self.counts.covered += u64::from(self.coverage.started(launch, ledger));
        }
    }
}
