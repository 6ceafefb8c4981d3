//! The core of the engine: it reads the ledger, the health of the workers and the time, and returns the commands to propose next. Pure.
//!
//! It keeps an index of the ledger. Applied commands update the index, and it can be rebuilt from the ledger at any time. So all plans
//! follow from the current state, not from earlier plans. The driver has only one proposal in flight, and asks for the next plan when the
//! ledger has applied it. So nothing is planned twice.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use chrono_flow_ledger::{Assign, Attempt, CalendarCommand, Command, Decide, Effect, Ledger, OpenRun, Skip, WaitLimit, WaitingKind};
use chrono_flow_model::jobs::folder::top_of;
use chrono_flow_model::schedule::{Entry, JobFires};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::time::secs_to_ms;
use chrono_flow_model::{Epoch, Job, JobId, Move, RunId, SessionId, UnixMs};

use super::fires::NextFires;
use super::fires::parsed::ParsedJobs;
use super::gate::{self, Coming, Gate, Leader};
pub use super::placement::MANUAL_WAIT_MS;
use super::placement::{self, Fleet, FleetIndex};
use super::policy::{self, Span};
use super::staging::Staging;
use super::timers::{self, Releases};

/// Approximate limit of fates in one entry.
pub const FATES_PER_ENTRY_MAX: usize = 10_000;
/// A fate with a text counts as this many.
const CAUSE_WEIGHT: usize = 4;
/// How many jobs a message names if their runs use all slots.
const HOLDERS_NAMED: usize = 3;
/// A decision covers this much more time than necessary, so that fires a few milliseconds apart share an entry.
const DECIDE_SLACK_MS: i64 = 250;
/// If the watermark is further ahead than look-ahead and good clocks explain, by this margin, a wrong clock moved it there (PROTOCOL H4).
const FAR_AHEAD_MS: i64 = 1_000;
/// How long a due run waits at a full worker before it moves to one with a free slot.
const STUCK_MS: i64 = 1_000;
/// Each look at this many runs that can only wait is followed by a millisecond of rest, up to `STUCK_MS`.
const LOOKS_PER_MS: usize = 50;
/// The shortest pause between two looks for runs at full workers.
const STUCK_LOOK_MS: i64 = 100;
/// Maximum number of workers with enough slots in one such look. Their runs rarely wait. If many seem to, the leader is behind with their
/// reports, and asking them all would put it further behind.
const DOUBTED_WORKERS_MAX: usize = 25;
/// How long a moved run then stays with its new worker.
const MOVE_AGAIN_MS: i64 = 10_000;
/// A new leader waits this long for workers before it reports that there are none. A resumed cluster waits as long, so that
/// `overlap` counts the commands that still run on them (PROTOCOL A6).
pub const WORKERS_COME_MS: i64 = 5_000;

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Settings {
    pub lookahead_ms: i64,
    /// The clock limit.
    pub skew_ms_max: i64,
    pub unrecorded_max: u64,
    /// Approximate limit of fates in one entry. A larger decision is committed in parts (PROTOCOL B2).
    pub fates_max: usize,
    /// The size limit of all jobs together.
    pub jobs_bytes_max: u64,
}

impl Settings {
    /// Every fire that another ledger can have staged by now is due up to this instant (PROTOCOL A5).
    #[doc(hidden)]
    pub fn staged_up_to(&self, now: UnixMs) -> UnixMs {
        now + self.lookahead_ms + 2 * self.skew_ms_max
    }
}

/// The commands of the next entry. The driver inserts the callers' commands between `first` and the rest.
#[derive(Default, Debug)]
pub struct TurnCommands {
    /// A decision or a `Rewind`. It is valid only for the current state, so it comes first.
    pub first: Option<Command>,
    /// After `first`, the watermark is far enough ahead for changes that could fire (PROTOCOL B3).
    pub takes_changes: bool,
    pub others: Vec<Command>,
}

