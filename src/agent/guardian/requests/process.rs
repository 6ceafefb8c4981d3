//! The process of a sender: one thread, and a task for each request. Nothing here blocks, so no request waits for another.

use std::collections::HashMap;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::panic::AssertUnwindSafe;
use std::process::ExitCode;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::{AbortHandle, Aborted, abortable};
use rustix::io::Errno;
use tokio::io::{AsyncWriteExt, Interest};
use tokio::net::UnixStream;
use tokio::net::unix::pipe;
use tokio::task::JoinSet;

use crate::guardian::frames::{self, Inbox, Outbox, Received, breach};
use crate::guardian::messages::{End, SpawnOrder};
use crate::http_request::{Clients, Sink, exchange};
use crate::open_files;
use chrono_flow_model::Stream;
use chrono_flow_platform::os::clock::boottime_ms;

use super::messages::{SenderOrder, SenderReport};

/// The name in `ps` and `top`.
const PROCESS_NAME: &std::ffi::CStr = c"chrono-requests";

/// The hidden subcommand, with the connection to the guardian as standard input. Returns when that is closed.
pub fn run_sender() -> ExitCode {
    let _ = rustix::thread::set_name(PROCESS_NAME);
    let run = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let served = runtime.block_on(serve());
        runtime.shutdown_background();
        served
    };
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("chrono-flow: this command is only for internal use by a worker: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn serve() -> io::Result<()> {
    let link = io::stdin().as_fd().try_clone_to_owned()?;
    rustix::net::sockopt::socket_type(&link)?;
    let link = UnixStream::from_std(link.into())?;
    let mut inbox = Inbox::new();
    let mut requests = Requests { open_files_max: open_files::raise_limit(), ..Requests::default() };
    loop {
        // Reports come last, so that many share one system call.
        tokio::select! {
            biased;
            received = link.async_io(Interest::READABLE, || inbox.receive(link.as_fd())) => match received? {
                Received::Some => requests.obey(&mut inbox)?,
                Received::Closed => return Ok(()),
            },
            Some(ended) = requests.tasks.join_next() => requests.end(ended?)?,
            sent = link.async_io(Interest::WRITABLE, || requests.out.send(link.as_fd())), if !requests.out.is_empty() => sent?,
        }
    }
}

#[derive(Default)]
struct Requests {
    clients: Arc<Clients>,
    tasks: JoinSet<(u64, End)>,
    /// By token.
    stops: HashMap<u64, AbortHandle>,
    out: Outbox,
    open_files_max: u64,
}

impl Requests {
    fn obey(&mut self, inbox: &mut Inbox) -> io::Result<()> {
        while let Some((frame, fds)) = inbox.next()? {
            match postcard::from_bytes(frame).map_err(|_| breach("an order that can't be read"))? {
                SenderOrder::Send(order) => self.begin(*order, frames::take_pair(fds)?)?,
                SenderOrder::Stop { token } => self.stops.get(&token).into_iter().for_each(AbortHandle::abort),
                SenderOrder::Probe => self.report(&SenderReport::Alive)?,
            }
        }
        Ok(())
    }

    fn begin(&mut self, order: SpawnOrder<'_>, output: [OwnedFd; 2]) -> io::Result<()> {
        let token = order.token;
        // This process may have been paused since the guardian's check (PROTOCOL E3).
        if boottime_ms() > order.not_after_boot_ms {
            return self.report(&SenderReport::TooLate { token });
        }
        if self.stops.len() as u64 >= open_files::requests_max(self.open_files_max) {
            return self.report(&SenderReport::Full { token, open_files_max: self.open_files_max });
        }
        let env: Vec<(String, String)> = order.env.iter().map(|&(name, value)| (name.into(), value.into())).collect();
        let job = order.spec.into_owned().http.ok_or_else(|| breach("a job without a request"))?;
        let mut pipes = Pipes::new(output)?;
        let clients = self.clients.clone();
        let (request, stop) = abortable(Box::pin(async move { exchange(&clients, &job, &env, &mut pipes).await }));
        // A request ends as its own process would have.
        self.tasks.spawn(AssertUnwindSafe(request).catch_unwind().map(move |result| match result {
            Ok(Ok(end)) => (token, End::Code(end.exit_code().into())),
            Ok(Err(Aborted)) => (token, End::Signal(libc::SIGTERM)),
            Err(_panic) => (token, End::Signal(libc::SIGABRT)),
        }));
        self.stops.insert(token, stop);
        self.report(&SenderReport::Began { token })
    }

    fn end(&mut self, (token, end): (u64, End)) -> io::Result<()> {
        self.stops.remove(&token);
        self.report(&SenderReport::Ended { token, end })
    }

    fn report(&mut self, report: &SenderReport) -> io::Result<()> {
        frames::append(&mut self.out.bytes, report)
    }
}

/// Standard output and standard error of a request.
struct Pipes([OwnedFd; 2]);

impl Pipes {
    fn new(pipes: [OwnedFd; 2]) -> io::Result<Pipes> {
        pipes.iter().try_for_each(|pipe| rustix::io::ioctl_fionbio(pipe, true))?;
        Ok(Pipes(pipes))
    }
}

impl Sink for Pipes {
    /// Few pipes are ever full, so the runtime watches one only while it is.
    async fn write(&mut self, stream: Stream, bytes: &[u8]) -> io::Result<()> {
        let pipe = &self.0[usize::from(stream == Stream::Stderr)];
        let written = match rustix::io::write(pipe, bytes) {
            Err(Errno::AGAIN) => 0,
            written => written?,
        };
        if written < bytes.len() {
            pipe::Sender::from_owned_fd_unchecked(pipe.try_clone()?)?.write_all(&bytes[written..]).await?;
        }
        Ok(())
    }
}
