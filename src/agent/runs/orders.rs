//! Handles orders of the leader: stage, revoke, cancel.

use std::sync::Arc;

use chrono_flow_model::limits::{MAX_OUTPUT_BYTES_MAX, NAME_CHARS_MAX};
use chrono_flow_model::secrets::Handed;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::time::{DAY_MS, MILLISECOND_US};
use chrono_flow_model::{Epoch, JobSpec, Outcome, Reason, RunId, RunState};
use chrono_flow_rpc::services::wire::{Cancel, Order, Refusal, RevokeAck, RunRef, Stage, StageAck, StageResult};

use super::{Action, Drain, Ended, Ending, Grave, Held, Launch, Now, Phase, Record, Runs, Waiting, accepted};

/// Maximum length of a job name: four bytes for each character.
const JOB_NAME_BYTES_MAX: usize = 4 * NAME_CHARS_MAX;
/// Later instants are cut to 1,000 years, so that calculations can't overflow.
const ORDER_MS_MAX: i64 = 1_000 * 366 * DAY_MS;

impl Runs {
    /// Checks whether an order is valid (PROTOCOL C2, C8). Connections are numbered in the order in which they were made. When a leader has
    /// used a newer one, orders from an older one are outdated.
    pub fn check<T>(&mut self, order: &Order<T>, connection: u64) -> Result<(), Refusal> {
        match self.cluster {
            Some(ours) if ours != order.cluster => return Err(Refusal::OtherCluster { ours, theirs: order.cluster }),
            _ => {}
        }
        if order.ledger != self.ledger && !mutation::is(Mutation::LedgerNotChecked) {
            return Err(match order.ledger < self.ledger {
                true => Refusal::OtherLedger { ours: self.ledger, theirs: order.ledger },
                // The worker learns about a newer ledger from the reply to a heartbeat.
                false => Refusal::Busy { what: "this worker has not joined that ledger yet".into() },
            });
        }
        if order.term < self.term && !mutation::is(Mutation::TermNotChecked) {
            return Err(Refusal::OldTerm { seen: self.term, given: order.term });
        }
        if self.session.is_none() && self.previous.is_none_or(|previous| previous < order.session) {
            // The leader has opened the session, but its reply has not arrived here yet.
            return Err(Refusal::Busy { what: "the session is not open here yet".into() });
        }
        if self.session != Some(order.session) && !mutation::is(Mutation::SessionNotChecked) {
            return Err(Refusal::OtherSession { ours: self.session, given: order.session });
        }
        if order.term > self.term {
            // Anybody who can reach this worker can name a term. A grant is reliable, because it comes from a controller that this worker
            // has called.
            self.actions.push(Action::AskForGrant);
            return Err(Refusal::Busy { what: format!("no controller has confirmed term {} yet", order.term) });
        }
        if connection < self.connection && !mutation::is(Mutation::ObeysOldConnection) {
            return Err(Refusal::Failed("this connection has been replaced by a newer one".into()));
        }
        self.connection = connection;
        Ok(())
    }

    /// Accepts runs, to start them at their instants.
    pub fn stage(&mut self, now: Now, stages: Vec<Stage>) -> Vec<StageAck> {
        stages
            .into_iter()
            .map(|stage| {
                let (run, epoch) = (stage.run, stage.epoch);
                StageAck { run, epoch, result: self.stage_one(now, stage) }
            })
            .collect()
    }

