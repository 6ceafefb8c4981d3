//! The guardians of earlier processes that still keep runs (PROTOCOL E6).
//!
//! Each has two entries in the folder `kept` of the data directory: a socket, and a file for its last results. Its agent has created
//! both, so a guardian with more rights opens no path, and only the agent's user can reach it.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::task::Poll;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::io::Interest;

use crate::guardian::descendants::leftover::Leftovers;
use crate::guardian::frames::{self, Inbox, Outbox, Received, breach};
use crate::guardian::handover::{KeptOrder, KeptReport, KeptRun, VERSION};
use crate::runs::{Ending, Exit, KeptEvent};
use chrono_flow_model::{OutputPart, RunId};
use chrono_flow_platform::os::clock::Moment;
use chrono_flow_platform::os::privacy;

const DIR: &str = "kept";
const SOCKET: &str = "socket";
const RESULTS: &str = "results";
/// Longer than a guardian needs to kill everything.
const ANSWER_WAIT: Timespec = Timespec { tv_sec: 20, tv_nsec: 0 };
const END_WAIT: Duration = Duration::from_secs(10);
/// A guardian with more unsent orders is paused, and gets no further leases.
const UNSENT_BYTES_MAX: usize = 1024 * 1024;

/// A run as its guardian hands it over.
pub(crate) struct Inherited {
    pub kept: KeptRun,
    /// None if the guardian has ended.
    pub pipes: Option<[OwnedFd; 2]>,
    pub backlog: Vec<OutputPart>,
    pub events: Vec<KeptEvent>,
}

#[derive(Default)]
pub(crate) struct Predecessors {
    living: Vec<Predecessor>,
    /// The sockets of those that have ended.
    ended: Vec<PathBuf>,
}

struct Predecessor {
    socket: PathBuf,
    link: tokio::net::UnixStream,
    inbox: Inbox,
    out: Outbox,
    /// Its runs, with the id and the start time of their main processes.
    runs: HashMap<RunId, (u32, u64)>,
}

impl Predecessors {
    /// Takes over all kept runs. Blocks. Must be called in a runtime, when the new guardian has the lock.
    pub fn take_over(data_dir: &Path, keep_ms: u64) -> Result<(Predecessors, Vec<Inherited>)> {
        let (dir, mut all, mut inherited) = (data_dir.join(DIR), Predecessors::default(), Vec::new());
        let entries = match fs::read_dir(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok((all, inherited)),
            entries => entries.with_context(|| format!("can't read {}", dir.display()))?,
        };
        for socket in entries.flatten().map(|entry| entry.path()).filter(|path| path.extension().is_some_and(|it| it == SOCKET)) {
            let found = Predecessor::connect(&socket, keep_ms);
            match found.with_context(|| format!("can't take over the runs of the guardian at {}", socket.display()))? {
                Some((predecessor, runs)) => {
                    all.living.push(predecessor);
                    inherited.extend(runs);
                }
                None => {
                    inherited.extend(read_results(&socket.with_extension(RESULTS)));
                    all.ended.push(socket);
                }
            }
        }
        Ok((all, inherited))
    }

    /// Creates the socket and the file by which later agents find the guardian of this one.
    pub fn register(data_dir: &Path) -> io::Result<[OwnedFd; 2]> {
        let dir = data_dir.join(DIR);
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&dir)?;
        let socket = dir.join(uuid::Uuid::new_v4().simple().to_string()).with_extension(SOCKET);
        let listener = by_short_path(&socket, UnixListener::bind)?;
        listener.set_nonblocking(true)?;
        Ok([listener.into(), privacy::open_file(&socket.with_extension(RESULTS))?.into()])
    }

    pub fn has_process(&self, process: (u32, u64)) -> bool {
        self.living.iter().any(|guardian| guardian.runs.values().any(|main| *main == process))
    }

    /// Sends an order to the guardian of this run. Returns it if none of them has the run.
    pub fn order(&mut self, run: RunId, order: KeptOrder) -> Option<KeptOrder> {
        let Some(guardian) = self.living.iter_mut().find(|guardian| guardian.runs.contains_key(&run)) else { return Some(order) };
        if matches!(order, KeptOrder::Release { .. }) {
            guardian.runs.remove(&run);
        }
        guardian.order(&order);
        None
    }

    pub fn set_lease(&mut self, end_boot_ms: u64, keep_ms: u64) {
        let reading = self.living.iter_mut().filter(|guardian| guardian.out.unsent() < UNSENT_BYTES_MAX);
        reading.for_each(|guardian| guardian.order(&KeptOrder::Lease { end_boot_ms, keep_ms }));
    }

    /// Sends the last order, and waits until the guardians have followed it, up to a limit.
    pub async fn end(mut self, last: KeptOrder) {
        self.living.iter_mut().for_each(|guardian| guardian.order(&last));
        let closed = std::future::poll_fn(|context| {
            self.living.retain_mut(|guardian| guardian.exchange(context, &mut Vec::new()).is_ok());
            if self.living.is_empty() { Poll::Ready(()) } else { Poll::Pending }
        });
        if tokio::time::timeout(END_WAIT, closed).await.is_err() {
            log::warn!("the guardian of an earlier process does not respond");
        }
    }

    /// Waits for events, and sends waiting orders meanwhile. The journal must have all earlier events, because this also removes the
    /// files of guardians that have ended.
    pub async fn events(&mut self) -> Vec<(RunId, KeptEvent)> {
        std::future::poll_fn(|context| {
            let mut events = Vec::new();
            let gone: Vec<Predecessor> = self.living.extract_if(.., |guardian| guardian.exchange(context, &mut events).is_err()).collect();
            for guardian in gone {
                events.extend(lose(guardian.runs));
                self.ended.push(guardian.socket);
            }
            for socket in self.ended.drain(..) {
                let _ = [socket.with_extension(RESULTS), socket].map(fs::remove_file); // Otherwise the next start tries again.
            }
            if events.is_empty() { Poll::Pending } else { Poll::Ready(events) }
        })
        .await
    }
}

