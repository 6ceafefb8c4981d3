//! The decisions of the guardian: whether a command may start, which runs end now, and what to report. It reads the clock and sends
//! signals. `process` reads and writes the connection.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet, VecDeque};
use std::fs::File;
use std::io;
use std::mem::ManuallyDrop;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;

use crate::open_files;
use crate::runs::{Ending, shares_process};
use crate::users::Users;
use chrono_flow_model::jobs::folder::top_of;
use chrono_flow_model::{Usage, Values};
use chrono_flow_platform::os::clock::{Moment, boottime_ms};

use super::descendants::leftover::{Leftover, Leftovers};
use super::descendants::victims::Victims;
use super::frames::{self, Outbox, breach};
use super::handover::KeptOrder;
use super::kept::{Entry, Kept};
use super::messages::{End, Enforced, Limit, Order, Refusal, Report, SpawnOrder};
use super::requests::Senders;
use super::runs::{Event, Runs};
use super::spawning::cgroup::{Cgroups, Group};
use super::spawning::command::{Failure, PreparedCommand, failure, out_of_files};
use super::spawning::keeper::Keepers;
use super::spawning::scripts::{Scripts, as_user};
use super::spawning::spawn::{Done, Limits, Started, Starts};
use super::spawning::values::ValueFiles;

/// How many revoked and ended tokens to remember. They matter only for a revoke and a spawn that are in transit at the same time, and the
/// client limits the spawns in transit.
const TOKENS_REMEMBERED_MAX: usize = 32_768;
/// Kept runs leave this many descriptors free, or half of a low limit: for the next message, for reading /proc, and for a handover.
const FREE_FDS_MIN: u64 = frames::BATCH_FDS_MAX as u64 + 16;

/// The next step of the loop after an order.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum Next {
    Continue,
    /// A process was started. This takes long compared to other orders, so the loop checks the other descriptors from time to time.
    Spawned,
    Shutdown,
    /// The agent is gone, or leaves its runs to the next one.
    Leave,
}

pub(super) struct Supervisor {
    users: Users,
    cgroups: Option<Cgroups>,
    /// The control groups of runs with limits.
    groups: HashMap<u64, Group>,
    /// These two are never freed, not even by a panic. They hold the stacks of processes that may outlive the guardian.
    pub starts: ManuallyDrop<Starts>,
    pub keepers: ManuallyDrop<Keepers>,
    pub runs: Runs,
    pub senders: Senders,
    pub scripts: Scripts,
    values: ValueFiles,
    leftovers: Leftovers,
    victims: Victims,
    pub out: Outbox,
    pub kept: Kept,
    /// The descriptors of `Order::Keep`.
    pub handover: Option<[OwnedFd; 2]>,
    permit_end_boot_ms: u64,
    lease_end_boot_ms: u64,
    is_lease_end_handled: bool,
    revoked: Remembered,
    ended: Remembered,
}

impl Supervisor {
    /// Nothing starts before the first lease.
    pub fn new(
        users: Users,
        cgroups: Option<Cgroups>,
        keepers: Keepers,
        scripts: Scripts,
        values: ValueFiles,
        leftovers: Leftovers,
    ) -> Supervisor {
        Supervisor {
            users,
            cgroups,
            groups: HashMap::new(),
            starts: ManuallyDrop::default(),
            keepers: ManuallyDrop::new(keepers),
            runs: Runs::default(),
            senders: Senders::default(),
            scripts,
            values,
            leftovers,
            victims: Victims::new(),
            out: Outbox::default(),
            kept: Kept::default(),
            handover: None,
            permit_end_boot_ms: 0,
            lease_end_boot_ms: 0,
            is_lease_end_handled: true,
            revoked: Remembered::default(),
            ended: Remembered::default(),
        }
    }

    /// The limits that apply to whole runs.
    pub fn enforced(&self) -> Enforced {
        self.cgroups.as_ref().map(Cgroups::enforced).unwrap_or_default()
    }

    pub fn report(&mut self, report: &Report) -> io::Result<()> {
        if self.senders.take(report) {
            return Ok(());
        }
        self.kept.note(report);
        frames::append(&mut self.out.bytes, report)
    }