    fn stage_one(&mut self, now: Now, stage: Stage) -> StageResult {
        match self.known(stage.run, stage.epoch) {
            Some(answer) => return answer,
            None if self.drain != Drain::No => return StageResult::Declined("the worker is draining".into()),
            None => {}
        }
        if let Some(trouble) = self.trouble() {
            return StageResult::Declined(trouble.to_string());
        }
        // No job has a longer name, and it would not fit into the journal.
        if stage.origin.job_name.len() > JOB_NAME_BYTES_MAX {
            return StageResult::Declined(format!("the name of the job is longer than {JOB_NAME_BYTES_MAX} bytes"));
        }
        let (spec, secrets) = match stage.spec.read().and_then(|spec| Ok((spec, Handed::read(&stage.spec)?))) {
            Ok(read) => read,
            Err(error) => {
                return StageResult::Declined(format!("this worker can't read the job: {error}. If its version is too old, upgrade it"));
            }
        };
        self.drop_waiting(stage.run);
        self.tombstones.remove(stage.run);
        let start_at_us = start_at_us(now, &stage);
        let ends_with_lease = stage.origin.dies_with_lease && !mutation::is(Mutation::RunsOutliveLease);
        let spec = JobSpec { max_output_bytes: spec.max_output_bytes.min(MAX_OUTPUT_BYTES_MAX), ..spec };
        let launch = Arc::new(Launch { run: stage.run, origin: Arc::new(stage.origin), spec: Arc::new(spec), ends_with_lease, secrets });
        let in_ms = (start_at_us - now.boot_us).div_euclid(MILLISECOND_US);
        log::debug!("staged run {} of job {}, starts in {in_ms} ms", launch.run, launch.origin.job_name);
        self.journal(accepted(stage.epoch, &launch));
        self.actions.extend(launch.has_container().then(|| Action::Prepare { launch: launch.clone(), epoch: stage.epoch }));
        self.next_arrival += 1;
        let waiting = Waiting { launch, start_at_us, arrival: self.next_arrival };
        self.enqueue(stage.epoch, waiting);
        StageResult::Accepted
    }

    /// The reply for a run that this worker already has or had. None if the run is new.
    fn known(&self, run: RunId, epoch: Epoch) -> Option<StageResult> {
        if let Some(held) = self.held.get(&run) {
            return match held.phase {
                _ if epoch == held.epoch => Some(StageResult::Accepted),
                _ if epoch < held.epoch => Some(StageResult::Revoked),
                Phase::Waiting(_) => None,
                Phase::Live(_) | Phase::Ended { .. } => Some(StageResult::Declined(format!("it started under epoch {}", held.epoch))),
            };
        }
        match self.tombstones.get(run)? {
            (known, Grave::Revoked) if epoch <= known => Some(StageResult::Revoked),
            (_, Grave::Revoked) => None,
            (known, Grave::Finished) if epoch == known => Some(StageResult::Accepted),
            (known, Grave::Finished) if epoch < known => Some(StageResult::Revoked),
            (known, Grave::Finished) => Some(StageResult::Declined(format!("it ended under epoch {known}"))),
        }
    }

    pub(super) fn enqueue(&mut self, epoch: Epoch, waiting: Waiting) {
        let run = waiting.launch.run;
        self.queue.insert(waiting.place());
        self.held.insert(run, Held { epoch, phase: Phase::Waiting(waiting) });
    }

    /// Removes a waiting run that will not start. None if the run is not waiting.
    pub(super) fn drop_waiting(&mut self, run: RunId) -> Option<(Epoch, Waiting)> {
        let (epoch, waiting) = self.take_waiting(run)?;
        self.actions.extend(waiting.launch.has_container().then_some(Action::Unprepare { run }));
        Some((epoch, waiting))
    }

    pub(super) fn take_waiting(&mut self, run: RunId) -> Option<(Epoch, Waiting)> {
        if !matches!(self.held.get(&run)?.phase, Phase::Waiting(_)) {
            return None;
        }
        let held = self.held.remove(&run)?;
        let Phase::Waiting(waiting) = held.phase else { return None };
        self.queue.remove(&waiting.place());
        Some((held.epoch, waiting))
    }

    /// Takes back runs that have not started. Send the replies only after the journal records are written.
    pub fn revoke(&mut self, now: Now, runs: &[RunRef]) -> Vec<RevokeAck> {
        runs.iter().map(|of| RevokeAck { run: of.run, epoch: of.epoch, not_started: self.revoke_one(now, *of) }).collect()
    }

    fn revoke_one(&mut self, now: Now, RunRef { run, epoch }: RunRef) -> bool {
        match self.held.get(&run) {
            // This epoch ended before the current one began.
            Some(held) if epoch < held.epoch => return true,
            Some(Held { phase: Phase::Live(_) | Phase::Ended { .. }, .. }) => return false,
            Some(_) => {
                self.drop_waiting(run);
            }
            None => match self.tombstones.get(run) {
                Some((_, Grave::Finished)) => return false,
                Some((known, Grave::Revoked)) if epoch <= known => return true,
                Some((_, Grave::Revoked)) | None => {}
            },
        }
        self.bury(now, run, epoch);
        true
    }

    /// Adds a tombstone: the run has not started under this epoch, and never will.
    pub(super) fn bury(&mut self, now: Now, run: RunId, epoch: Epoch) {
        if mutation::is(Mutation::NoTombstone) {
            return;
        }
        self.tombstones.insert(now.boot_us, run, epoch, Grave::Revoked);
        self.journal(Record::Revoked { run, epoch });
    }

