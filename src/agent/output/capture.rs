//! Reads the output of all running commands on the agent's thread, without a task or a thread for each run.
//!
//! One epoll set holds all pipes, and the runtime watches that set. Pipes are read in the order in which they became readable. If two fill
//! at the same time, their order is unknown. `buffer` stores the bytes.

use std::collections::HashMap;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Instant;

use rustix::event::{Timespec, epoll};
use rustix::fs::{Mode, fchmod};
use rustix::pipe::{PipeFlags, pipe_with};
use tokio::io::unix::AsyncFd;

use crate::runs::Token;
use chrono_flow_model::Stream;
use chrono_flow_platform::os::readiness;

/// The size of one read: a full pipe.
const READ_BYTES: usize = 64 * 1024;
/// How many readable pipes one call of epoll reports.
const READY_MAX: usize = 32;
const NO_WAIT: Timespec = Timespec { tv_sec: 0, tv_nsec: 0 };

/// The events of `read_ready`.
pub enum Event<'a> {
    Data(Token, Stream, &'a [u8]),
    /// Both pipes are closed.
    Closed(Token),
}

/// The reading end of a pipe.
struct Pipe {
    fd: OwnedFd,
    /// The epoll set, if a guardian has this end, too. Closing it then does not remove it from the set.
    shared_in: Option<Arc<AsyncFd<OwnedFd>>>,
}

impl Drop for Pipe {
    fn drop(&mut self) {
        if let Some(set) = &self.shared_in {
            let _ = epoll::delete(set.get_ref(), &self.fd);
        }
    }
}

pub struct Capture {
    epoll: Arc<AsyncFd<OwnedFd>>,
    pipes: HashMap<Token, [Option<Pipe>; 2]>,
    buffer: Box<[u8]>,
    /// The readable pipes that wait for their turn, the next one last.
    ready: Vec<epoll::Event>,
}

impl Capture {
    /// Must be called in a runtime with IO.
    pub fn new() -> io::Result<Capture> {
        let epoll = Arc::new(readiness::watch(epoll::create(epoll::CreateFlags::CLOEXEC)?)?);
        Ok(Capture { epoll, pipes: HashMap::new(), buffer: vec![0; READ_BYTES].into_boxed_slice(), ready: Vec::with_capacity(READY_MAX) })
    }

    /// Opens the two pipes of a run. Returns the command's ends: standard output and standard error. If `is_shared`, also returns
    /// copies of the reading ends.
    pub fn open(&mut self, token: Token, is_shared: bool) -> io::Result<([OwnedFd; 2], Option<[OwnedFd; 2]>)> {
        let (stdout, stdout_end) = pipe_with(PipeFlags::CLOEXEC)?;
        let (stderr, stderr_end) = pipe_with(PipeFlags::CLOEXEC)?;
        // A command of another user opens the pipes again through `/dev/stdout` and `/dev/stderr`. No other process can reach them there.
        for end in [&stdout_end, &stderr_end] {
            fchmod(end, Mode::from_raw_mode(0o666))?;
        }
        let copies = if is_shared { Some([stdout.try_clone()?, stderr.try_clone()?]) } else { None };
        self.watch(token, [stdout, stderr], is_shared)?;
        Ok(([stdout_end, stderr_end], copies))
    }

    /// Reads these pipes from now on.
    pub fn watch(&mut self, token: Token, pipes: [OwnedFd; 2], is_shared: bool) -> io::Result<()> {
        let pipes = pipes.map(|fd| Pipe { fd, shared_in: is_shared.then(|| self.epoll.clone()) });
        for (index, pipe) in (0..).zip(&pipes) {
            epoll::add(self.epoll.get_ref(), &pipe.fd, epoll::EventData::new_u64(token << 1 | index), epoll::EventFlags::IN)?;
        }
        self.pipes.insert(token, pipes.map(Some));
        Ok(())
    }

    /// Stops reading the pipes of a run. There will be no `Closed` event.
    pub fn close(&mut self, token: Token) {
        self.pipes.remove(&token);
    }

    /// Waits until a pipe is readable or closed.
    pub async fn readable(&self) -> io::Result<()> {
        if !self.ready.is_empty() {
            return Ok(());
        }
        // The set stays ready until `read_ready` finds nothing more.
        self.epoll.readable().await.map(|mut guard| guard.retain_ready())
    }

    /// Reads the readable pipes in turn, at least one, and stops at `until`. Returns whether more may be readable.
    pub fn read_ready(&mut self, until: Instant, mut handle: impl FnMut(Event<'_>)) -> io::Result<bool> {
        loop {
            if self.ready.is_empty() {
                self.find_ready()?;
            }
            let Some(epoll::Event { flags, data: key, .. }) = self.ready.pop() else { return Ok(false) };
            let (token, stream) = (key.u64() >> 1, if key.u64() & 1 == 1 { Stream::Stderr } else { Stream::Stdout });
            read_pipe(&mut self.pipes, &mut self.buffer, token, stream, flags, &mut handle)?;
            if Instant::now() >= until {
                return Ok(true);
            }
        }
    }

    fn find_ready(&mut self) -> io::Result<()> {
        let mut readable = futures::FutureExt::now_or_never(self.epoll.readable()).transpose()?;
        match epoll::wait(self.epoll.get_ref(), rustix::buffer::spare_capacity(&mut self.ready), Some(&NO_WAIT)) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        if let Some(guard) = readable.as_mut().filter(|_| self.ready.is_empty()) {
            guard.clear_ready();
        }
        self.ready.reverse();
        Ok(())
    }

    /// Reads the remaining output of a run before its pipes are dropped.
    pub fn read_rest(&mut self, token: Token, mut handle: impl FnMut(Event<'_>)) -> io::Result<()> {
        for (stream, index) in [(Stream::Stdout, 0), (Stream::Stderr, 1)] {
            // Reads no more than a pipe can hold, because a daemon may write forever.
            let mut left = 1024 * 1024 / READ_BYTES;
            while let Some(pipe) = self.pipes.get(&token).and_then(|pipes| pipes[index].as_ref())
                && left > 0
                && rustix::io::ioctl_fionread(&pipe.fd)? > 0
            {
                read_pipe(&mut self.pipes, &mut self.buffer, token, stream, epoll::EventFlags::IN, &mut handle)?;
                left -= 1;
            }
        }
        Ok(())
    }
}

/// Reads a pipe that epoll reported, so the read does not block. Reads again to notice the end, if all writers are gone.
fn read_pipe(
    pipes: &mut HashMap<Token, [Option<Pipe>; 2]>,
    buffer: &mut [u8],
    token: Token,
    stream: Stream,
    flags: epoll::EventFlags,
    handle: &mut impl FnMut(Event<'_>),
) -> io::Result<()> {
    let Some(ends) = pipes.get_mut(&token) else { return Ok(()) };
    let end = &mut ends[usize::from(stream == Stream::Stderr)];
    let Some(pipe) = end else { return Ok(()) };
    loop {
        match rustix::io::read(&pipe.fd, &mut *buffer) {
            Ok(0) => {
                *end = None;
                if ends.iter().all(Option::is_none) {
                    pipes.remove(&token);
                    handle(Event::Closed(token));
                }
                return Ok(());
            }
            Ok(length) => {
                handle(Event::Data(token, stream, &buffer[..length]));
                if length == buffer.len() || !flags.contains(epoll::EventFlags::HUP) {
                    return Ok(());
                }
            }
            Err(rustix::io::Errno::AGAIN) => return Ok(()),
            Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}
