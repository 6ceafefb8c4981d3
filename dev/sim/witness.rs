//! The witness: a ledger that applies each entry once and in order, with the rules for it, and the rules for every start on any worker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono_flow_ledger::{Command, Effect, Ledger, OpenRun, Reply, TimerCommand, TimerResult, Write, decode_entry};
use chrono_flow_model::settings::ABSENCE;
use chrono_flow_model::worker::Absence;
use chrono_flow_model::{Epoch, JobId, NodeId, Overlap, Reason, Run, RunId, RunState, SessionId, TimerEdit, Trigger, UnixMs, WorkerId};
use uuid::Uuid;

use crate::calendars;
use crate::clocks::DAY;
use crate::controller::Seen;
use crate::flows::Oracle;
use crate::guardian::Started;
use crate::history::History;

/// How many earlier states are kept for comparisons.
const PAST_KEPT: usize = 2_000;
/// With flows or calendars, the ledger is compared with its snapshot after this many entries.
const SNAPSHOT_EVERY: u64 = 200;
/// How early before its instant a run may start, by the true time: three clocks can each differ by the clock limit.
const EARLY_MS_MAX: i64 = 1_600;
/// A watermark that is further ahead comes from a wrong clock. Look-ahead and all margins together are less.
const WATERMARK_AHEAD_MS_MAX: i64 = 30_000;

#[derive(Default)]
pub struct Witness {
    pub ledger: Ledger,
    entries: BTreeMap<u64, (u64, u32)>,
    past: BTreeMap<u64, Ledger>,
    pub history: History,
    /// The last chunk of the import is applied.
    is_imported: bool,
    /// The result of each request.
    requests: BTreeMap<Uuid, Reply>,
    /// The epoch under which each run has started.
    started: BTreeMap<RunId, Epoch>,
    /// The run that has started for each fire. Another ledger has another run.
    fires: BTreeMap<(JobId, UnixMs), RunId>,
    /// Runs that surely never start under these epochs.
    refused: BTreeSet<(RunId, Epoch)>,
    /// The limit of PROTOCOL B10, if it is low.
    pub unrecorded_max: Option<u64>,
    /// Most clocks were wrong together, so no comparison could notice it.
    pub were_clocks_wrong: bool,
    pub starts: u64,
    /// Sessions that were closed by their workers.
    closed: BTreeSet<SessionId>,
    /// The open alarms for workers that have vanished, each with its lost session.
    missed: BTreeMap<Box<str>, SessionId>,
    /// New sessions that are not checked yet.
    pub opened: Vec<(WorkerId, Uuid)>,
    /// The data directories that have had a session in this ledger.
    pub joined: BTreeSet<Uuid>,
    /// The last start of each job, by the boot time.
    pub last_starts: BTreeMap<JobId, u64>,
    /// Runs of earlier ledgers.
    pub earlier: BTreeSet<RunId>,
    /// The runs of timers that only a lost ledger knew. An application that sets such a timer again gets it again.
    lost_timers: Vec<Run>,
    /// The last instant that the lost ledger can have decided.
    lost_after: Option<UnixMs>,
    /// Only in histories with flows.
    pub oracle: Option<Oracle>,
    /// Only in histories with calendars.
    pub calendars: Option<calendars::Oracle>,
}

impl Witness {
    pub fn new(unrecorded_max: Option<u64>, has_flows: bool, has_calendars: bool) -> Witness {
        Witness {
            unrecorded_max,
            oracle: has_flows.then(Oracle::default),
            calendars: has_calendars.then(Default::default),
            ..Witness::default()
        }
    }

    /// The ledger is lost, and a new one begins. Earlier starts still count.
    pub fn found_anew(&mut self, recorded: &BTreeSet<RunId>) {
        let mut old = std::mem::take(self);
        let unrecorded = old.history.rows.values().map(|(_, row)| row).filter(|row| !recorded.contains(&row.id));
        old.lost_timers.extend(unrecorded.filter(|row| row.trigger.is_timer()).cloned());
        let rows = old.history.rows.into_keys();
        *self = Witness {
            started: old.started,
            lost_timers: old.lost_timers,
            fires: old.fires,
            refused: old.refused,
            unrecorded_max: old.unrecorded_max,
            were_clocks_wrong: old.were_clocks_wrong,
            starts: old.starts,
            oracle: old.oracle.map(Oracle::found_anew),
            calendars: old.calendars.map(calendars::Oracle::found_anew),
            last_starts: old.last_starts,
            lost_after: old.ledger.has_begun().then(|| old.ledger.half().map_or(old.ledger.watermark(), |half| half.to)),
            earlier: old.earlier.into_iter().chain(rows).chain(old.ledger.open_runs().map(|run| run.id)).collect(),
            ..Witness::default()
        };
    }

