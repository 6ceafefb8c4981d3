//! The guardian's notes about its runs for the next worker, with `--keep-runs-s` (PROTOCOL E6).
//!
//! Invariants:
//! - A run stays here until a worker has its end in the journal.
//! - The guardian holds the reading ends of its pipes all that time, so a command gets no SIGPIPE. It reads them only while no worker does.
//! - Output is masked before it is stored. Secrets are never written to a file.

use std::collections::HashMap;
use std::io;
use std::os::fd::OwnedFd;

use rustix::io::Errno;

use crate::output::backlog::Backlog;
use crate::output::buffer::Suspended;
use crate::output::mask::{Mask, MaskState, Secrets};
use crate::output::spool::BATCH_BYTES;
use crate::runs::{Ending, KeptEvent, KeptJob};
use chrono_flow_model::time::secs_to_ms;
use chrono_flow_model::{OutputPart, RunId, Stream};
use chrono_flow_platform::os::clock::Moment;

use super::frames::{self, Outbox};
use super::handover::{KeptReport, KeptRun};
use super::messages::{Report, SpawnOrder};

const GAP: &[u8] = b"[chrono-flow: the worker crashed here, so some output may be missing]\n";
const STREAMS: [Stream; 2] = [Stream::Stdout, Stream::Stderr];
/// Enough reads to empty the largest pipe. A daemon may write forever.
const LAST_READS_MAX: usize = 16;

#[derive(Default)]
pub(super) struct Kept {
    /// The runs outlive their worker by this time.
    pub keep_ms: u64,
    /// By token.
    pub runs: HashMap<u64, Entry>,
    tokens: HashMap<RunId, u64>,
}

pub(super) struct Entry {
    run: RunId,
    job: KeptJob,
    pub ends_with_lease: bool,
    timeout_s: Option<u32>,
    pub time_out_boot_ms: Option<u64>,
    events: Vec<KeptEvent>,
    /// The number of events that the connected worker has.
    events_sent: usize,
    pipes: [OwnedFd; 2],
    is_open: [bool; 2],
    mask: Option<Mask>,
    /// None while a worker reads the pipes.
    output: Option<Suspended>,
    backlog: Backlog,
    has_gap: bool,
}

impl Kept {
    pub fn insert(&mut self, order: &SpawnOrder<'_>, run: RunId, secrets: Vec<String>, pipes: [OwnedFd; 2]) {
        let entry = Entry {
            run,
            job: KeptJob::of(&order.spec),
            ends_with_lease: order.kill_on_lease_end,
            timeout_s: order.spec.timeout_s,
            time_out_boot_ms: None,
            events: KeptEvent::first(&order.spec),
            events_sent: 0,
            pipes,
            is_open: [true; 2],
            mask: Mask::resume(Secrets::of(secrets), MaskState::default()),
            output: None,
            backlog: Backlog::new(order.spec.max_output_bytes),
            has_gap: false,
        };
        self.tokens.insert(run, order.token);
        self.runs.insert(order.token, entry);
    }

    pub fn find(&mut self, run: RunId) -> Option<(u64, &mut Entry)> {
        let token = *self.tokens.get(&run)?;
        Some((token, self.runs.get_mut(&token)?))
    }

    pub fn remove(&mut self, token: u64) {
        if let Some(entry) = self.runs.remove(&token) {
            self.tokens.remove(&entry.run);
        }
    }

    /// Notes a report of the guardian to its own worker.
    pub fn note(&mut self, report: &Report) {
        if self.runs.is_empty() {
            return;
        }
        let (token, event) = match *report {
            Report::Refused { token, .. } => return self.remove(token),
            Report::Spawned { token, pid, start_time_ticks, at } => {
                if let Some(entry) = self.runs.get_mut(&token) {
                    entry.time_out_boot_ms = entry.timeout_s.map(|timeout_s| at.boot_ms + secs_to_ms(timeout_s) as u64);
                    entry.events.insert(0, KeptEvent::Started { pid, start_time_ticks, at: at.wall });
                }
                return;
            }
            // The frozen messages of a handover lack this limit.
            Report::Exceeded { limit: super::messages::Limit::WorkerMemory, .. } => return,
            Report::Exceeded { token, limit } => (token, KeptEvent::Exceeded(limit)),
            Report::Exited { token, end, at, is_last } => (token, KeptEvent::Exited { exit: end.into(), at: at.wall, is_last }),
            Report::Stopped { token, ref processes } => (token, KeptEvent::Stopped { processes: processes.clone() }),
            Report::Unkillable { token, ref processes } => (token, KeptEvent::Unkillable { processes: processes.clone() }),
            Report::Wrote { token, ref written } => (token, KeptEvent::Wrote(written.clone())),
            Report::GroupGone { token, usage } => (token, KeptEvent::Gone { at: Moment::now().wall, usage }),
            // The supervisor notes this with `Entry::stopping`.
            Report::LeaseOver { .. } => return,
            Report::Ready { .. } | Report::Hangs { .. } | Report::LeaseSet | Report::Leftover(_) | Report::Revoked { .. } => return,
        };
        if let Some(entry) = self.runs.get_mut(&token) {
            entry.events.push(event);
        }
    }
}

