//! The loop of a guardian that has outlived its worker (PROTOCOL E6). It never starts anything again: the next worker has a guardian of
//! its own, with its version and its flags. This one looks after its last runs, and serves one later worker at a time.
//!
//! It ends when workers have released all runs. If none comes in time, it stops the runs, and leaves their results in a file.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::net::{SocketFlags, accept_with};

use crate::runs::Ending;
use chrono_flow_platform::os::clock::boottime_ms;

use super::frames::{Inbox, Outbox, Received, breach};
use super::handover::{KeptOrder, KeptReport, VERSION};
use super::kept::{Entry, Kept};
use super::signals::{ChildEnds, has_got_sigterm};
use super::supervisor::{Next, Supervisor};

/// The timeout of poll stands still while the machine is suspended, so it must be short.
const POLL_MS_MAX: u64 = 250;
/// Nobody reads the pipes while a worker takes the runs over. A worker that makes no progress for so long is disconnected.
const TAKE_PAUSE_MS_MAX: u64 = 10_000;

struct Retired<'a> {
    supervisor: &'a mut Supervisor,
    child_ends: &'a ChildEnds,
    listener: &'a OwnedFd,
    worker: Option<Worker>,
    /// When the runs are stopped. None while a worker has them, and after the stop.
    stop_at_boot_ms: Option<u64>,
    /// The rest of the wait. Only a worker that gets a session renews it, so one that keeps crashing at its start does not.
    left_ms: u64,
}

/// The connection of a later worker.
struct Worker {
    link: OwnedFd,
    inbox: Inbox,
    out: Outbox,
    /// The runs that it does not know yet. None after `Complete`.
    undescribed: Option<Vec<u64>>,
    /// None when it has taken the runs.
    take_by_boot_ms: Option<u64>,
}

/// Keeps the runs. When it returns, the caller kills whatever is left.
pub(super) fn serve(supervisor: &mut Supervisor, child_ends: &ChildEnds, listener: &OwnedFd, results: File) -> io::Result<()> {
    let mut retired = Retired { supervisor, child_ends, listener, worker: None, stop_at_boot_ms: None, left_ms: u64::MAX };
    retired.lose_worker()?;
    loop {
        retired.handle_due()?;
        // A worker that breaks the protocol counts as crashed.
        match retired.exchange().unwrap_or(Next::Leave) {
            Next::Shutdown => return Ok(()),
            Next::Leave => retired.lose_worker()?,
            Next::Continue | Next::Spawned => {}
        }
        let (kept, is_alone) = (&mut retired.supervisor.kept, retired.worker.is_none());
        if kept.runs.is_empty() || is_alone && kept.keep_ms == 0 {
            return Ok(());
        }
        // A power-off sends SIGTERM to all processes, and waits for them. No worker will come then.
        let expects_worker = retired.stop_at_boot_ms.is_some() && !has_got_sigterm();
        if is_alone && !expects_worker && kept.runs.values().all(Entry::is_over) {
            return write_results(kept, results);
        }
        retired.wait()?;
    }
}

/// Writes the frames that a worker would have got.
fn write_results(kept: &mut Kept, mut file: File) -> io::Result<()> {
    file.write_all(&Outbox::of(&KeptReport::Hello { version: VERSION })?.bytes)?;
    for entry in kept.runs.values_mut() {
        entry.finish();
        file.write_all(&entry.describe()?.bytes)?;
    }
    file.write_all(&Outbox::of(&KeptReport::Complete)?.bytes)
}