pub struct Core {
    settings: Settings,
    next_fires: NextFires,
    parsed: ParsedJobs,
    /// Jobs whose waiting fires can be resolved now. `rulings_at` has the instants at which others can.
    rulings: BTreeSet<JobId>,
    rulings_at: BTreeSet<(UnixMs, JobId)>,
    /// Open runs without a worker, by start time.
    unassigned: BTreeSet<(UnixMs, RunId)>,
    unassigned_starts: BTreeMap<RunId, UnixMs>,
    /// They are not looked at in this time, because many of them have just found no worker.
    unassigned_rest: Range<UnixMs>,
    /// Those that wait for more than a worker.
    gate: Gate,
    releases: Releases,
    /// The orders for each worker.
    pub staging: Staging,
    /// Workers that had due runs waiting at the last check. Other workers get new runs first.
    pub full_workers: BTreeSet<SessionId>,
    /// The top folders of those runs.
    waiting_folders: BTreeSet<Box<str>>,
    /// Workers with enough slots take turns in the look for waiting runs. The next look begins after this one.
    doubted_up_to: SessionId,
    /// Runs that moved away from a full worker recently, with the time of the move.
    moved: BTreeMap<RunId, UnixMs>,
    /// Runs that their workers reported as not started, with the epoch. Workers report this only once, so it is kept here until the ledger
    /// has it.
    not_started: BTreeMap<RunId, Epoch>,
    /// When this node made its first plan as leader.
    leads_since: Option<UnixMs>,
}

impl Core {
    pub fn new(settings: Settings, ledger: &Ledger) -> Core {
        Core::with_fires(settings, NextFires::new(ledger), ledger)
    }

    fn with_fires(settings: Settings, next_fires: NextFires, ledger: &Ledger) -> Core {
        let mut core = Core {
            settings,
            next_fires,
            parsed: ParsedJobs::default(),
            rulings: BTreeSet::new(),
            rulings_at: BTreeSet::new(),
            unassigned: BTreeSet::new(),
            unassigned_starts: BTreeMap::new(),
            unassigned_rest: UnixMs::MIN..UnixMs::MIN,
            gate: Gate::default(),
            releases: Releases::new(settings.lookahead_ms, settings.unrecorded_max, ledger),
            staging: Staging::default(),
            full_workers: BTreeSet::new(),
            waiting_folders: BTreeSet::new(),
            doubted_up_to: SessionId::default(),
            moved: BTreeMap::new(),
            not_started: BTreeMap::new(),
            leads_since: None,
        };
        core.look_at_runs(ledger, ledger.open_runs());
        core.rulings.extend(ledger.waiting().map(|fire| fire.job));
        core
    }

    /// Rebuilds the index. Drops the old one first, so that there are never two in memory.
    pub fn rebuild(&mut self, ledger: &Ledger) {
        *self = Core::new(self.settings, &Ledger::default());
        *self = Core::new(self.settings, ledger);
    }

    /// Resets everything that belongs to a leader, when this node starts or stops leading. Keeps the next fires, which every controller
    /// has up to date. So the cost of a takeover depends on the number of open runs, not on the number of jobs.
    pub fn take_over(&mut self, ledger: &Ledger) {
        let next_fires = std::mem::take(&mut self.next_fires);
        *self = Core::with_fires(self.settings, next_fires, ledger);
    }

    /// Updates the index after commands were applied.
    pub fn absorb(&mut self, ledger: &Ledger, effects: &[Effect]) {
        self.absorb_fires(ledger, effects);
        for effect in effects {
            match *effect {
                Effect::Job(id) => {
                    self.parsed.forget(id);
                    // The new revision says whether they must pass the gate, and which policies apply.
                    self.look_at_runs(
                        ledger,
                        ledger.open_runs_of(id).filter(|run| run.assigned.is_none() || ledger.policies().is_at_forbidden_worker(run)),
                    );
                }
                Effect::Run(id) => self.look_at_run(ledger, id),
                Effect::Waiting(id) => {
                    self.releases.look_at_job(ledger, id);
                    self.rulings.extend(ledger.waiting_of(id).next().map(|_| id));
                    let is_awaited = ledger.ties(id).is_some() || ledger.is_needed(id) || ledger.policies().has_run_limit(id);
                    if is_awaited || ledger.backfills_of(id).next().is_some() {
                        self.gate.look_again();
                    }
                }
                Effect::Policy => self.look_at_runs(ledger, ledger.open_runs()),
                Effect::Decided(..) | Effect::Session(_) | Effect::Unrecorded | Effect::Calendar => {}
            }
        }
    }

