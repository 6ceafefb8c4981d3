//! Handles events and deadlines of runs: they become due, start, and end.

use std::sync::Arc;

use chrono_flow_model::secrets::SecretSource;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Outcome, Reason, RunId, RunState, UnixMs, Usage, Values};

use super::requests::{error_of_death, shares_process};
use super::slots::SLOT_US;
use super::{
    Action, Captured, Deadline, Drain, Ended, Ending, Exit, Grave, Hang, Held, LINGER_US, Live, Now, Phase, Process, Record, Remains, Runs,
    Slot, SpawnFailure, Token,
};

impl Runs {
    /// Handles all deadlines: leases, drains, waits and timeouts. Then starts the runs that may start.
    pub fn tick(&mut self, now: Now) {
        if self.session.is_some() && now.boot_us >= self.lease_end_us {
            self.lapse(now);
            self.actions.push(Action::SessionOver);
        }
        match self.drain {
            Drain::Until { stop_at_us, grace_max_ms } if now.boot_us >= stop_at_us => self.stop_all(grace_max_ms),
            _ => {}
        }
        while let Some(deadline) = self.deadlines.first().copied().filter(|(at, _, _)| now.boot_us >= *at) {
            self.deadlines.remove(&deadline);
            self.deadline_due(now, deadline.1, deadline.2);
        }
        self.start_due(now);
        if self.session.is_some() {
            self.tombstones.prune(now.boot_us);
        }
    }

    pub(super) fn may_start(&self) -> bool {
        self.session.is_some() && self.drain == Drain::No && self.slots_taken < self.limits.slots
    }

    fn start_due(&mut self, now: Now) {
        while self.may_start() && now.boot_us < self.permit_end_us {
            let holders = self.tokens.values().filter_map(|run| match &self.held.get(run)?.phase {
                Phase::Live(live) if live.slot != Slot::Spared => Some(live.waited.place().team),
                _ => None,
            });
            let Some(place) = self.queue.next(now.boot_us, holders) else { return };
            let run = place.run;
            let Some(Held { phase: Phase::Waiting(waiting), .. }) = self.held.get(&run) else { return };
            if self.queue.stands_aside(place, waiting.working_dir()) {
                continue;
            }
            let Some((epoch, waited)) = self.take_waiting(run) else { return };
            let token = self.next_token;
            self.next_token += 1;
            self.queue.starts(place, now.boot_us, token, waited.working_dir());
            self.slots_taken += 1;
            self.journal(Record::Starting { run });
            self.actions.push(Action::Spawn {
                token,
                launch: waited.launch.clone(),
                not_after_us: self.permit_end_us,
                late_us: now.boot_us - waited.start_at_us,
            });
            self.tokens.insert(token, run);
            self.held.insert(run, Held { epoch, phase: Phase::Live(Box::new(Live::new(token, waited))) });
        }
    }

    fn deadline_due(&mut self, now: Now, token: Token, deadline: Deadline) {
        match deadline {
            Deadline::TimeOut => {
                if let Some(run) = self.tokens.get(&token).copied() {
                    self.stop(run, Ending::TimedOut, u64::MAX);
                }
            }
            Deadline::Linger => self.actions.push(Action::CloseOutput { token }),
            Deadline::Abandon => self.abandon(now, token),
            Deadline::Slot => self.slot_due(now, token),
        }
    }

    /// A start hangs. It can be stopped like a running command, by its timeout or a cancellation.
    pub fn hangs(&mut self, token: Token, hang: Hang) {
        let Some((_, epoch, live)) = self.live(token) else { return };
        live.hang = Some(hang);
        let launch = live.waited.launch.clone();
        if let Some(why) = live.ending {
            self.actions.push(Action::Stop { token, grace_ms: 0, why });
            return;
        }
        self.set_time_out(token, hang.since);
        self.actions.push(Action::ReportHang { token, epoch, hang });
        let dir = launch.working_dir().filter(|_| hang.is_in_working_dir);
        if dir.is_some_and(|dir| !self.queue.hangs(token, dir)) {
            self.actions.push(Action::GiveUp { token });
        }
    }