    /// A node has applied an entry.
    pub fn seen(&mut self, node: NodeId, seen: &Seen) {
        let Seen::Applied { index, term, entry } = seen else { return };
        let checksum = crc32fast::hash(entry);
        if let Some(known) = self.entries.get(index) {
            check_eq!(SameLog, *known, (*term, checksum), "node {node} applies another entry {index} than the others");
            return;
        }
        let last = self.entries.last_key_value().map_or(0, |(index, _)| *index);
        check!(SameLog, *index > last, "node {node} applies entry {index}, which nobody else has seen before {last}");
        self.entries.insert(*index, (*term, checksum));
        self.apply(*index, entry);
    }

    fn forget_timers_set_again(&mut self, command: &Command, reply: &Reply) {
        let (Command::Timer(TimerCommand::Change(change)), Reply::Timers(results)) = (command, reply) else { return };
        for (edit, result) in change.edits.iter().zip(results) {
            let (TimerEdit::Set { at, .. }, TimerResult::Created) = (edit, result) else { continue };
            for run in self.lost_timers.extract_if(.., |run| (run.job_id, run.scheduled_at) == (change.job, *at)) {
                self.started.remove(&run.id);
            }
        }
    }

    fn apply(&mut self, index: u64, entry: &[u8]) {
        let commands = decode_entry(entry).expect("an entry that a node has applied");
        let before = self.ledger.clone();
        let mut effects = Vec::new();
        let replies = self.ledger.apply(index, commands.clone(), &mut effects);
        for (command, reply) in commands.iter().zip(&replies) {
            if std::env::var_os("CHRONO_FLOW_TRACE").is_some() {
                println!("entry {index}: {command:?} -> {reply:?}");
            }
            self.history.seen(command, reply);
            self.forget_timers_set_again(command, reply);
            self.calendars.as_mut().and_then(|oracle| oracle.command(command, reply, &before, &self.ledger));
            if let (Command::OpenSession { worker, data_dir, .. }, Reply::Session(_)) = (command, reply) {
                self.opened.push((worker.clone(), *data_dir));
                self.joined.insert(*data_dir);
            }
            if let (Command::EndSession { session, unstarted_after: UnixMs::MIN, .. }, Reply::Done) = (command, reply) {
                self.closed.insert(*session);
            }
            if let (Command::Write(write), Reply::Written(written)) = (command, reply) {
                self.check_taken_back(&before, write, written.job);
                let is_past = write.change.may_fire() && written.is_changed && written.effective_from < write.at;
                // The reply to a repeated request describes the earlier result.
                check!(
                    NoFireInThePast,
                    !is_past || self.requests.contains_key(&write.request.id),
                    "a change fires into the past: {written:?}, at {:?}",
                    write.at
                );
            }
            self.check_repeated(command, reply);
            self.check_is_due(&before, command, reply);
            let is_decision = command.decision().is_some_and(|decide| *reply == Reply::Done && !decide.fires.is_empty());
            let is_full = self.unrecorded_max.is_some_and(|max| before.unrecorded_len() >= max);
            check!(LimitStopsDeciding, !is_decision || !is_full, "decided with {} runs to be recorded", before.unrecorded_len());
        }
        if let Some(forgiven) = self.ledger.forgiven().filter(|forgiven| forgiven.index == index) {
            self.forgiven(forgiven.from);
        }
        if effects.contains(&Effect::Unrecorded) {
            for (_, row) in self.ledger.unrecorded().rev().take_while(|(of, _)| *of == index) {
                self.history.row(index, row);
            }
        }
        let has_inherited =
            before.health().is_replacing_ledger() && !self.ledger.health().is_replacing_ledger() && self.ledger.restored().is_none();
        if let Some(lost_after) = self.lost_after.filter(|_| has_inherited && !self.were_clocks_wrong) {
            self.history.check_gaps(&self.ledger, lost_after);
        }
        if let Some(oracle) = &mut self.oracle {
            oracle.entry(&before, &self.ledger, &commands, &replies, &effects);
            if index.is_multiple_of(SNAPSHOT_EVERY) {
                oracle.check_ledger(&self.ledger, &self.earlier);
            }
        }
        self.calendars.iter_mut().for_each(|oracle| oracle.entry(&before, &self.ledger, &effects, &self.earlier));
        if index.is_multiple_of(SNAPSHOT_EVERY) && (self.oracle.is_some() || self.calendars.is_some()) {
            let decoded = Ledger::decode(&self.ledger.encode()).expect("a snapshot reads back");
            check!(SameLedger, decoded == self.ledger, "the snapshot at index {index} differs: {}", difference(&self.ledger, &decoded));
        }
        self.check_missed();
        self.check_moved(&before, &effects);
        self.check_ledger(&effects);
        self.past.insert(index, self.ledger.clone());
        while self.past.len() > PAST_KEPT {
            self.past.pop_first();
        }
    }