    /// The part of `absorb` that a follower needs. `take_over` builds the rest.
    #[doc(hidden)]
    pub fn absorb_fires(&mut self, ledger: &Ledger, effects: &[Effect]) {
        for effect in effects {
            if let Effect::Job(id) = *effect {
                self.next_fires.refresh(ledger, id);
            }
        }
        if effects.contains(&Effect::Calendar) {
            ledger.days().jobs_timed_by_calendars().for_each(|job| self.next_fires.refresh(ledger, job));
        }
        self.next_fires.advance(ledger);
    }

    /// A proposal was lost or refused: plans it again.
    pub fn forget_plans(&mut self, ledger: &Ledger) {
        self.gate.look_again();
        self.rulings.extend(ledger.waiting().map(|fire| fire.job));
    }

    /// Also asks back the runs that were assigned before a policy changed. Workers keep those that have started.
    fn look_at_runs<'a>(&mut self, ledger: &Ledger, runs: impl Iterator<Item = &'a Arc<OpenRun>>) {
        let has_policies = ledger.policies().iter().next().is_some();
        for run in runs {
            self.look_at_run(ledger, run.id);
            if has_policies && ledger.policies().is_against_policy(run) {
                self.staging.ask_back(run.id);
            }
        }
    }

    fn look_at_run(&mut self, ledger: &Ledger, id: RunId) {
        if let Some(start_at) = self.unassigned_starts.remove(&id) {
            self.unassigned.remove(&(start_at, id));
        }
        let run = ledger.open_run(id);
        let unassigned = run.filter(|run| run.assigned.is_none() && !ledger.is_spread(id));
        let is_at_gate = unassigned.is_some_and(|run| ledger.is_gated(run));
        self.gate.look_at(id, is_at_gate);
        if let Some(run) = unassigned.filter(|_| !is_at_gate) {
            self.unassigned.insert((run.start_at, id));
            self.unassigned_starts.insert(id, run.start_at);
        }
        self.releases.look_at_run(id, run.map(|run| &**run));
        self.staging.look_at(id, run.map(|run| &**run));
    }

    /// A worker has confirmed that the run did not start under this epoch and never will (PROTOCOL D1).
    pub fn not_started(&mut self, run: RunId, epoch: Epoch) {
        self.not_started.insert(run, epoch);
    }

    /// Whether deciding must stop because the ledger is full (PROTOCOL B10).
    pub fn is_full(&self, ledger: &Ledger) -> bool {
        ledger.unrecorded_len() >= self.settings.unrecorded_max && !mutation::is(Mutation::NoBound)
    }

    /// The number of runs without a worker.
    pub fn unassigned_len(&self) -> usize {
        self.unassigned.len()
    }

    /// Returns the commands to propose now. `has_changes`: changes are waiting that need a decision first (PROTOCOL B3).
    pub fn plan(&mut self, ledger: &Ledger, now: UnixMs, fleet: &mut Fleet, has_changes: bool) -> TurnCommands {
        // If its clock was ahead then, the leader would count as new until that time has come.
        self.leads_since = Some(self.leads_since.map_or(now, |since| since.min(now)));
        fleet.index = FleetIndex::default();
        if let Some(rewind) = self.rewind(ledger, now) {
            return TurnCommands { first: Some(rewind), takes_changes: false, others: Vec::new() };
        }
        let beyond = self.beyond(now);
        let release = self.releases.plan(ledger, now, fleet, if self.is_full(ledger) { 0 } else { self.settings.fates_max });
        // The watermark covers the runs of timers, too. So it shows if a wrong clock has opened them (PROTOCOL H4).
        let first = self.decide(ledger, now, (has_changes || release.is_some()).then_some(beyond), fleet);
        let takes_changes = match &first {
            Some(decide) => decide.decision().is_some_and(|decide| decide.part.is_none()),
            None => ledger.has_begun() && ledger.half().is_none() && ledger.watermark() >= beyond,
        };
        let mut others = Vec::from_iter(release.into_iter().chain(timers::forget(ledger, now, self.settings.skew_ms_max)));
        self.plan_not_started(ledger, now, &mut others);
        self.plan_rulings(ledger, now, fleet, &mut others);
        self.plan_unassigned(ledger, now, fleet, &mut others);
        let is_new = self.leads_since.is_none_or(|since| now.since(since) < WORKERS_COME_MS);
        let leader = Leader { lookahead_ms: self.settings.lookahead_ms, is_new };
        let coming = Coming { staging: &self.staging, next_fires: &self.next_fires };
        others.extend(self.gate.plan(ledger, now, leader, fleet, coming, FATES_PER_ENTRY_MAX));
        TurnCommands { first, takes_changes, others }
    }

    /// When to plan again if nothing happens before.
    pub fn wake_at(&self, ledger: &Ledger) -> Option<UnixMs> {
        self.wake_times(ledger, UnixMs::MIN).min()
    }

    /// The same for each kind of work. Leaves out runs that have found no worker by `planned_at`.
    #[doc(hidden)]
    pub fn wake_times(&self, ledger: &Ledger, planned_at: UnixMs) -> impl Iterator<Item = UnixMs> {
        let ahead = self.settings.lookahead_ms;
        let fire = self.next_fires.earliest().filter(|_| !self.is_full(ledger)).map(|due| due - ahead);
        let ruling = self.rulings_at.first().map(|(at, _)| *at);
        let start = self.unassigned.range((planned_at + ahead + 1, RunId(uuid::Uuid::nil()))..).next().map(|(at, _)| *at - ahead);
        let rest = Some(&self.unassigned_rest).filter(|rest| rest.start < planned_at).map(|rest| rest.end);
        let release = self.releases.wake_at().filter(|_| !self.is_full(ledger));
        [fire, ruling, start, rest, self.gate.wake_at(), release, timers::forget_at(ledger, self.settings.skew_ms_max)]
            .into_iter()
            .flatten()
    }

    /// Whether `plan` may look at the workers.
    #[doc(hidden)]
    pub fn needs_fleet(&self, ledger: &Ledger, now: UnixMs, has_changes: bool) -> bool {
        let decides = self.has_due(ledger, now) || self.releases.has_due(now) || has_changes && ledger.watermark() < self.beyond(now);
        let rules = !self.rulings.is_empty() || self.rulings_at.first().is_some_and(|(at, _)| *at <= now);
        decides || rules || self.unassigned.first().is_some_and(|(at, _)| *at <= now + self.settings.lookahead_ms) || !self.gate.is_empty()
    }

    fn plan_not_started(&mut self, ledger: &Ledger, now: UnixMs, commands: &mut Vec<Command>) {
        let epoch_of = |id: &RunId| ledger.open_run(*id)?.assigned.as_ref().map(|assigned| assigned.epoch);
        self.not_started.retain(|id, epoch| epoch_of(id) == Some(*epoch));
        let runs: Vec<(RunId, Epoch)> = self.not_started.iter().take(FATES_PER_ENTRY_MAX).map(|(id, epoch)| (*id, *epoch)).collect();
        if !runs.is_empty() {
            commands.push(Command::Unstarted { at: now, runs });
        }
    }

    fn plan_rulings(&mut self, ledger: &Ledger, now: UnixMs, fleet: &mut Fleet, commands: &mut Vec<Command>) {
        while let Some((at, job)) = self.rulings_at.first().copied().filter(|(at, _)| *at <= now) {
            self.rulings_at.remove(&(at, job));
            self.rulings.insert(job);
        }
        let mut ruled = Vec::new();
        while let Some(job) = self.rulings.pop_first() {
            let later = ledger.waiting_of(job).filter(|fire| fire.kind == WaitingKind::Deferred && fire.scheduled_at > now);
            self.rulings_at.extend(later.map(|fire| (fire.scheduled_at, job)));
            ruled.extend(policy::resolve(ledger, job, fleet, now));
            if ruled.len() >= FATES_PER_ENTRY_MAX {
                break;
            }
        }
        if !ruled.is_empty() {
            commands.push(Command::Resolve { at: now, fires: ruled });
        }
    }

    /// Assigns runs to workers, and ends those that have waited too long. A run that no worker can take does not block the runs behind it.
    fn plan_unassigned(&mut self, ledger: &Ledger, now: UnixMs, fleet: &mut Fleet, commands: &mut Vec<Command>) {
        if self.unassigned_rest.contains(&now) {
            return;
        }
        let due = self.unassigned.iter().take_while(|(at, _)| *at <= now + self.settings.lookahead_ms);
        let mut by_job: BTreeMap<JobId, Vec<&OpenRun>> = BTreeMap::new();
        for run in due.filter_map(|(_, id)| ledger.open_run(*id)) {
            by_job.entry(run.job).or_default().push(run);
        }
        let (mut assign, mut given_up, mut looks) = (Vec::new(), Vec::new(), 0);
        let mut holders: BTreeMap<BTreeSet<SessionId>, Vec<JobId>> = BTreeMap::new();
        let may_come = (fleet.sessions.is_empty() || !fleet.unheard.is_empty())
            && self.leads_since.is_none_or(|since| now.since(since) < WORKERS_COME_MS);
        let mut by_job = Vec::from_iter(by_job);
        by_job.sort_by_key(|(job, _)| std::cmp::Reverse(ledger.policies().priority_of(*job)));
        for (job, runs) in by_job {
            let Some(job) = ledger.job(job) else { continue };
            let missed: BTreeSet<RunId> = too_late(ledger, &job, &runs, now).into_iter().map(|run| run.id).collect();
            looks += runs.len();
            // Behind the runs of other folders, a late run gets its turn at a full worker (PROTOCOL L3).
            let gets_turn = !self.waiting_folders.is_empty() && !self.waiting_folders.contains(top_of(&job.spec.name));
            for run in runs.iter().filter(|run| !ledger.gate().is_held_by_pause(run, now)) {
                let is_late = now.since(run.start_at) > secs_to_ms(job.spec.start_deadline_s) && may_be_late(ledger, run);
                if missed.contains(&run.id) && may_come {
                    continue;
                } else if missed.contains(&run.id) {
                    let full = holders.entry(fleet.full_workers(&job.spec).unwrap_or_default());
                    let holders = name_holders(ledger, job.id, full.or_insert_with_key(|full| holders_of_slots(ledger, full)));
                    let level = placement::level_for(ledger, job.id);
                    let (reason, cause) = fleet.why_nobody_from(level, &job.spec, now.since(run.start_at), holders.as_deref());
                    given_up.push((run.id, reason, cause));
                } else if let Some(session) = fleet.choose_for_run(ledger, &job, run, is_late && !gets_turn) {
                    assign.push(Assign { run: run.id, session, is_late });
                }
            }
            if assign.len() + given_up.len() >= FATES_PER_ENTRY_MAX {
                break;
            }
        }
        self.unassigned_rest = now..now + rest_ms(looks - assign.len() - given_up.len());
        if !given_up.is_empty() {
            commands.push(Command::GiveUp { at: now, runs: given_up });
        }
        if !assign.is_empty() {
            commands.push(Command::Assign { runs: assign });
        }
    }

    /// Asks back due runs that wait at full workers: those that would start too late, and those for which another worker has a free slot.
    pub fn ask_back_stuck(&mut self, ledger: &Ledger, now: UnixMs, fleet: &Fleet, has_started: impl Fn(RunId) -> bool) {
        self.releases.note_starts(&has_started);
        let mut stuck = self.stuck(now, has_started);
        self.moved.retain(|_, at| now.since(*at) < MOVE_AGAIN_MS);
        self.full_workers = stuck.iter().map(|(session, _)| *session).collect();
        let folders = stuck.iter().filter_map(|(_, run)| Some(top_of(ledger.open_run(*run)?.job(ledger)?.head().name)));
        self.waiting_folders = BTreeSet::from_iter(folders).into_iter().map(Into::into).collect();
        if stuck.is_empty() {
            return;
        }
        let mut room = fleet.room(|session| self.staging.due(session, now));
        room.retain(|session, free| *free > 0 && !self.full_workers.contains(session));
        let spared = self.spare_doubted(ledger, now);
        stuck.retain(|(session, _)| !spared.contains(session));
        let mut index = FleetIndex::default();
        for (_, id) in stuck {
            let Some(run) = ledger.open_run(id) else { continue };
            let Some((job, level)) = run.job(ledger).map(|job| (job.unpack(), job.level())) else { continue };
            let level = level.max(ledger.kind_of(run).level_of_worker());
            // A run that was assigned late is caught up on purpose, so it has no deadline.
            let has_deadline =
                if ledger.is_gated(run) { gate::has_deadline(ledger, run, &job.spec) } else { Attempt::of(run.trigger).is_punctual_fire() };
            let is_late = has_deadline && now.since(run.start_at) > secs_to_ms(job.spec.start_deadline_s);
            let is_movable = !self.moved.contains_key(&id) && ledger.gate().only_worker(run).is_none();
            if is_late || is_movable && index.take_room(fleet, &job.spec, level, &mut room) {
                self.moved.insert(id, now);
                self.staging.ask_back(id);
            }
        }
    }

    /// The workers that only seem full, and don't have their turn in this look.
    fn spare_doubted(&mut self, ledger: &Ledger, now: UnixMs) -> BTreeSet<SessionId> {
        let has_slots = |id: &SessionId| ledger.session(*id).is_some_and(|session| self.staging.due(*id, now) <= session.slots);
        let mut doubted: Vec<SessionId> = self.full_workers.iter().copied().filter(has_slots).collect();
        doubted.sort_by_key(|id| *id <= self.doubted_up_to);
        let spared = doubted.split_off(doubted.len().min(DOUBTED_WORKERS_MAX));
        self.doubted_up_to = doubted.pop().unwrap_or_default();
        spared.into_iter().collect()
    }

    #[doc(hidden)]
    pub fn stuck(&self, now: UnixMs, has_started: impl Fn(RunId) -> bool) -> Vec<(SessionId, RunId)> {
        self.staging.waiting_since(now - STUCK_MS).into_iter().filter(|(_, run)| !has_started(*run)).collect()
    }

    /// The time from one call of `ask_back_stuck` until another run can have waited long enough.
    #[doc(hidden)]
    pub fn stuck_in_ms(&self, ledger: &Ledger, now: UnixMs) -> i64 {
        // A run that waits already needs only a free slot, which can come at any time.
        let first = if self.full_workers.is_empty() { self.staging.first_start_after(now - STUCK_MS) } else { Some(now - STUCK_MS) };
        let first = first.filter(|_| ledger.sessions_len() > 1);
        first.map_or(STUCK_MS, |at| (at + STUCK_MS).since(now).clamp(STUCK_LOOK_MS.max(rest_ms(4 * ledger.open_runs_len())), STUCK_MS))
    }

    // ---- deciding

    /// Whether fires are due for a decision.
    pub fn has_due(&self, ledger: &Ledger, now: UnixMs) -> bool {
        let is_due = match ledger.unknown_until() {
            // The unknown time is decided when it ends, so that each job gets one row for it (PROTOCOL A6).
            Some(until) => until <= self.beyond(now),
            None => self.next_fires.earliest().is_some_and(|due| due <= now + self.settings.lookahead_ms),
        };
        ledger.has_begun() && !self.is_full(ledger) && (ledger.half().is_some() || is_due)
    }

    /// The instant that the watermark must have reached before a change is applied (PROTOCOL B3).
    pub fn beyond(&self, now: UnixMs) -> UnixMs {
        now + self.settings.lookahead_ms.max(self.settings.skew_ms_max)
    }

    /// The next decision, or the next part of a large one. `up_to` asks for a decision up to that instant even if nothing is due.
    fn decide(&mut self, ledger: &Ledger, now: UnixMs, up_to: Option<UnixMs>, fleet: &mut Fleet) -> Option<Command> {
        let is_wanted = up_to.is_some_and(|up_to| ledger.watermark() < up_to) && ledger.has_begun() && !self.is_full(ledger);
        if !self.has_due(ledger, now) && !is_wanted {
            return None;
        }
        let ahead = self.beyond(now) + DECIDE_SLACK_MS;
        let partial = ledger.half();
        let to = partial.map_or(ahead.max(ledger.watermark()), |partial| partial.to);
        let due = self.next_fires.due_by_id(to, partial.map_or(JobId(i64::MIN), |partial| partial.up_to));
        let mut decide = Decide { at: now, after: ledger.last_change(), to, ..Decide::default() };
        let (mut last, mut moves, mut skips) = (None, Vec::new(), Vec::new());
        let mut schedules = Vec::new();
        for id in due {
            if decide.fires.len() + decide.skips.len() + CAUSE_WEIGHT * (moves.len() + skips.len()) >= self.settings.fates_max {
                decide.part = last;
                break;
            }
            last = Some(id);
            let from = ledger.decided_up_to(id);
            let Some(job) = self.parsed.get(ledger, &self.next_fires, id).filter(|_| from < to) else { continue };
            let entries = self.next_fires.agenda(ledger, &job, &mut schedules).walk(from, to).inspect(|entry| match entry {
                Entry::Moved(moved) => moves.push(Move::clone(moved)),
                Entry::Skipped { fires, reason, cause } => {
                    let range = fires.range(from, to).map(|(from, to, count)| Skip { job: id, from, to, count, reason: *reason });
                    skips.extend(range.map(|skip| (skip, cause.clone())));
                }
                Entry::Due(_) | Entry::Landed(_) => {}
            });
            let fires = JobFires::chain(entries.filter_map(Entry::into_due));
            let span = Span { job: &job, fires: &fires, from, to };
            let fates = span.decide(ledger, fleet, now);
            decide.fires.extend(fates.fires);
            decide.skips.extend(fates.skips);
        }
        self.next_fires.keep(schedules);
        let is_plain = moves.is_empty() && skips.is_empty();
        Some(if is_plain { Command::Decide(decide) } else { Command::Calendar(CalendarCommand::Decide { decide, moves, skips }) })
    }

    /// Sets the watermark back if a wrong clock moved it too far ahead (PROTOCOL H4).
    fn rewind(&self, ledger: &Ledger, now: UnixMs) -> Option<Command> {
        let explained = self.beyond(now) + DECIDE_SLACK_MS + 2 * self.settings.skew_ms_max + FAR_AHEAD_MS;
        let decided_up_to = ledger.half().map_or(ledger.watermark(), |partial| partial.to.max(ledger.watermark()));
        let is_far = ledger.has_begun() && decided_up_to > explained && !mutation::is(Mutation::NoRewind);
        is_far.then(|| Command::Rewind { after: ledger.last_change(), to: self.beyond(now) })
    }
}