    /// Sets the timeout, counted from `since`.
    fn set_time_out(&mut self, token: Token, since: Now) {
        self.drop_time_out(token);
        let Some((_, _, live)) = self.live(token) else { return };
        if let Some(timeout_s) = live.waited.launch.spec.timeout_s
            && (live.exit.is_none() || live.remains.outlive_main)
        {
            let due = since.boot_us.saturating_add(i64::from(timeout_s) * 1_000_000);
            live.time_out_at_us = Some(due);
            self.deadlines.insert((due, token, Deadline::TimeOut));
        }
    }

    pub(super) fn drop_time_out(&mut self, token: Token) {
        if let Some(due) = self.live(token).and_then(|(_, _, live)| live.time_out_at_us.take()) {
            self.deadlines.remove(&(due, token, Deadline::TimeOut));
        }
    }

    /// The guardian has started the command.
    pub fn spawned(&mut self, now: Now, token: Token, pid: u32, start_time_ticks: u64, at: UnixMs) {
        let Some((run, epoch, live)) = self.live(token) else { return };
        let process = Process { id: Some((pid, start_time_ticks)), at };
        live.process = Some(process);
        let launch = live.waited.launch.clone();
        let stop = live.ending.map(|why| (launch.spec.kill_grace_ms(), why));
        self.queue.has_tried(token, launch.working_dir(), true);
        self.set_time_out(token, now);
        self.limit_slot(token, now.boot_us + SLOT_US);
        self.actions.extend(process.record(run).map(Action::Journal));
        self.actions.push(Action::ReportStarted { run, epoch, at });
        if let Some((grace_ms, why)) = stop {
            self.actions.push(Action::Stop { token, grace_ms: grace_ms.min(self.grace_max_ms()), why });
        }
        self.end_if_over(token);
    }

    /// The guardian has not started the command.
    pub fn spawn_failed(&mut self, now: Now, token: Token, failure: SpawnFailure) {
        self.drop_time_out(token);
        self.drop_linger(token);
        let Some((run, epoch, live)) = self.live(token) else { return };
        let launch = live.waited.launch.clone();
        let (ending, hang, group_gone) = (live.ending, live.hang, live.group_gone);
        self.tokens.remove(&token);
        if failure == SpawnFailure::GivenUp && !group_gone {
            self.given_up.insert(token, launch.clone());
        } else {
            self.slots_taken -= u32::from(!group_gone);
            self.queue.has_tried(token, launch.working_dir(), failure != SpawnFailure::GivenUp);
        }
        self.actions.push(Action::DiscardOutput { token });
        let Some(Held { phase: Phase::Live(live), .. }) = self.held.remove(&run) else { return };
        let outcome = match (failure, ending) {
            (SpawnFailure::Failed(error), _) => Outcome { error: Some(error), ..Outcome::unstarted(RunState::Failed, None, now.wall()) },
            // This worker is stopping, so it does not try again. The leader takes the run back.
            (SpawnFailure::TooLate | SpawnFailure::GivenUp, None | Some(Ending::Drained)) => {
                self.journal(Record::NotStarted { run });
                self.enqueue(epoch, live.waited);
                return;
            }
            (SpawnFailure::TooLate | SpawnFailure::GivenUp, Some(ending)) => {
                let (state, reason) = ending.state_and_reason();
                let error = hang.map(|hang| format!("the command never ran: {}", hang.text(&launch.spec))).or(live.failure);
                Outcome { error, ..Outcome::unstarted(state, reason, now.wall()) }
            }
        };
        self.enter_ended(Arc::new(Ended::unstarted(epoch, &launch, outcome, self.is_awaited(&launch))));
    }

    /// The run has reached a limit of its job. If it fails, this is the reason.
    pub fn exceeded(&mut self, token: Token, why: &'static str) {
        if let Some((_, _, live)) = self.live(token) {
            live.exceeded = Some(why);
        }
    }

    /// The guardian has stopped the run, because its lease ended at this time. The table may have a later lease: it can get a grant, and
    /// then stall before the guardian has it.
    pub(crate) fn stopped_for_lease(&mut self, token: Token, lease_end_us: i64) {
        let Some((_, _, live)) = self.live(token).filter(|(_, _, live)| live.exit.is_none()) else { return };
        live.leased_until_us = Some(live.leased_until_us.map_or(lease_end_us, |until_us| until_us.min(lease_end_us)));
        let has_earlier_cause = match live.ending {
            None => false,
            Some(Ending::TimedOut) => live.time_out_at_us.is_none_or(|at_us| at_us <= lease_end_us),
            Some(_) => true,
        };
        if !has_earlier_cause {
            live.ending = Some(Ending::LeaseOver);
        }
    }