    /// The instants after `from` may get a second fate, and nothing that was decided for them waits any longer (PROTOCOL H5).
    fn forgiven(&mut self, from: UnixMs) {
        let ledger = &self.ledger;
        check!(ForgivingTakesBack, ledger.waiting().all(|fire| fire.scheduled_at <= from), "a fire still waits for the wrong clock");
        let is_left =
            |run: &&Arc<OpenRun>| run.scheduled_at.min(run.start_at) > from && run.recalled.is_none() && !ledger.is_spread(run.id);
        check_eq!(ForgivingTakesBack, ledger.open_runs().find(is_left), None, "a run still waits for the wrong clock");
        let open = ledger.open_runs().map(|run| run.to_run(ledger));
        self.history.forgiven(from, open.chain(ledger.unrecorded().map(|(_, run)| Run::clone(run))));
        ledger.jobs_after(JobId(0)).for_each(|job| self.history.created(job.head().id, job.head().created_at));
        self.fires.retain(|(_, at), _| *at <= from);
        self.calendars.iter_mut().for_each(|oracle| oracle.forgiven(from));
    }

    /// Decisions wait for the import (PROTOCOL A5), and changes wait until the watermark of a wrong clock is set back (H4).
    fn check_is_due(&mut self, before: &Ledger, command: &Command, reply: &Reply) {
        match (command, reply) {
            (Command::Import(import), Reply::Done) => self.is_imported |= import.begin.is_some(),
            (_, Reply::Done) if command.decision().is_some() => {
                check!(NoDecisionDuringImport, self.is_imported, "decided before all jobs are imported")
            }
            (Command::Write(write), Reply::Written(_)) if write.change.may_fire() => {
                let ahead_ms = before.watermark().since(write.at);
                check!(WatermarkSetBack, ahead_ms <= WATERMARK_AHEAD_MS_MAX, "a change is accepted with the watermark {ahead_ms} ms ahead");
            }
            _ => {}
        }
    }

    /// A repeated request has no new effect, and gets the same reply (PROTOCOL A3).
    fn check_repeated(&mut self, command: &Command, reply: &Reply) {
        let (request, done) = match (command, reply) {
            (Command::Trigger { request, .. }, Reply::Triggered { run, .. }) => (request, Reply::Triggered { run: *run, is_new: false }),
            (Command::Write(Write { request, .. }), reply) => (request, reply.clone()),
            _ => return,
        };
        match self.requests.get(&request.id) {
            Some(before) => {
                check_eq!(RequestAppliedOnce, done, *before, "request {} was done, and comes to something else now", request.id)
            }
            None if matches!(done, Reply::Written(_) | Reply::Triggered { .. }) => drop(self.requests.insert(request.id, done)),
            None => {}
        }
    }

    /// A pause or a deletion takes back all possible runs (PROTOCOL B5).
    fn check_taken_back(&self, before: &Ledger, write: &Write, job: JobId) {
        let is_deleted = !self.ledger.has_job(job);
        if write.change.may_fire() || self.ledger.packed_job(job).is_some_and(|job| job.head().is_enabled) {
            return;
        }
        let mut waiting = self.ledger.waiting_of(job).filter(|fire| is_deleted || fire.trigger != Trigger::Manual);
        check!(PauseTakesBack, waiting.next().is_none(), "a fire of job {job} waits, and the job is paused or deleted");
        let mut left = self.ledger.open_runs_of(job).filter(|run| (is_deleted || !run.is_by_hand) && run.recalled.is_none());
        // A worker may bring the run of a lost ledger later in the same entry.
        let is_brought = |run: &OpenRun| self.earlier.contains(&run.id) && !before.has_run(run.id);
        // The runs of a timer wait for the end of a pause (PROTOCOL M4).
        let is_held = |run: &OpenRun| !is_deleted && run.assigned.is_none() && self.ledger.key_of(run.id).is_some();
        check_eq!(
            PauseTakesBack,
            left.find(|run| !self.ledger.is_spread(run.id) && !is_brought(run) && !is_held(run)),
            None,
            "a run of a paused or deleted job is left alone"
        );
    }