    /// Follows one order. Fails on a protocol error.
    pub fn obey(&mut self, frame: &[u8], fds: &mut VecDeque<OwnedFd>) -> io::Result<Next> {
        let order = postcard::from_bytes(frame).map_err(|_| breach("an order that can't be read"))?;
        match order {
            Order::Begin => return Err(breach("a second `Begin` order")),
            Order::Spawn(mut order) => {
                let output = frames::take_pair(fds)?;
                if let Some((run, secrets)) = order.keep.take() {
                    let pipes = frames::take_pair(fds)?;
                    if let Err(failure) = check_room(&pipes[1]) {
                        let refusal = self.refusal(&order).unwrap_or_else(|| failure.into());
                        return self.report(&Report::Refused { token: order.token, refusal }).map(|()| Next::Continue);
                    }
                    self.kept.insert(&order, run, secrets, pipes);
                }
                return self.spawn(order, output);
            }
            Order::Stop { token, grace_ms } => self.stop(token, Some(grace_ms))?,
            Order::Kill { token } => self.stop(token, None)?,
            Order::Keep { keep_ms } => (self.kept.keep_ms, self.handover) = (keep_ms, Some(frames::take_pair(fds)?)),
            Order::Kept(order) => return self.obey_kept(order),
            Order::Revoke { token } => self.revoke(token)?,
            Order::SetLease { permit_end_boot_ms, lease_end_boot_ms } => {
                self.permit_end_boot_ms = permit_end_boot_ms;
                self.lease_end_boot_ms = lease_end_boot_ms;
                self.is_lease_end_handled = false;
                self.report(&Report::LeaseSet)?;
            }
            Order::KillLeftover { pid, start_time_ticks } => {
                // An attacker who controls the agent must not be able to kill anything but runs.
                let leftover = match self.lease_end_boot_ms {
                    0 => self.leftovers.kill(pid, start_time_ticks, |user| self.users.includes(user)),
                    _ => Leftover::Remains,
                };
                self.report(&Report::Leftover(leftover))?;
            }
            Order::Shutdown => return Ok(Next::Shutdown),
        }
        Ok(Next::Continue)
    }

    /// Follows an order about kept runs, from its own agent or a later one. None of them starts anything.
    pub fn obey_kept(&mut self, order: KeptOrder) -> io::Result<Next> {
        match order {
            KeptOrder::Take { keep_ms } => {
                self.kept.keep_ms = self.kept.keep_ms.min(keep_ms);
                self.kept.runs.values_mut().for_each(Entry::taken);
            }
            KeptOrder::Lease { end_boot_ms, keep_ms } => {
                (self.lease_end_boot_ms, self.is_lease_end_handled, self.kept.keep_ms) = (end_boot_ms, false, keep_ms);
            }
            KeptOrder::Stop { run, grace_ms, why } => {
                if let Some((token, entry)) = self.kept.find(run) {
                    entry.stopping(why);
                    self.stop(token, Some(grace_ms))?;
                }
            }
            KeptOrder::Release { run } => {
                if let Some((token, _)) = self.kept.find(run) {
                    self.kept.remove(token);
                    self.stop(token, None)?;
                }
            }
            KeptOrder::Suspend { run, mask, output } => {
                if let Some((_, entry)) = self.kept.find(run) {
                    entry.suspend(mask, output);
                }
            }
            KeptOrder::Leave => return Ok(Next::Leave),
            KeptOrder::Shutdown => return Ok(Next::Shutdown),
        }
        Ok(Next::Continue)
    }

    /// Kills the runs that have not become their commands, because nothing may start without an agent. Returns whether any run is kept.
    pub fn retire(&mut self) -> io::Result<bool> {
        self.settle()?;
        let starting: Vec<u64> = self.kept.runs.iter().filter(|(_, entry)| !entry.has_started()).map(|(token, _)| *token).collect();
        for token in starting {
            self.kept.remove(token);
            self.stop(token, None)?;
        }
        self.handle_due()?;
        Ok(!self.kept.runs.is_empty())
    }

    /// Stops a run. Without a grace, kills it.
    pub fn stop(&mut self, token: u64, grace_ms: Option<u64>) -> io::Result<()> {
        if let Some(sender) = self.senders.of_request(token) {
            sender.stop(token);
            return Ok(());
        }
        match grace_ms {
            // A start that hangs needs no grace.
            _ if self.starts.give_up(token) => self.given_up(token)?,
            Some(grace_ms) => self.runs.stop(token, grace_ms, &self.keepers, boottime_ms()),
            None => self.runs.kill(token, boottime_ms()),
        }
        Ok(())
    }