/// Ends the runs of a guardian that was killed. Their keepers kill them, unless those have died, too.
fn lose(runs: HashMap<RunId, (u32, u64)>) -> impl Iterator<Item = (RunId, KeptEvent)> {
    let mut leftovers = Leftovers::default();
    runs.into_iter().flat_map(move |(run, (pid, start_time_ticks))| {
        leftovers.kill(pid, start_time_ticks, |_| true);
        let at = Moment::now().wall;
        let exited = KeptEvent::Exited { exit: Exit::Signal(libc::SIGKILL), at, is_last: true };
        [KeptEvent::Stopping(Ending::GuardianLost), exited, KeptEvent::Gone { at, usage: None }].map(|event| (run, event))
    })
}

impl Predecessor {
    /// None if the guardian has ended.
    fn connect(socket: &Path, keep_ms: u64) -> io::Result<Option<(Predecessor, Vec<Inherited>)>> {
        let link = match by_short_path(socket, UnixStream::connect) {
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => return Ok(None),
            link => link?,
        };
        let (mut inbox, mut inherited) = (Inbox::new(), Vec::new());
        while !read_runs(&mut inbox, &mut inherited)? {
            if rustix::io::retry_on_intr(|| poll(&mut [PollFd::new(&link, PollFlags::IN)], Some(&ANSWER_WAIT)))? == 0 {
                return Err(io::Error::other("it does not respond. If a process named chrono-guardian is paused, send it SIGCONT"));
            }
            match inbox.receive(link.as_fd()) {
                Ok(Received::Some) => {}
                Err(error) if error.kind() != io::ErrorKind::ConnectionReset => return Err(error),
                Ok(Received::Closed) | Err(_) => return Ok(None),
            }
        }
        Outbox::of(&KeptOrder::Take { keep_ms })?.send(link.as_fd())?;
        let main = |run: &Inherited| match *run.events.first()? {
            KeptEvent::Started { pid, start_time_ticks, .. } => Some((run.kept.run, (pid, start_time_ticks))),
            _ => None,
        };
        link.set_nonblocking(true)?;
        let (link, runs) = (tokio::net::UnixStream::from_std(link)?, inherited.iter().filter_map(main).collect());
        Ok(Some((Predecessor { socket: socket.to_owned(), link, inbox, out: Outbox::default(), runs }, inherited)))
    }

    /// `exchange` sends the rest, and notices a broken connection.
    fn order(&mut self, order: &KeptOrder) {
        let _ = frames::append(&mut self.out.bytes, order).and_then(|()| self.out.send(self.link.as_fd()));
    }

    /// Sends and receives as much as possible. Fails if the connection is closed.
    fn exchange(&mut self, context: &mut std::task::Context<'_>, events: &mut Vec<(RunId, KeptEvent)>) -> io::Result<()> {
        let Predecessor { link, inbox, out, .. } = self;
        while !out.is_empty() && link.poll_write_ready(context)?.is_ready() {
            if link.try_io(Interest::WRITABLE, || out.send(link.as_fd())).is_err_and(|error| error.kind() != io::ErrorKind::WouldBlock) {
                *out = Outbox::default(); // Its last events can still be read.
            }
        }
        loop {
            while let Some((frame, _)) = inbox.next()? {
                let Ok(KeptReport::Event(run, event)) = postcard::from_bytes(frame) else {
                    return Err(breach("a report that can't be read"));
                };
                events.push((run, event));
            }
            if link.poll_read_ready(context)?.is_pending() {
                return Ok(());
            }
            match link.try_io(Interest::READABLE, || inbox.receive(link.as_fd())) {
                Ok(Received::Closed) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
                _ => {}
            }
        }
    }
}