    /// Notes when the main process has ended by the guardian's clock. Call it before [`Runs::exited`].
    ///
    /// After a freeze, this process meets its deadlines and the guardian's notices in any order. Only their times tell which came first.
    pub(crate) fn exit_time(&mut self, token: Token, exit_us: i64) {
        let lease_end_us = self.lease_end_us;
        let Some((_, _, live)) = self.live(token).filter(|(_, _, live)| live.exit.is_none()) else { return };
        let is_after_lease = live.ends_with_lease() && exit_us >= live.leased_until_us.unwrap_or(lease_end_us);
        let has_no_other_cause = match live.ending {
            None | Some(Ending::LeaseOver) => true,
            Some(Ending::TimedOut) => live.time_out_at_us.is_some_and(|at_us| exit_us < at_us),
            Some(_) => false,
        };
        if has_no_other_cause {
            live.ending = is_after_lease.then_some(Ending::LeaseOver);
        }
    }

    /// The main process has ended.
    pub fn exited(&mut self, now: Now, token: Token, exit: Exit, at: UnixMs) {
        let is_lease_over = now.boot_us >= self.lease_end_us;
        let Some((_, _, live)) = self.live(token) else { return };
        // The guardian has its own clock, and may stop the run before this process notices that the lease has lapsed.
        if is_lease_over && !live.is_kept && live.ends_with_lease() && live.exit.is_none() && matches!(exit, Exit::Signal(_)) {
            live.ending.get_or_insert(Ending::LeaseOver);
        }
        live.exit.get_or_insert((exit, at));
        if !live.remains.outlive_main {
            self.drop_time_out(token);
        }
        self.end_if_over(token);
    }

    /// Notes where the secrets of the run were found. Call it before [`Runs::spawned`], which may end the run.
    pub fn found_secrets(&mut self, token: Token, sources: Vec<SecretSource>) {
        if !sources.is_empty()
            && let Some((run, _, live)) = self.live(token)
        {
            let record = super::secrets_record(run, &sources);
            live.secrets = sources;
            self.actions.extend(record.map(Action::Journal));
        }
    }

    /// Notes the usage of the run. Call it before [`Runs::group_gone`], which may end the run.
    pub fn used(&mut self, token: Token, usage: Option<Usage>) {
        if let Some((_, _, live)) = self.live(token) {
            live.usage = usage;
        }
    }

    /// No process of the run is left, so the slot is free.
    pub fn group_gone(&mut self, now: Now, token: Token) {
        if let Some(launch) = self.given_up.remove(&token) {
            self.slots_taken -= 1;
            self.queue.has_tried(token, launch.working_dir(), false);
        }
        let Some((_, _, live)) = self.live(token) else { return };
        if std::mem::replace(&mut live.group_gone, true) {
            return;
        }
        let abandon_at_us = live.remains.end(now);
        if live.captured.is_none() {
            let due = now.boot_us.saturating_add(LINGER_US);
            live.linger_until_us = Some(due);
            self.deadlines.insert((due, token, Deadline::Linger));
        }
        match abandon_at_us {
            Some(due) => _ = self.deadlines.remove(&(due, token, Deadline::Abandon)),
            None => self.free_slot(token),
        }
        self.drop_time_out(token);
        self.end_if_over(token);
    }

    /// Both pipes are closed, by the command or after `CloseOutput`.
    pub fn captured(&mut self, token: Token, captured: Captured) {
        let Some((_, _, live)) = self.live(token) else { return };
        live.captured.get_or_insert(captured);
        self.drop_linger(token);
        self.end_if_over(token);
    }

    fn drop_linger(&mut self, token: Token) {
        if let Some(due) = self.live(token).and_then(|(_, _, live)| live.linger_until_us.take()) {
            self.deadlines.remove(&(due, token, Deadline::Linger));
        }
    }

    pub(super) fn live(&mut self, token: Token) -> Option<(RunId, chrono_flow_model::Epoch, &mut Live)> {
        let run = *self.tokens.get(&token)?;
        match self.held.get_mut(&run) {
            Some(Held { epoch, phase: Phase::Live(live) }) if live.token == token => Some((run, *epoch, live)),
            _ => None,
        }
    }