    /// Checks and starts in one step (PROTOCOL E3).
    fn spawn(&mut self, mut order: Box<SpawnOrder<'_>>, output: [OwnedFd; 2]) -> io::Result<Next> {
        let token = order.token;
        if let Some(refusal) = self.refusal(&order) {
            return self.report(&Report::Refused { token, refusal }).map(|()| Next::Continue);
        }
        order.not_after_boot_ms = order.not_after_boot_ms.min(self.permit_end_boot_ms).min(self.lease_end_boot_ms);
        let (started, next) = match shares_process(&order.spec) {
            true => (self.start_request(order, output), Next::Continue),
            false => (self.start(&order, None, output), Next::Spawned),
        };
        started.or_else(|failure| self.failed(token, failure)).map(|()| next)
    }

    /// Hands a request to the sender of its user and top folder (PROTOCOL E7).
    fn start_request(&mut self, order: Box<SpawnOrder<'_>>, output: [OwnedFd; 2]) -> Result<(), Failure> {
        let user = self.users.of_job(&order.spec).map_err(|text| Failure::Error { errno: libc::EPERM, text })?;
        let owner = (user.map(|user| user.name.clone()), top_of(&order.spec.name).to_owned());
        let sender = match self.senders.of_owner(&owner) {
            Some(sender) => sender,
            None => {
                let token = self.senders.new_token();
                let link = self.start_sender(token, &order)?;
                self.senders.insert(owner, token, link)
            }
        };
        sender.add(order, output).map_err(|error| failure(error, "its request"))
    }

    /// Returns the connection to the new process. It gets the user of its first request, and none of its variables.
    fn start_sender(&mut self, token: u64, first: &SpawnOrder<'_>) -> Result<OwnedFd, Failure> {
        let open = || {
            let (link, input) = UnixStream::pair()?;
            input.set_nonblocking(true)?;
            let null = OwnedFd::from(File::options().write(true).open("/dev/null")?);
            Ok((link.into(), input.into(), [null.try_clone()?, null]))
        };
        let (link, input, output) = open().map_err(|error| failure(error, "the process for requests"))?;
        check_room(&link)?;
        let spec = Cow::Borrowed(&*first.spec);
        let order = SpawnOrder { token, spec, env: Vec::new(), kill_on_lease_end: false, keep: None, has_values: false, ..*first };
        self.start(&order, Some(input), output).map(|()| link)
    }

    fn start(&mut self, order: &SpawnOrder<'_>, input: Option<OwnedFd>, output: [OwnedFd; 2]) -> Result<(), Failure> {
        let (token, job) = (order.token, &order.spec);
        let mut command = PreparedCommand::new(order, &self.users, |program, text| self.scripts.plan(token, program, text))?;
        command.stdin = input.or(command.stdin);
        if order.has_values {
            let plan = self.values.plan(order, self.users.of_job(job).ok().flatten().as_deref(), &self.scripts);
            command.values = Some(plan.map_err(|error| failure(error, "the file for its values"))?);
        }
        let group = self.cgroups.as_mut().map_or(Ok(None), |cgroups| cgroups.group(token, job));
        let group = group.map_err(|error| failure(error, "the limits of the run"))?;
        // Without a control group, limits at least the memory of each process.
        let reserved_bytes = if job.http.is_some() { chrono_flow_platform::os::memory::RESERVED_BYTES } else { 0 };
        let data_max_bytes = job.memory_max_bytes.filter(|_| !self.enforced().memory).map(|bytes| bytes.saturating_add(reserved_bytes));
        let limits = Limits { entrance: group.as_ref().map(|group| &group.entrance), data_max_bytes };
        let keeper = self.starts.start(token, command, output, &limits, order.not_after_boot_ms, |plan| self.keepers.order(plan));
        self.groups.extend(group.map(|group| (token, group)));
        let keeper = keeper?;
        self.scripts.keep(token, keeper);
        self.runs.insert(order, keeper);
        Ok(())
    }

    fn failed(&mut self, token: u64, failure: Failure) -> io::Result<()> {
        self.scripts.remove(token);
        self.values.discard(token, &self.scripts);
        self.release(token);
        self.report(&Report::Refused { token, refusal: failure.into() })
    }