    /// The alarm for a vanished worker lasts until that returns, or is forgotten.
    fn check_missed(&mut self) {
        let ledger = &self.ledger;
        let open = BTreeSet::from_iter(ledger.cluster_troubles().filter(|alarm| alarm.kind() == "worker_away").map(|it| it.subject()));
        self.missed.retain(|_, session| ledger.any_session(*session).is_some());
        for worker in self.missed.keys() {
            check!(AlarmEndsWithCause, open.contains(&**worker), "the alarm for worker {worker} has ended, and it is still away");
        }
        for worker in open {
            if let Some(Absence::Vanished(session)) = ledger.value(ABSENCE, worker) {
                self.missed.entry(worker.into()).or_insert(session);
            }
        }
    }

    fn check_ledger(&self, effects: &[Effect]) {
        // Such a fact would stay for ever, so a look now and then finds it.
        if self.ledger.applied().is_multiple_of(16) {
            assert_eq!(chrono_flow_ledger::facts_of_unknown_runs(&self.ledger), [], "the ledger has not forgotten these runs");
        }
        let runs: BTreeSet<RunId> =
            effects.iter().filter_map(|effect| if let Effect::Run(run) = effect { Some(*run) } else { None }).collect();
        for run in runs.iter().filter_map(|run| self.ledger.open_run(*run)) {
            let is_known = run.assigned.as_ref().is_none_or(|assigned| self.ledger.any_session(assigned.session).is_some());
            check!(SessionKept, is_known, "a session was forgotten while run {} refers to it", run.id);
            // Runs of an earlier ledger are taken over unchanged. The oracle checks members of groups.
            let is_apart = |run| self.earlier.contains(&run) || self.ledger.is_released(run) || self.ledger.is_spread(run);
            let open: Vec<_> = self.ledger.open_runs_of(run.job).filter(|run| !is_apart(run.id) && !self.ledger.stands_by(run)).collect();
            let overlap = run.job(&self.ledger).map_or(Overlap::Allow, |job| job.head().overlap);
            check!(OneOpenRun, open.len() <= 1 || overlap == Overlap::Allow, "open at once: {open:#?}");
        }
    }

    /// A run moves or is skipped only if its last worker has not started it and never will (PROTOCOL D1).
    fn check_moved(&mut self, before: &Ledger, effects: &[Effect]) {
        for effect in effects {
            let Effect::Run(id) = effect else { continue };
            self.check_retry(before, *id);
            let Some(had) = before.open_run(*id).and_then(|run| run.assigned.as_ref()) else { continue };
            let is_proved = match self.ledger.open_run(*id) {
                Some(run) => run.assigned.as_ref().is_none_or(|assigned| assigned.epoch != had.epoch),
                None => {
                    let row = self.ledger.run(*id);
                    if row.as_ref().is_some_and(is_given_up) {
                        // If a session is open or its worker has closed it, none of its runs is lost.
                        let is_over = before.any_session(had.session).is_none_or(|session| session.ended_at.is_some());
                        check!(
                            LostOnlyWithSession,
                            is_over && !self.closed.contains(&had.session),
                            "run {id} is given up, and its session is not lost"
                        );
                    }
                    row.is_some_and(|row| row.state == RunState::Skipped)
                }
            };
            if is_proved {
                self.not_started(*id, had.epoch);
            }
        }
    }

    /// A paused job gets no further attempts, except of manual runs and timers.
    fn check_retry(&mut self, before: &Ledger, id: RunId) {
        let Some(run) = self.ledger.open_run(id).filter(|run| run.trigger == Trigger::Retry && before.run(id).is_none()) else { return };
        if run.retry_of.is_some_and(|first| self.earlier.contains(&first)) {
            self.earlier.insert(id);
        }
        let is_on = self.ledger.packed_job(run.job).is_some_and(|job| job.head().is_enabled);
        check!(
            NoRetryWhilePaused,
            is_on || run.is_by_hand || self.ledger.key_of(id).is_some() || self.earlier.contains(&id),
            "job {} is paused, and gets a retry: {run:?}",
            run.job
        );
    }