    /// Ends the run if its start, its exit, the end of its processes and the end of its output are all known.
    pub(super) fn end_if_over(&mut self, token: Token) {
        let Some((run, epoch, live)) = self.live(token) else { return };
        let (Some(process), true, Some(_)) = (live.process, live.group_gone, &live.captured) else { return };
        // A main process that can't be killed has no exit.
        let Some(finished_at) = live.remains.ended_at.or(live.exit.map(|(_, at)| at)) else { return };
        let captured = live.captured.take().unwrap_or_default();
        let launch = live.waited.launch.clone();
        let (exit_code, signal) = match live.exit {
            Some((Exit::Code(code), _)) => (Some(code), None),
            Some((Exit::Signal(signal), _)) => (None, Some(signal)),
            None => (None, None),
        };
        let (ending, exceeded, usage) = (live.ending, live.exceeded.map(str::to_owned), live.usage);
        let secrets = std::mem::take(&mut live.secrets);
        let image = live.image.take();
        let is_among = |codes: &[u8]| codes.iter().any(|code| Some(i32::from(*code)) == exit_code);
        let (state, reason) = match ending {
            Some(ending) => ending.state_and_reason(),
            None if live.failure.is_some() => (RunState::Failed, None),
            None if is_among(&launch.spec.success_exit_codes) => (RunState::Succeeded, None),
            None if is_among(&launch.spec.idle_exit_codes) => (RunState::Succeeded, Some(Reason::Idle)),
            None => (RunState::Failed, None),
        };
        let exceeded = exceeded.filter(|_| ending.is_none() && state == RunState::Failed);
        let (state, reason, values, refusal) = match (state == RunState::Succeeded).then(|| live.take_values()).transpose() {
            Ok(values) => (state, reason, values.unwrap_or_default(), None),
            Err(refusal) => (RunState::Failed, None, Values::new(), Some(refusal)),
        };
        let death = signal.filter(|_| live.is_shared_request && ending.is_none()).map(error_of_death);
        let cause = live.failure.take().or(ending.and_then(Ending::error)).or(exceeded).or(death).or(refusal).or(captured.error);
        let errors: Vec<String> = cause.into_iter().chain(live.remains.text(ending.is_some())).collect();
        let error = (!errors.is_empty()).then(|| errors.join("; "));
        self.tokens.remove(&token);
        self.enter_ended(Arc::new(Ended {
            run,
            epoch,
            origin: launch.origin.clone(),
            outcome: Outcome {
                state,
                reason,
                started_at: Some(process.at),
                finished_at,
                exit_code,
                signal,
                error,
                output_bytes: captured.bytes,
                output_truncated: captured.is_truncated,
            },
            output: captured.inline,
            spooled_bytes: captured.spooled_bytes,
            usage,
            image,
            secrets,
            values,
            is_blocking: launch.spec.overlap != chrono_flow_model::Overlap::Allow,
            is_awaited: self.is_awaited(&launch),
        }));
    }

    /// Starts no more runs. Stops running ones after `in_us`, with a grace of at most `grace_max_ms`.
    pub fn drain(&mut self, now: Now, in_us: i64, grace_max_ms: u64) {
        if self.drain == Drain::No {
            self.drain = Drain::Until { stop_at_us: now.boot_us.saturating_add(in_us), grace_max_ms };
            self.tokens.keys().copied().collect::<Vec<_>>().into_iter().for_each(|token| self.abandon(now, token));
        }
    }

    fn stop_all(&mut self, grace_max_ms: u64) {
        self.drain = Drain::Stopped { grace_max_ms };
        for (token, run) in self.tokens.iter().map(|(token, run)| (*token, *run)).collect::<Vec<_>>() {
            let why = Ending::Drained;
            if self.live(token).is_some_and(|(_, _, live)| live.is_ending() && !live.group_gone) {
                // The run is already being stopped, but its grace may be too long.
                self.actions.push(Action::Stop { token, grace_ms: grace_max_ms, why });
            } else {
                self.stop(run, why, grace_max_ms);
            }
        }
    }

    fn grace_max_ms(&self) -> u64 {
        match self.drain {
            Drain::Stopped { grace_max_ms } => grace_max_ms,
            Drain::No | Drain::Until { .. } => u64::MAX,
        }
    }