impl Entry {
    pub fn has_started(&self) -> bool {
        matches!(self.events.first(), Some(KeptEvent::Started { .. }))
    }

    /// Whether the guardian can do nothing more for the run.
    pub fn is_over(&self) -> bool {
        self.events.iter().any(|event| matches!(event, KeptEvent::Gone { .. } | KeptEvent::Unkillable { .. }))
    }

    pub fn kill_grace_ms(&self) -> u64 {
        secs_to_ms(self.job.kill_grace_s) as u64
    }

    /// Notes why the run is stopped. The first reason counts.
    pub fn stopping(&mut self, why: Ending) {
        if !self.events.iter().any(|event| matches!(event, KeptEvent::Stopping(_))) {
            self.events.push(KeptEvent::Stopping(why));
        }
    }

    /// A worker has the backlog, and reads the pipes.
    pub fn taken(&mut self) {
        (self.output, self.backlog) = (None, Backlog::new(self.job.max_output_bytes));
    }

    pub fn suspend(&mut self, state: MaskState, output: Suspended) {
        self.output = Some(output);
        if let Some(mask) = &mut self.mask {
            mask.set_state(state);
        }
    }

    /// The worker is gone. If it has not suspended the run, it may have read more than it has stored.
    pub fn lose_worker(&mut self) -> io::Result<()> {
        if self.output.is_none() {
            self.suspend(MaskState::AFTER_GAP, Suspended::default());
            self.backlog.push(Stream::Stderr, GAP);
            self.has_gap = true;
        }
        Ok(self.pipes.iter().try_for_each(|pipe| rustix::io::ioctl_fionbio(pipe, true))?)
    }

    /// The pipes that still have a writer or data, with their numbers for [`Entry::read`].
    pub fn open_pipes(&self) -> impl Iterator<Item = (usize, &OwnedFd)> {
        self.pipes.iter().enumerate().filter(|(pipe, _)| self.is_open[*pipe])
    }

    /// Reads once, without blocking.
    pub fn read(&mut self, pipe: usize) {
        let (mut buffer, stream) = ([0; BATCH_BYTES], STREAMS[pipe]);
        match (rustix::io::read(&self.pipes[pipe], &mut buffer), &mut self.mask) {
            (Err(Errno::AGAIN | Errno::INTR), _) => {}
            (Ok(0) | Err(_), _) => self.is_open[pipe] = false,
            (Ok(length), Some(mask)) => self.backlog.push(stream, &mask.push(stream, &buffer[..length])),
            (Ok(length), None) => self.backlog.push(stream, &buffer[..length]),
        }
    }

    /// Reads the rest of the output, and forgets the secrets.
    pub fn finish(&mut self) {
        for (pipe, stream) in STREAMS.into_iter().enumerate() {
            (0..LAST_READS_MAX).for_each(|_| self.read(pipe));
            if let Some(mask) = &mut self.mask {
                self.backlog.push(stream, &mask.finish(stream));
            }
        }
        self.mask = None;
    }

    /// Everything that the next worker needs.
    pub fn describe(&mut self) -> io::Result<Outbox> {
        let secrets = self.mask.as_ref().and_then(Mask::secrets).map(Secrets::to_hand_over).unwrap_or_default();
        let mask = self.mask.as_ref().map(Mask::state).unwrap_or_default();
        let output = self.output.clone().unwrap_or_default();
        let run = KeptRun { run: self.run, job: self.job.clone(), secrets, mask, output, has_gap: self.has_gap };
        let mut out = Outbox::of(&KeptReport::Run(run))?;
        out.fds = self.pipes.iter().map(OwnedFd::try_clone).collect::<io::Result<_>>()?;
        for (offset, stream, bytes) in self.backlog.segments() {
            frames::append(&mut out.bytes, &KeptReport::Output(OutputPart { offset, stream, bytes: bytes.to_vec() }))?;
        }
        self.events_sent = 0;
        self.append_news(&mut out)?;
        Ok(out)
    }

    /// Appends the events that the connected worker does not have.
    pub fn append_news(&mut self, out: &mut Outbox) -> io::Result<()> {
        let news = &self.events[std::mem::replace(&mut self.events_sent, self.events.len())..];
        news.iter().try_for_each(|event| frames::append(&mut out.bytes, &KeptReport::Event(self.run, event.clone())))
    }
}