    /// The ledger of a node equals that of the witness at this index.
    pub fn compare(&self, node: NodeId, ledger: &Ledger) {
        if let Some(past) = self.past.get(&ledger.applied()) {
            check!(
                SameLedger,
                past == ledger,
                "the ledger of node {node} differs at index {}: {}",
                ledger.applied(),
                difference(past, ledger)
            );
        }
    }

    /// The worker or the ledger says that a run has not started under this epoch, and never will.
    pub fn not_started(&mut self, run: RunId, epoch: Epoch) {
        check!(
            ProofIsTrue,
            self.started.get(&run) != Some(&epoch),
            "run {run} has started under epoch {epoch}, and it is said that it has not"
        );
        self.refused.insert((run, epoch));
    }

    /// Whether a user has said that the worker of this run is gone for good. That may be wrong.
    pub fn is_forgotten(&self, run: RunId) -> bool {
        self.history.rows.get(&run).and_then(|(_, row)| row.error.as_deref()).is_some_and(|error| error.contains("gone for good"))
    }

    /// A process has started. `alive` has the other running runs.
    pub fn started(&mut self, now_ms: u64, start: &Started, alive: &[(RunId, JobId, bool)]) {
        let (run, origin, epoch) = (start.launch.run, &start.launch.origin, start.epoch);
        let job = origin.job;
        self.starts += 1;
        self.oracle.iter_mut().for_each(|oracle| oracle.started(start));
        self.calendars.iter_mut().filter(|_| !self.earlier.contains(&run)).for_each(|oracle| oracle.started(&start.launch, &self.ledger));
        self.last_starts.insert(job, now_ms);
        let before = self.started.insert(run, epoch);
        check!(RunStartsOnce, before.is_none(), "run {run} of job {job} starts under epochs {before:?} and {epoch}");
        check!(
            ProofIsTrue,
            !self.refused.contains(&(run, epoch)),
            "run {run} of job {job} starts after it was proved that it does not (epoch {epoch})"
        );
        if matches!(origin.trigger, Trigger::Schedule | Trigger::CatchUp) && !self.history.is_forgiven(run) {
            let before = self.fires.insert((job, origin.scheduled_at), run);
            check!(
                FireStartsOnce,
                before.is_none(),
                "job {job} starts {before:?} and {run} for one fire, {}",
                origin.scheduled_at.since(DAY)
            );
        }
        // The instant of a manual run is the time of its request.
        let early_ms = origin.scheduled_at.since(DAY + now_ms as i64);
        let is_early = early_ms > EARLY_MS_MAX && (!origin.is_by_hand || origin.trigger.is_timer()) && !self.were_clocks_wrong;
        check!(NoEarlyStart, !is_early, "run {run} of job {job} starts {early_ms} ms before its instant");
        let Some(open) = self.ledger.open_run(run) else { return };
        let overlap = open.job(&self.ledger).map_or(Overlap::Allow, |job| job.head().overlap);
        for (other, of, is_excused) in alive.iter().filter(|(other, _, _)| *other != run) {
            check!(
                OneAttemptAlive,
                open.retry_of != Some(*other) || open.trigger != Trigger::Retry || *is_excused || self.is_forgotten(*other),
                "run {run} starts while {other}, which it repeats, is alive"
            );
            // A run that was given up as lost may still be alive. It does not block the next run of its job.
            let is_beside = *of == job && overlap != Overlap::Allow && self.ledger.open_run(*other).is_some();
            let is_earlier = self.earlier.contains(other) || self.earlier.contains(&run);
            let are_parts = || self.ledger.is_part(run) && self.ledger.is_part(*other);
            check!(OneRunAlive, !is_beside || is_earlier || are_parts(), "runs {run} and {other} of job {job} at once");
        }
    }
}

/// Whether the leader has given up the run. A returning worker also reports runs as lost that ended with its lease.
fn is_given_up(row: &Run) -> bool {
    row.reason == Some(Reason::WorkerLost) && row.error.as_deref().is_some_and(|error| error.starts_with("its worker has"))
}

fn difference(one: &Ledger, other: &Ledger) -> String {
    let (one, other) = (format!("{one:#?}"), format!("{other:#?}"));
    let lines = one.lines().zip(other.lines()).filter(|(one, other)| one != other).take(5);
    lines.map(|(one, other)| format!("`{}` and `{}`", one.trim(), other.trim())).collect::<Vec<_>>().join(", ")
}