/// Adds the received frames to `runs`. Returns whether they are complete.
fn read_runs(inbox: &mut Inbox, runs: &mut Vec<Inherited>) -> io::Result<bool> {
    while let Some((frame, fds)) = inbox.next()? {
        match (postcard::from_bytes(frame), runs.last_mut()) {
            (Ok(KeptReport::Hello { version: VERSION }), _) => {}
            (Ok(KeptReport::Hello { .. }), _) => {
                return Err(breach("it is from a newer version. Use that version until its runs have ended"));
            }
            (Ok(KeptReport::Run(kept)), _) => {
                runs.push(Inherited { kept, pipes: frames::take_pair(fds).ok(), backlog: Vec::new(), events: Vec::new() });
            }
            (Ok(KeptReport::Output(part)), Some(run)) => run.backlog.push(part),
            (Ok(KeptReport::Event(_, event)), Some(run)) => run.events.push(event),
            (Ok(KeptReport::Complete), _) => return Ok(true),
            _ => return Err(breach("a report that can't be read")),
        }
    }
    Ok(false)
}

/// The runs that had ended when their guardian did. The journal has the others, which are lost.
fn read_results(path: &Path) -> Vec<Inherited> {
    let mut runs = Vec::new();
    if let Err(error) = fs::read(path).and_then(|bytes| read_runs(&mut Inbox::of(bytes), &mut runs)) {
        log::warn!("can't read the results of kept runs in {}: {error}", path.display());
    }
    runs.retain(|run| run.events.iter().any(|event| matches!(event, KeptEvent::Gone { .. })));
    runs
}

/// The address of a socket has at most 107 bytes, and the path of a data directory can be longer.
fn by_short_path<T>(socket: &Path, open: impl FnOnce(PathBuf) -> io::Result<T>) -> io::Result<T> {
    let dir = File::open(socket.with_file_name(""))?;
    open(Path::new("/proc/self/fd").join(dir.as_raw_fd().to_string()).join(socket.file_name().unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runs::KeptJob;
    use chrono_flow_model::{JobSpec, Stream, UnixMs};

    /// A file of results with a run for each output, and the offsets at which the runs end.
    fn results(outputs: &[Vec<u8>]) -> (Vec<u8>, Vec<usize>) {
        let (mut file, mut ends) = (Outbox::of(&KeptReport::Hello { version: VERSION }).unwrap().bytes, Vec::new());
        for (number, bytes) in (0..).zip(outputs) {
            let (run, job) = (RunId(uuid::Uuid::from_u128(number)), KeptJob::of(&JobSpec::default()));
            let kept = KeptRun { run, job, secrets: Vec::new(), mask: Default::default(), output: Default::default(), has_gap: false };
            let part = OutputPart { offset: 0, stream: Stream::Stdout, bytes: bytes.clone() };
            let gone = KeptEvent::Gone { at: UnixMs(1), usage: None };
            for report in [KeptReport::Run(kept), KeptReport::Output(part), KeptReport::Event(run, gone)] {
                frames::append(&mut file, &report).unwrap();
            }
            ends.push(file.len());
        }
        (file, ends)
    }

    fn outputs_in(bytes: &[u8]) -> Vec<Vec<u8>> {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, bytes).unwrap();
        read_results(file.path()).into_iter().map(|run| run.backlog.into_iter().flat_map(|part| part.bytes).collect()).collect()
    }

    proptest::proptest! {
        #![proptest_config(proptest::test_runner::Config {
            cases: 256, rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..Default::default()
        })]

        #[test]
        fn a_cut_or_damaged_file_keeps_the_results_before_that_place(outputs: [Vec<u8>; 3], place: proptest::sample::Index, byte: u8) {
            let (mut file, ends) = results(&outputs);
            assert_eq!(outputs_in(&file), outputs);
            let at = place.index(file.len());
            let whole = &outputs[..ends.partition_point(|end| *end <= at)];
            assert_eq!(outputs_in(&file[..at]), whole);
            file[at] = byte;
            assert!(outputs_in(&file).starts_with(whole));
        }
    }
}