    /// The leader has closed the run at this index. 0 means that the database already has it.
    pub fn acknowledged(&mut self, now: Now, run: RunId, index: u64) {
        let Some(Held { phase: Phase::Ended { ended, closed_at }, .. }) = self.held.get_mut(&run) else { return };
        if closed_at.is_some() {
            return;
        }
        // A run without output need not be kept, because the leader has everything.
        let index = if ended.is_without_output() || mutation::is(Mutation::SpoolDeletedEarly) { 0 } else { index };
        *closed_at = Some(index);
        self.unreported -= 1;
        self.closed.insert((index, run));
        self.journal(Record::Acknowledged { run, closed_at: index });
        self.forget_recorded(now);
    }

    /// The database has all runs that were closed up to `index`.
    pub(super) fn recorded(&mut self, now: Now, index: u64) {
        if index > self.recorded_up_to {
            self.recorded_up_to = index;
            if self.closed.first().is_some_and(|(closed_at, _)| *closed_at <= index) {
                self.journal(Record::RecordedUpTo { index });
            }
            self.forget_recorded(now);
        }
    }

    fn forget_recorded(&mut self, now: Now) {
        while let Some((index, run)) = self.closed.first().copied().filter(|(index, _)| *index <= self.recorded_up_to) {
            self.closed.remove(&(index, run));
            if let Some(Held { phase: Phase::Ended { ended, .. }, .. }) = self.held.remove(&run) {
                self.tombstones.insert(now.boot_us, run, ended.epoch, Grave::Finished);
                self.actions.push(Action::Forget(ended));
            }
        }
    }

    /// The main process has ended before others of its run.
    pub fn left_processes(&mut self, token: Token) {
        if let Some((_, _, live)) = self.live(token) {
            live.remains.outlive_main = true;
        }
    }

    /// These processes have outlived the main process, and the guardian stops them.
    pub fn stopped_processes(&mut self, token: Token, processes: String) {
        if let Some((_, _, live)) = self.live(token) {
            live.remains.stopped = Some(processes);
        }
    }

    /// These processes can't be killed. Their slot is free for other runs, and their own run stays open up to `lost_after_s`.
    pub fn unkillable(&mut self, now: Now, token: Token, processes: String) {
        let Some((_, epoch, live)) = self.live(token).filter(|(_, _, live)| !live.group_gone && live.remains.unkillable.is_none()) else {
            return;
        };
        let launch = live.waited.launch.clone();
        let started_at = live.process.map_or(now.wall(), |process| process.at);
        let until_us = now.boot_us.saturating_add(i64::from(launch.spec.lost_after_s) * 1_000_000);
        let why = format!("the worker can't kill {processes}");
        live.remains.unkillable = Some((processes, until_us));
        self.free_slot(token);
        self.deadlines.insert((until_us, token, Deadline::Abandon));
        self.actions.push(Action::ReportStuck { launch, epoch, started_at, why });
        if self.drain != Drain::No {
            self.abandon(now, token);
        }
    }

    /// Ends the wait for the processes of this run that can't be killed, if it has any.
    fn abandon(&mut self, now: Now, token: Token) {
        if let Some((_, _, live)) = self.live(token).filter(|(_, _, live)| !live.group_gone && live.remains.unkillable.is_some()) {
            live.remains.is_abandoned = true;
            live.lose_values("a process of the run may still write it");
            self.group_gone(now, token);
        }
    }
}

impl Live {
    pub(super) fn new(token: Token, waited: super::Waiting) -> Live {
        Live {
            token,
            is_in_flow: waited.launch.flow().is_some(),
            written: None,
            is_shared_request: shares_process(&waited.launch.spec),
            slot: Slot::Taken,
            waited,
            is_kept: false,
            process: None,
            hang: None,
            time_out_at_us: None,
            linger_until_us: None,
            leased_until_us: None,
            ending: None,
            exit: None,
            exceeded: None,
            failure: None,
            image: None,
            remains: Remains::default(),
            group_gone: false,
            usage: None,
            secrets: Vec::new(),
            captured: None,
        }
    }

    pub(super) fn ends_with_lease(&self) -> bool {
        self.waited.launch.ends_with_lease
    }

    /// The run has been told to stop, or its main process has ended.
    fn is_ending(&self) -> bool {
        self.process.is_some() && (self.ending.is_some() || self.exit.is_some())
    }
}
