//! The guardian's side of one sender. It turns the events of the process into reports about each of its requests.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::os::fd::{AsFd, OwnedFd};

use rustix::event::{PollFd, PollFlags};

use crate::guardian::frames::{self, BATCH_FDS_MAX, Inbox, Outbox, Received, breach};
use crate::guardian::messages::{End, Hang, Refusal, Report, SpawnOrder};
use crate::guardian::spawning::command::out_of_files;
use crate::runs::SILENCE_SIGNAL;
use chrono_flow_platform::os::clock::Moment;

use super::messages::{SenderOrder, SenderReport};

/// The pause between two checks of a sender. Silence is counted in checks, because the guardian may have been paused, too.
pub(super) const CHECK_MS: u64 = 250;
/// A sender that has requests, and does not respond for 5 s, is killed.
const SILENT_CHECKS_MAX: u32 = 20;
/// Enough reads to empty the connection of a sender that has died.
const LAST_READS_MAX: usize = 16;

pub(in crate::guardian) struct Sender {
    link: OwnedFd,
    inbox: Inbox,
    out: Outbox,
    is_link_full: bool,
    phase: Phase,
    /// The id and the start time of the process, once it serves.
    process: (u32, u64),
    /// Requests that the process can't know of yet: token, order and output.
    queue: VecDeque<(u64, Vec<u8>, [OwnedFd; 2])>,
    /// By token, including those in the queue.
    requests: BTreeMap<u64, Request>,
    silent_checks: u32,
    pub idle_checks: u32,
    /// For the agent.
    pub reports: Vec<Report>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Starting(Option<Hang>),
    Serving,
    /// It takes no more requests, and must be killed. Its requests end with this signal, or else with that of the process.
    Ending(Option<i32>),
}

struct Request {
    /// The time of its order, until the agent knows that it has started.
    unreported_start: Option<Moment>,
    /// Its grace, if it ends with the lease.
    lease_grace_ms: Option<u64>,
    /// Set when the lease has lapsed. If the request is still there at this time, the process is killed.
    end_by_boot_ms: Option<u64>,
}

impl Sender {
    pub fn new(link: OwnedFd) -> Sender {
        Sender {
            link,
            inbox: Inbox::new(),
            out: Outbox::default(),
            is_link_full: false,
            phase: Phase::Starting(None),
            process: (0, 0),
            queue: VecDeque::new(),
            requests: BTreeMap::new(),
            silent_checks: 0,
            idle_checks: 0,
            reports: Vec::new(),
        }
    }

    pub fn has(&self, token: u64) -> bool {
        self.requests.contains_key(&token)
    }

    pub fn is_ending(&self) -> bool {
        matches!(self.phase, Phase::Ending(_))
    }

    /// Gives the process up. The first signal counts.
    pub fn close(&mut self, signal: Option<i32>) {
        if !matches!(self.phase, Phase::Ending(Some(_))) {
            self.phase = Phase::Ending(signal);
        }
    }

    pub fn add(&mut self, order: Box<SpawnOrder<'_>>, output: [OwnedFd; 2]) -> io::Result<()> {
        let token = order.token;
        let lease_grace_ms = order.kill_on_lease_end.then_some(order.kill_grace_ms);
        self.queue.push_back((token, Outbox::of(&SenderOrder::Send(order))?.bytes, output));
        let now = Moment::now();
        self.requests.insert(token, Request { unreported_start: Some(now), lease_grace_ms, end_by_boot_ms: None });
        self.idle_checks = 0;
        if let Phase::Starting(Some(hang)) = self.phase {
            self.reports.push(Report::Hangs { token, hang: Hang { since: now, ..hang } });
        }
        Ok(())
    }

    /// Takes a request back from the queue. Returns false if the process may have it.
    pub fn give_up(&mut self, token: u64) -> bool {
        let Some(place) = self.queue.iter().position(|(queued, ..)| *queued == token) else { return false };
        self.queue.remove(place);
        self.refuse(token, Refusal::GivenUp);
        self.reports.push(Report::GroupGone { token, usage: None });
        true
    }

    /// A request needs no grace: it only closes its connection.
    pub fn stop(&mut self, token: u64) {
        if !self.give_up(token) {
            self.order(&SenderOrder::Stop { token });
        }
    }

    /// The lease has lapsed: stops the marked requests. Returns their tokens.
    pub fn stop_marked(&mut self, now_boot_ms: u64) -> Vec<u64> {
        let mut marked = Vec::new();
        for (token, request) in &mut self.requests {
            if let Some(grace_ms) = request.lease_grace_ms.take() {
                request.end_by_boot_ms = Some(now_boot_ms.saturating_add(grace_ms.max(CHECK_MS)));
                marked.push(*token);
            }
        }
        marked.iter().for_each(|token| self.stop(*token));
        marked
    }

    /// Must be called every [`CHECK_MS`].
    pub fn check(&mut self, now_boot_ms: u64) {
        if self.requests.is_empty() {
            self.idle_checks = self.idle_checks.saturating_add(1);
        } else if self.phase == Phase::Serving {
            self.silent_checks += 1;
            let outlives_lease = self.requests.values().any(|request| request.end_by_boot_ms.is_some_and(|by| by <= now_boot_ms));
            if outlives_lease || self.silent_checks > SILENT_CHECKS_MAX {
                self.close(Some(SILENCE_SIGNAL));
            } else if self.silent_checks == 1 {
                self.order(&SenderOrder::Probe);
            }
        }
    }