fn rest_ms(looks: usize) -> i64 {
    STUCK_MS.min((looks / LOOKS_PER_MS) as i64)
}

/// The jobs whose runs use the slots of these workers, those with most runs first.
fn holders_of_slots(ledger: &Ledger, full: &BTreeSet<SessionId>) -> Vec<JobId> {
    let mut counts: BTreeMap<JobId, usize> = BTreeMap::new();
    for run in ledger.open_runs().filter(|run| run.assigned.as_ref().is_some_and(|to| full.contains(&to.session))) {
        *counts.entry(run.job).or_default() += 1;
    }
    let mut jobs: Vec<(usize, JobId)> = counts.into_iter().map(|(job, count)| (count, job)).collect();
    jobs.sort_by_key(|(count, job)| (std::cmp::Reverse(*count), *job));
    jobs.into_iter().map(|(_, job)| job).collect()
}

/// Names the first of them, as far as the readers of a job may know them.
fn name_holders(ledger: &Ledger, reader: JobId, jobs: &[JobId]) -> Option<String> {
    let mut names = Vec::new();
    for job in jobs.iter().take(HOLDERS_NAMED).filter_map(|job| ledger.packed_job(*job)) {
        let name = ledger.name_for(reader, job.head().name);
        if !names.contains(&name) {
            names.push(name);
        }
    }
    match (names.is_empty(), jobs.len() - names.len()) {
        (true, _) => None,
        (false, 0) => Some(names.join(", ")),
        (false, others) => Some(format!("{} and {others} other jobs", names.join(", "))),
    }
}