    /// Cancels runs. A run that has not started ends as cancelled. A running one is stopped.
    pub fn cancel(&mut self, now: Now, cancels: &[Cancel]) {
        for cancel in cancels {
            match self.held.get(&cancel.run) {
                Some(held) if cancel.epoch < held.epoch => {}
                Some(Held { phase: Phase::Waiting(_), .. }) => self.end_waiting(now, cancel.run, RunState::Cancelled, cancel.reason),
                Some(Held { phase: Phase::Live(_), .. }) => self.stop(cancel.run, Ending::Cancelled(cancel.reason), u64::MAX),
                Some(_) => {}
                None => {
                    if self.tombstones.get(cancel.run).is_none_or(|(known, _)| known < cancel.epoch) {
                        self.bury(now, cancel.run, cancel.epoch);
                    }
                }
            }
        }
    }

    /// Ends a waiting run without starting it.
    pub(super) fn end_waiting(&mut self, now: Now, run: RunId, state: RunState, reason: Reason) {
        if let Some((epoch, waiting)) = self.drop_waiting(run) {
            let outcome = Outcome::unstarted(state, Some(reason), now.wall());
            self.enter_ended(Arc::new(Ended::unstarted(epoch, &waiting.launch, outcome, self.is_awaited(&waiting.launch))));
        }
    }

    /// Writes the end of a run to the journal and reports it. The run stays in the table until the database has it.
    pub(super) fn enter_ended(&mut self, ended: Arc<Ended>) {
        self.actions.extend(ended.records().map(Action::Journal));
        self.hold_ended(ended.clone(), None);
        self.actions.push(Action::ReportEnded(ended));
    }

    pub(super) fn hold_ended(&mut self, ended: Arc<Ended>, closed_at: Option<u64>) {
        self.unreported += u32::from(closed_at.is_none());
        self.closed.extend(closed_at.map(|index| (index, ended.run)));
        self.held.insert(ended.run, Held { epoch: ended.epoch, phase: Phase::Ended { ended, closed_at } });
    }

    /// Stops a run, unless it is already being stopped. Its grace is at most `grace_max_ms`. If its main process has ended, the
    /// result of that process counts, and only the remaining processes are stopped.
    pub(super) fn stop(&mut self, run: RunId, why: Ending, grace_max_ms: u64) {
        let Some(Held { phase: Phase::Live(live), .. }) = self.held.get_mut(&run) else { return };
        if live.ending.is_some() {
            return;
        }
        if live.exit.is_none() {
            live.ending = Some(why);
        } else if live.group_gone || !live.remains.is_first_stop() {
            return;
        }
        if live.process.is_some() || live.hang.is_some() || live.waited.launch.has_container() {
            let grace_ms = live.waited.launch.spec.kill_grace_ms().min(grace_max_ms);
            let token = live.token;
            self.actions.push(Action::Stop { token, grace_ms, why });
        }
    }
}

/// The longest transit time of an order. Longer than the sender's timeout, because the order can still arrive after that.
const ORDER_DELAY_US_MAX: i64 = 5_000_000;

/// Converts the start time of a stage to BOOTTIME, once (PROTOCOL C6). It uses the wall clock of this machine, but only within
/// `max_skew_ms` of the duration in the order. So two good clocks start the run at the exact microsecond, and a bad clock moves it only a
/// little. If the difference is larger than the transit time explains, only the duration counts.
fn start_at_us(now: Now, stage: &Stage) -> i64 {
    let by_wall = now.boot_us + to_us(stage.start_at.since(now.wall())) - now.wall_us.rem_euclid(MILLISECOND_US);
    let by_duration = now.boot_us + to_us(stage.in_ms);
    let skew_us = to_us(stage.max_skew_ms.max(0));
    if mutation::is(Mutation::StartsByWall) {
        return by_wall;
    }
    let (earliest, latest) = (by_duration - skew_us, by_duration + skew_us);
    let is_believed = by_wall >= earliest - ORDER_DELAY_US_MAX && by_wall <= latest;
    if is_believed { by_wall.max(earliest) } else { by_duration }
}

/// Limits the value, because the sender can send anything.
fn to_us(ms: i64) -> i64 {
    ms.clamp(-ORDER_MS_MAX, ORDER_MS_MAX) * MILLISECOND_US
}