impl Retired<'_> {
    fn lose_worker(&mut self) -> io::Result<()> {
        if self.worker.take().is_none_or(|worker| worker.take_by_boot_ms.is_none()) {
            self.stop_at_boot_ms = Some(boottime_ms().saturating_add(self.supervisor.kept.keep_ms.min(self.left_ms)));
        }
        self.supervisor.kept.runs.values_mut().try_for_each(Entry::lose_worker)
    }

    fn handle_due(&mut self) -> io::Result<()> {
        self.child_ends.clear();
        self.supervisor.hear()?;
        self.supervisor.reap()?;
        let now = boottime_ms();
        let is_expired = self.stop_at_boot_ms.take_if(|at| *at <= now).is_some();
        let mut stops = Vec::new();
        for (token, entry) in &mut self.supervisor.kept.runs {
            let time_out = entry.time_out_boot_ms.take_if(|at| *at <= now).map(|_| Ending::TimedOut);
            if let Some(why) = time_out.or(is_expired.then_some(Ending::NotTakenOver)) {
                entry.stopping(why);
                stops.push((*token, entry.kill_grace_ms()));
            }
        }
        stops.into_iter().try_for_each(|(token, grace_ms)| self.supervisor.stop(token, Some(grace_ms)))?;
        self.supervisor.out.bytes.clear(); // These reports were for its own worker.
        self.supervisor.handle_due()
    }

    /// Follows the orders of the worker, and sends it what it does not know.
    fn exchange(&mut self) -> io::Result<Next> {
        let Some(worker) = &mut self.worker else { return Ok(Next::Continue) };
        loop {
            match worker.inbox.receive(worker.link.as_fd()) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Ok(Received::Closed) | Err(_) => return Ok(Next::Leave),
                Ok(Received::Some) => {}
            }
            while let Some((frame, _)) = worker.inbox.next()? {
                let order = postcard::from_bytes(frame).map_err(|_| breach("an order that can't be read"))?;
                match order {
                    KeptOrder::Take { .. } => {
                        worker.take_by_boot_ms = None;
                        self.left_ms = self.stop_at_boot_ms.take().map_or(0, |at| at.saturating_sub(boottime_ms()));
                    }
                    KeptOrder::Lease { .. } => self.left_ms = u64::MAX,
                    _ => {}
                }
                match self.supervisor.obey_kept(order)? {
                    Next::Continue => {}
                    next => return Ok(next),
                }
            }
        }
        match worker.send(&mut self.supervisor.kept) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            _ if worker.take_by_boot_ms.is_some_and(|by| by < boottime_ms()) => Ok(Next::Leave),
            _ => Ok(Next::Continue),
        }
    }

    /// Waits for an event. Without a worker, reads the pipes and accepts the next one.
    fn wait(&mut self) -> io::Result<()> {
        let runs = &self.supervisor.kept.runs;
        let time_outs = runs.values().filter_map(|entry| entry.time_out_boot_ms);
        let due = time_outs.chain(self.stop_at_boot_ms).chain(self.supervisor.next_due_boot_ms()).min();
        let wait_ms = due.unwrap_or(u64::MAX).saturating_sub(boottime_ms()).min(POLL_MS_MAX);
        let unread = runs.iter().filter(|_| self.worker.is_none());
        let (pipes, mut fds): (Vec<_>, Vec<_>) =
            unread.flat_map(|(token, entry)| entry.open_pipes().map(|(pipe, fd)| ((*token, pipe), PollFd::new(fd, PollFlags::IN)))).unzip();
        fds.extend(self.supervisor.senders.watched());
        fds.extend([PollFd::new(self.child_ends, PollFlags::IN), PollFd::new(&*self.supervisor.keepers, PollFlags::IN)]);
        fds.push(match &self.worker {
            Some(worker) if worker.out.is_empty() => PollFd::new(&worker.link, PollFlags::IN),
            Some(worker) => PollFd::new(&worker.link, PollFlags::IN | PollFlags::OUT),
            None => PollFd::new(self.listener, PollFlags::IN),
        });
        match poll(&mut fds, Some(&Timespec { tv_sec: 0, tv_nsec: wait_ms as i64 * 1_000_000 })) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        let is_ready: Vec<bool> = fds.iter().map(|fd| !fd.revents().is_empty()).collect();
        self.supervisor.senders.hear(&is_ready[pipes.len()..]);
        for ((token, pipe), _) in pipes.into_iter().zip(&is_ready).filter(|(_, is_ready)| **is_ready) {
            self.supervisor.kept.runs.entry(token).and_modify(|entry| entry.read(pipe));
        }
        if self.worker.is_none()
            && is_ready.last() == Some(&true)
            && let Ok(link) = accept_with(self.listener, SocketFlags::CLOEXEC)
        {
            self.worker = Some(Worker {
                link,
                inbox: Inbox::new(),
                out: Outbox::of(&KeptReport::Hello { version: VERSION })?,
                undescribed: Some(self.supervisor.kept.runs.keys().copied().collect()),
                take_by_boot_ms: Some(boottime_ms() + TAKE_PAUSE_MS_MAX),
            });
        }
        Ok(())
    }
}

impl Worker {
    /// Describes one run at a time, so that only one backlog is in memory twice.
    fn send(&mut self, kept: &mut Kept) -> io::Result<()> {
        while let Some(tokens) = &mut self.undescribed {
            self.out.send(self.link.as_fd())?;
            self.take_by_boot_ms = Some(boottime_ms() + TAKE_PAUSE_MS_MAX);
            match tokens.pop().map(|token| kept.runs.get_mut(&token)) {
                Some(Some(entry)) => self.out = entry.describe()?,
                Some(None) => {}
                None => (self.out, self.undescribed) = (Outbox::of(&KeptReport::Complete)?, None),
            }
        }
        kept.runs.values_mut().try_for_each(|entry| entry.append_news(&mut self.out))?;
        self.out.send(self.link.as_fd())
    }
}