/// Whether the wait of a run for a worker has a limit.
fn may_be_late(ledger: &Ledger, run: &OpenRun) -> bool {
    ledger.kind_of(run).limit_for_worker() != WaitLimit::None
}

/// Runs of one job that have waited too long for a worker, and must not start late.
fn too_late<'a>(ledger: &Ledger, job: &Job, runs: &[&'a OpenRun], now: UnixMs) -> Vec<&'a OpenRun> {
    let deadline = now - secs_to_ms(job.spec.start_deadline_s);
    let late: Vec<&OpenRun> =
        runs.iter().filter(|run| Attempt::of(run.trigger).is_punctual_fire() && run.start_at < deadline).copied().collect();
    let mut missed = policy::missed_for_want_of_a_worker(ledger, job, &late, now);
    missed.extend(runs.iter().filter(|run| {
        let patience_ms = match Attempt::of(run.trigger) {
            // `catch_up` has decided about these above.
            Attempt::PunctualFire => i64::MAX,
            Attempt::Manual => MANUAL_WAIT_MS,
            Attempt::LateFire | Attempt::NextStep | Attempt::Retry | Attempt::Other => {
                secs_to_ms(job.spec.catch_up_window_s.max(job.spec.start_deadline_s))
            }
        };
        now.since(run.start_at) > patience_ms && may_be_late(ledger, run)
    }));
    missed
}