    fn order(&mut self, order: &SenderOrder<'_>) {
        if frames::append(&mut self.out.bytes, order).is_err() {
            self.close(None);
        }
    }

    /// Sends as much as possible. After an error, the next call tries again: a closed connection shows when it is read.
    pub fn send(&mut self) {
        while self.phase == Phase::Serving && !(self.out.is_empty() && self.queue.is_empty()) {
            let room = (BATCH_FDS_MAX - self.out.fds.len()) / 2;
            for (_, frame, output) in self.queue.drain(..room.min(self.queue.len())) {
                self.out.bytes.extend(frame);
                self.out.fds.extend(output);
            }
            let error = self.out.send(self.link.as_fd()).err();
            self.is_link_full = error.as_ref().is_some_and(|error| error.kind() == io::ErrorKind::WouldBlock);
            if error.is_some() {
                return;
            }
        }
    }

    /// The connection, if the guardian must watch it.
    pub fn watched(&self) -> Option<PollFd<'_>> {
        let interest = if self.is_link_full { PollFlags::IN | PollFlags::OUT } else { PollFlags::IN };
        (self.phase == Phase::Serving).then(|| PollFd::new(&self.link, interest))
    }

    /// Reads once, without blocking.
    pub fn hear(&mut self) {
        if self.receive().is_err_and(|error| error.kind() != io::ErrorKind::WouldBlock) {
            self.close(None);
        }
    }

    fn receive(&mut self) -> io::Result<()> {
        if self.inbox.receive_bytes(self.link.as_fd())? == Received::Closed {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.silent_checks = 0;
        while let Some((frame, _)) = self.inbox.next()? {
            match postcard::from_bytes(frame).map_err(|_| breach("a report that can't be read"))? {
                SenderReport::Began { token } => self.report_start(token),
                SenderReport::TooLate { token } => self.refuse(token, Refusal::TooLate),
                SenderReport::Full { token, open_files_max } => self.refuse(token, out_of_files(open_files_max).into()),
                SenderReport::Ended { token, end } => self.end(token, end),
                SenderReport::Alive => {}
            }
        }
        Ok(())
    }

    /// Handles a report about the process itself. Returns true if it is the last one.
    pub fn note(&mut self, report: &Report) -> bool {
        match *report {
            Report::Spawned { pid, start_time_ticks, .. } if !self.is_ending() => {
                self.process = (pid, start_time_ticks);
                self.phase = Phase::Serving;
            }
            Report::Hangs { hang, .. } if !self.is_ending() => {
                self.phase = Phase::Starting(Some(hang));
                self.reports.extend(self.requests.keys().map(|&token| Report::Hangs { token, hang }));
            }
            Report::Refused { ref refusal, .. } => {
                self.refuse_queue(refusal);
                return *refusal != Refusal::GivenUp;
            }
            Report::Exceeded { limit, .. } => {
                let tokens = self.settle();
                self.reports.extend(tokens.into_iter().map(|token| Report::Exceeded { token, limit }));
            }
            Report::Unkillable { ref processes, .. } => {
                let tokens = self.settle();
                self.reports.extend(tokens.into_iter().map(|token| Report::Unkillable { token, processes: processes.clone() }));
            }
            Report::Exited { end, .. } => {
                let signal = match (self.phase, end) {
                    (Phase::Ending(Some(signal)), _) | (_, End::Signal(signal)) => signal,
                    // An exit code would pass for the result of each request.
                    (_, End::Code(_)) => libc::SIGABRT,
                };
                self.settle().into_iter().for_each(|token| self.end(token, End::Signal(signal)));
            }
            Report::GroupGone { .. } => return true,
            _ => {}
        }
        false
    }

    /// The process reports nothing more. Returns the requests that it may have sent, and that have no end.
    fn settle(&mut self) -> Vec<u64> {
        (0..LAST_READS_MAX).for_each(|_| self.hear());
        self.close(None);
        self.refuse_queue(&Refusal::Failed { errno: libc::ESRCH, text: "the worker's process for requests has died".into() });
        let tokens = Vec::from_iter(self.requests.keys().copied());
        tokens.iter().for_each(|token| self.report_start(*token));
        tokens
    }

    fn refuse_queue(&mut self, refusal: &Refusal) {
        while let Some((token, ..)) = self.queue.pop_front() {
            self.refuse(token, refusal.clone());
        }
    }

    fn refuse(&mut self, token: u64, refusal: Refusal) {
        if self.requests.get(&token).is_some_and(|request| request.unreported_start.is_some()) {
            self.requests.remove(&token);
            self.reports.push(Report::Refused { token, refusal });
        }
    }

    fn report_start(&mut self, token: u64) {
        if let Some(at) = self.requests.get_mut(&token).and_then(|request| request.unreported_start.take()) {
            let (pid, start_time_ticks) = self.process;
            self.reports.push(Report::Spawned { token, pid, start_time_ticks, at });
        }
    }

    fn end(&mut self, token: u64, end: End) {
        self.report_start(token);
        if self.requests.remove(&token).is_some() {
            self.reports.push(Report::Exited { token, end, at: Moment::now(), is_last: true });
            self.reports.push(Report::GroupGone { token, usage: None });
        }
    }
}
