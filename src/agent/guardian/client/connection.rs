//! The task that owns the agent's end of the connection to the guardian. It sends orders, and passes on replies and notices.
//!
//! It never stops reading. Notices for a slow reader wait here (a few for each run), so they never delay replies.

use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::process::Child;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::Interest;
use tokio::net::UnixStream;
use tokio::sync::mpsc;

use crate::guardian::frames::{Inbox, Received, breach};
use crate::guardian::messages::Report;

use super::handle::{Guardian, GuardianLink, Notice, Spawned};

/// The capacity of the channel for notices. Further ones wait in the task.
const NOTICES_MAX: usize = 1024;
/// Linux limits how many descriptors each user can have in transit. At the limit, sending is retried after this time.
const FDS_RETRY: Duration = Duration::from_millis(5);
const FDS_RETRIES_MAX: usize = 400;

/// Starts the task. Must be called in a tokio runtime.
pub(super) fn attach(link: OwnedFd, child: Child, inbox: Inbox) -> io::Result<(Guardian, mpsc::Receiver<Notice>)> {
    let link = UnixStream::from_std(link.into())?;
    let (notices, received) = mpsc::channel(NOTICES_MAX);
    let (guardian, shared) = Guardian::new(link, child.id());
    let connection = Connection { inbox, shared, notices, waiting: VecDeque::new() };
    tokio::spawn(connection.run(child));
    Ok((guardian, received))
}

struct Connection {
    inbox: Inbox,
    shared: Arc<GuardianLink>,
    notices: mpsc::Sender<Notice>,
    waiting: VecDeque<Notice>,
}

enum Event {
    Ordered,
    Readable,
    Noticed,
}

impl Connection {
    async fn run(mut self, child: Child) {
        if let Err(error) = self.serve().await {
            log::error!("the connection to the guardian was lost: {error}");
        }
        let Connection { shared, notices, waiting, .. } = self;
        shared.forsake();
        if !shared.is_leaving() {
            reap(child).await;
        }
        shared.gone.send_replace(true);
        let lost = (!shared.is_shutting_down()).then_some(Notice::GuardianLost);
        for notice in waiting.into_iter().chain(lost) {
            if notices.send(notice).await.is_err() {
                return;
            }
        }
    }

    /// Runs until the connection closes.
    async fn serve(&mut self) -> io::Result<()> {
        let (shared, notices) = (self.shared.clone(), self.notices.clone());
        let mut is_sending = false;
        loop {
            let event = tokio::select! {
                () = shared.wake.notified() => Event::Ordered,
                ready = shared.link.writable(), if is_sending => ready.map(|()| Event::Ordered)?,
                ready = shared.link.readable() => ready.map(|()| Event::Readable)?,
                place = notices.reserve(), if !self.waiting.is_empty() => {
                    let Ok(place) = place else { return Ok(()) };
                    if let Some(notice) = self.waiting.pop_front() {
                        place.send(notice);
                    }
                    Event::Noticed
                }
            };
            match event {
                Event::Ordered if shared.is_closed() => return Ok(()),
                Event::Ordered => is_sending = self.send().await?,
                Event::Readable if !self.receive()? => return Ok(()),
                Event::Readable | Event::Noticed => {}
            }
        }
    }

    /// Sends waiting orders. Returns true if some remain.
    async fn send(&mut self) -> io::Result<bool> {
        let mut retries = 0;
        loop {
            match self.shared.send_waiting() {
                Ok(()) => return Ok(false),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(true),
                Err(error) if is_out_of_fds(&error) && retries < FDS_RETRIES_MAX => {
                    retries += 1;
                    tokio::time::sleep(FDS_RETRY).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns false if the connection is closed.
    fn receive(&mut self) -> io::Result<bool> {
        loop {
            let inbox = &mut self.inbox;
            match self.shared.link.try_io(Interest::READABLE, || inbox.receive(self.shared.link.as_fd())) {
                Ok(Received::Some) => self.take_reports()?,
                Ok(Received::Closed) => return Ok(false),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(true),
                Err(error) if error.kind() == io::ErrorKind::ConnectionReset => return Ok(false),
                Err(error) => return Err(error),
            }
        }
    }

    fn take_reports(&mut self) -> io::Result<()> {
        while let Some((frame, _)) = self.inbox.next()? {
            let report = postcard::from_bytes(frame).map_err(|_| breach("a report that can't be read"))?;
            match report {
                Report::Ready { .. } => return Err(breach("ready twice")),
                Report::Spawned { token, pid, start_time_ticks, at } => {
                    self.shared.answer_spawn(token, Ok(Spawned { pid, start_time_ticks, at }));
                }
                Report::Refused { token, refusal } => self.shared.answer_spawn(token, Err(refusal.into())),
                Report::Hangs { token, hang } => {
                    self.shared.give_back_turn(token);
                    self.notify(Notice::Hangs { token, hang });
                }
                Report::Leftover(_) => return Err(breach("a reply without a request")),
                Report::LeaseSet => self.shared.answer_lease(),
                Report::Revoked { token, prevented } => self.shared.answer_revoke(token, prevented),
                Report::LeaseOver { token, lease_end_boot_ms } => self.shared.note_lease_stop(token, lease_end_boot_ms),
                Report::Exceeded { token, limit } => self.notify(Notice::Exceeded { token, limit }),
                Report::Exited { token, end, at, is_last } => self.notify(Notice::Exited { token, end, at, is_last }),
                Report::Stopped { token, processes } => self.notify(Notice::Stopped { token, processes }),
                Report::Unkillable { token, processes } => self.notify(Notice::Unkillable { token, processes }),
                Report::Wrote { token, written } => self.notify(Notice::Wrote { token, written }),
                Report::GroupGone { token, usage } => self.notify(Notice::GroupGone { token, usage }),
            }
        }
        Ok(())
    }

    fn notify(&mut self, notice: Notice) {
        if !self.waiting.is_empty() {
            self.waiting.push_back(notice);
        } else if let Err(mpsc::error::TrySendError::Full(notice)) = self.notices.try_send(notice) {
            self.waiting.push_back(notice);
        }
    }
}

fn is_out_of_fds(error: &io::Error) -> bool {
    error.raw_os_error() == Some(rustix::io::Errno::TOOMANYREFS.raw_os_error())
}

/// Waits for the guardian's end, which follows soon, so that no zombie remains.
async fn reap(mut child: Child) {
    let waited = tokio::task::spawn_blocking(move || child.wait()).await;
    if let Ok(Ok(status)) = waited
        && !status.success()
    {
        log::error!("the guardian has ended: {status}");
    }
}