    /// Removes a run that is over, with its control group.
    fn release(&mut self, token: u64) {
        self.runs.remove(token);
        self.victims.remove(token);
        if let (Some(group), Some(cgroups)) = (self.groups.remove(&token), &mut self.cgroups) {
            cgroups.remove(group);
        }
    }

    /// Reports everything that has happened: first to starts, then to runs, then to requests.
    pub fn settle(&mut self) -> io::Result<()> {
        let mut events = self.runs.take_events();
        for Done { token, is_given_up, outcome } in self.starts.take_done() {
            if outcome.is_err() {
                events.retain(|(of, _)| *of != token); // It never became its command.
            }
            match outcome {
                Ok(started) => {
                    self.runs.keeper_of(token).into_iter().for_each(|keeper| self.victims.add(token, keeper, boottime_ms()));
                    self.started(token, started)?;
                }
                Err(Failure::GivenUp) => {
                    if !is_given_up {
                        self.given_up(token)?;
                    }
                    self.values.discard(token, &self.scripts);
                    self.gone(token, None)?;
                }
                Err(failure) => self.failed(token, failure)?,
            }
        }
        if self.starts.newest().is_some() {
            for (token, hang) in self.starts.take_hanging(boottime_ms()) {
                self.report(&Report::Hangs { token, hang })?;
            }
        }
        while let Some((token, usage, written)) = self.values.next_read(&self.scripts) {
            if !written.as_ref().is_ok_and(Values::is_empty) {
                self.report(&Report::Wrote { token, written })?;
            }
            self.report(&Report::GroupGone { token, usage })?;
        }
        events.into_iter().try_for_each(|(token, event)| self.report_event(token, event))?;
        self.settle_requests()
    }

    fn settle_requests(&mut self) -> io::Result<()> {
        self.senders.take_ending().into_iter().try_for_each(|token| self.stop(token, None))?;
        for report in self.senders.exchange() {
            if let Report::GroupGone { token, .. } = report {
                self.ended.insert(token);
            }
            self.report(&report)?;
        }
        Ok(())
    }

    fn started(&mut self, token: u64, Started { pid, start_time_ticks, at }: Started) -> io::Result<()> {
        self.runs.started(token, pid);
        self.report(&Report::Spawned { token, pid: pid.as_raw_nonzero().get().unsigned_abs(), start_time_ticks, at })
    }

    fn report_event(&mut self, token: u64, event: Event) -> io::Result<()> {
        match event {
            Event::Exited { end, is_last } => {
                // A shell passes the signal of its last command on as an exit code.
                let is_killed = matches!(end, End::Signal(libc::SIGKILL)) || matches!(end, End::Code(code) if code == 128 + libc::SIGKILL);
                let by_machine = || (is_killed && self.victims.has_killed_during(token)).then_some(Limit::WorkerMemory);
                if let Some(limit) = self.groups.get(&token).and_then(Group::exceeded).or_else(by_machine) {
                    self.report(&Report::Exceeded { token, limit })?;
                }
                self.report(&Report::Exited { token, end, at: Moment::now(), is_last })
            }
            Event::Stopped(processes) => self.report(&Report::Stopped { token, processes }),
            Event::Unkillable(_) if !self.starts.may_become_command(token) => Ok(()),
            Event::Unkillable(processes) => {
                if let Some(started) = self.starts.count_as_started(token) {
                    self.started(token, started)?;
                }
                self.report(&Report::Unkillable { token, processes })
            }
            Event::Gone(usage) => self.gone(token, usage),
        }
    }

    fn refusal(&self, order: &SpawnOrder<'_>) -> Option<Refusal> {
        if self.revoked.contains(order.token) {
            return Some(Refusal::Revoked);
        }
        if self.is_used(order.token) {
            return Some(Refusal::TokenInUse);
        }
        let now = boottime_ms();
        if now > order.not_after_boot_ms {
            return Some(Refusal::TooLate);
        }
        (now > self.permit_end_boot_ms || now > self.lease_end_boot_ms).then_some(Refusal::PermitOver)
    }

    fn is_used(&self, token: u64) -> bool {
        self.runs.contains(token) || self.senders.has_request(token) || self.ended.contains(token)
    }

    fn revoke(&mut self, token: u64) -> io::Result<()> {
        let is_given_up = self.starts.give_up(token);
        if is_given_up {
            self.given_up(token)?;
        }
        let prevented = is_given_up || self.senders.of_request(token).is_some_and(|sender| sender.give_up(token)) || !self.is_used(token);
        if prevented {
            self.revoked.insert(token);
        }
        self.report(&Report::Revoked { token, prevented })
    }

    /// Reports a start that was given up. It never becomes its command, even if the kernel keeps its process.
    fn given_up(&mut self, token: u64) -> io::Result<()> {
        self.runs.kill(token, boottime_ms());
        self.report(&Report::Refused { token, refusal: Refusal::GivenUp })
    }

    /// Handles the news of the keepers.
    pub fn hear(&mut self) -> io::Result<()> {
        let now = boottime_ms();
        for news in self.keepers.take_news() {
            self.runs.hear(&news, now);
            if news.is_empty() {
                self.scripts.remove_of(news.keeper);
            }
        }
        self.settle()
    }

    /// Reaps the children that have ended: keepers, and processes that have outlived their keepers.
    pub fn reap(&mut self) -> io::Result<()> {
        while let Some(pid) = self.keepers.next_ended() {
            self.hear()?;
            self.keepers.reap(pid);
            self.scripts.remove_of(pid);
            if let Some(token) = self.runs.of_keeper(pid) {
                self.starts.lose_keeper(token);
                self.runs.lose_keeper(token, boottime_ms());
            }
        }
        Ok(())
    }

    /// Handles all deadlines that have passed.
    pub fn handle_due(&mut self) -> io::Result<()> {
        let now = boottime_ms();
        if !self.is_lease_end_handled && now > self.lease_end_boot_ms {
            self.is_lease_end_handled = true;
            self.kept.runs.values_mut().filter(|entry| entry.ends_with_lease).for_each(|entry| entry.stopping(Ending::LeaseOver));
            // The agent can't infer this. It may have renewed the lease, and the order may have come too late.
            for token in [self.runs.stop_marked(&self.keepers, now), self.senders.stop_marked(now)].concat() {
                self.report(&Report::LeaseOver { token, lease_end_boot_ms: self.lease_end_boot_ms })?;
            }
        }
        self.senders.check(now);
        self.runs.look(&self.keepers, now);
        self.settle()?;
        // After `settle`, which forgets the runs whose keepers are free for others.
        self.victims.raise_due(now, |uid, gid, write| as_user(uid, gid, write));
        Ok(())
    }

    /// The next deadline for [`Supervisor::handle_due`], in milliseconds of CLOCK_BOOTTIME.
    pub fn next_due_boot_ms(&self) -> Option<u64> {
        // The lease includes its last millisecond.
        let lease = (!self.is_lease_end_handled).then(|| self.lease_end_boot_ms.saturating_add(1));
        let Supervisor { runs, senders, values, victims, .. } = self;
        let all = [lease, runs.next_due_boot_ms(), senders.next_due_boot_ms(), values.next_due_boot_ms(), victims.next_due_boot_ms()];
        all.into_iter().flatten().min()
    }

    fn gone(&mut self, token: u64, usage: Option<Usage>) -> io::Result<()> {
        self.ended.insert(token);
        self.release(token);
        if self.values.begin_read(token, usage, &self.scripts) {
            return Ok(());
        }
        self.report(&Report::GroupGone { token, usage })
    }
}

/// Fails if too few descriptors are left. Linux gives a new one the lowest free number, so all below `newest` were in use.
fn check_room(newest: &OwnedFd) -> Result<(), Failure> {
    let limit = open_files::limit();
    if u64::from(newest.as_raw_fd().unsigned_abs()) < limit - FREE_FDS_MIN.min(limit / 2) {
        return Ok(());
    }
    Err(out_of_files(limit))
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Refusal {
        match failure {
            Failure::TooLate => Refusal::TooLate,
            Failure::GivenUp => Refusal::GivenUp,
            Failure::Error { errno, text } => Refusal::Failed { errno, text },
        }
    }
}

/// The last [`TOKENS_REMEMBERED_MAX`] tokens.
#[derive(Default)]
struct Remembered {
    tokens: HashSet<u64>,
    order: VecDeque<u64>,
}

impl Remembered {
    fn contains(&self, token: u64) -> bool {
        self.tokens.contains(&token)
    }

    fn insert(&mut self, token: u64) {
        if !self.tokens.insert(token) {
            return;
        }
        self.order.push_back(token);
        if self.order.len() > TOKENS_REMEMBERED_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.tokens.remove(&oldest);
        }
    }
}
