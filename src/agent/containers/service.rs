//! The calls that each back end has, and their answers.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use tokio::sync::watch;

use crate::runs::Limit;
use chrono_flow_model::{Stream, UnixMs};

use super::plan::{ContainerAddress, ContainerPlan};

/// The timeout of a call that only asks.
pub const ASK_WAIT: Duration = Duration::from_secs(10);
/// The timeout of a call that makes or starts something.
pub const MAKE_WAIT: Duration = Duration::from_secs(60);
/// The pause before a failed call is repeated.
pub const AGAIN: Duration = Duration::from_secs(1);

/// The reason why a start waits, for people.
pub type Progress = watch::Sender<String>;

/// A failed call, with a sentence for people.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Fault {
    /// It had no effect, and may work later.
    #[error("{0}")]
    Busy(String),
    /// It may have had an effect, or may still have one.
    #[error("{0}")]
    Unanswered(String),
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    Missing(String),
    #[error("{0}")]
    Exists(String),
}

/// None in place of [`Fault::Missing`].
pub fn found<T>(result: Result<T, Fault>) -> Result<Option<T>, Fault> {
    match result {
        Err(Fault::Missing(_)) => Ok(None),
        other => other.map(Some),
    }
}

/// The state of a container after its start was requested. The texts are for people.
#[derive(Clone, PartialEq, Debug)]
pub enum State {
    /// It will start by itself.
    Pending(String),
    /// The back end keeps trying, but that can't help.
    Hopeless(String),
    /// It starts only if a request is still on its way.
    Created,
    Running {
        since: UnixMs,
    },
    /// Somebody else is ending it, with its grace.
    Terminating(String),
    /// It may be running.
    Unknown(String),
    Exited(Box<Exited>),
    /// Its command has not run, and never will.
    NeverRan(String),
    /// The back end has killed it, and has kept no exit code.
    Killed(String),
    /// It does not run any more, and its result is gone.
    Removed(String),
}

#[derive(Clone, PartialEq, Debug)]
pub struct Exited {
    pub code: i32,
    /// By the clock of the back end.
    pub started_at: UnixMs,
    pub finished_at: UnixMs,
    /// With this, no exit code is a success.
    pub interruption: Option<Interruption>,
    /// The content of the file with its values, or why it can't be read.
    pub values: Result<Vec<u8>, String>,
    pub image_digest: Option<String>,
}

#[derive(Clone, PartialEq, Debug)]
pub enum Interruption {
    Memory(String),
    Deadline,
    Outside(String),
}

impl Interruption {
    /// For an exit whose cause the back end does not name.
    pub fn guess(code: i64, has_memory_limit: bool) -> Option<Interruption> {
        const EXIT_BY_SIGKILL: i64 = 137;
        let why = || Interruption::Memory(format!("it was killed: by somebody, or because {} or another limit", Limit::Memory.error()));
        (has_memory_limit && code == EXIT_BY_SIGKILL).then(why)
    }
}

/// A piece of a log.
pub struct Entry {
    pub at_ns: i64,
    pub stream: Stream,
    pub bytes: Bytes,
}

impl Entry {
    /// Reads a time, a blank and the text, as all back ends send them.
    pub fn parse(stream: Stream, line: Bytes) -> Result<Entry, Fault> {
        let time = line.split(|byte| *byte == b' ').next().filter(|time| time.len() < line.len()).unwrap_or_default();
        let at = str::from_utf8(time).ok().and_then(|time| time.parse::<jiff::Timestamp>().ok());
        let at_ns = at.and_then(|at| i64::try_from(at.as_nanosecond()).ok());
        // A kubelet sends its own errors in this way.
        let at_ns = at_ns.ok_or_else(|| Fault::Busy("a line of the log has no time".into()))?;
        Ok(Entry { at_ns, stream, bytes: line.slice(time.len() + 1..) })
    }
}

pub type Entries = BoxStream<'static, Result<Entry, Fault>>;

#[async_trait]
pub trait Service: Send + Sync {
    /// Checks a plan against this machine, and adds what only this back end knows. Blocks.
    fn complete(&self, plan: &mut ContainerPlan) -> Result<(), String>;
    /// Does all that can be done without running the command. Can be repeated.
    async fn prepare(&self, plan: &ContainerPlan, progress: &Progress) -> Result<(), Fault>;
    /// A second call may run the command again.
    async fn start(&self, plan: &ContainerPlan) -> Result<(), Fault>;
    /// The state now, and after each change. Never ends.
    fn states<'a>(&'a self, place: &'a ContainerAddress) -> BoxStream<'a, State>;
    /// The log from this Unix time on. Unless it `follows`, it ends with the entries that exist now.
    async fn log(&self, place: &ContainerAddress, since_s: Option<i64>, follows: bool) -> Result<Entries, Fault>;
    /// The time of the first entry in the newest file of the log. Only for a back end that loses entries when it begins a file.
    async fn newest_log_file_ns(&self, _: &ContainerAddress) -> Result<Option<i64>, Fault> {
        Ok(None)
    }
    /// Whether the daemon may have been restarted after this time, under running containers. It loses some of their output then.
    async fn may_have_restarted(&self, _since: UnixMs) -> Result<bool, Fault> {
        Ok(false)
    }
    /// The variables of the container, at least those with secrets.
    async fn variables(&self, place: &ContainerAddress) -> Result<BTreeMap<String, String>, Fault>;
    /// Asks a running container to end. Its log and its exit code stay.
    async fn stop(&self, place: &ContainerAddress, is_grace_over: bool) -> Result<(), Fault>;
    /// Keeps a container from starting. Returns whether that is certain now.
    async fn withdraw(&self, place: &ContainerAddress) -> Result<bool, Fault>;
    /// Stops what still runs beside a container that has ended.
    async fn stop_sidecars(&self, _: &ContainerAddress) -> Result<(), Fault> {
        Ok(())
    }
    /// Removes all that is left of a run. Returns false while it is still being stopped.
    async fn remove(&self, place: &ContainerAddress) -> Result<bool, Fault>;
    /// All that has the label of this owner.
    async fn list(&self, owner: &str) -> Result<Vec<ContainerAddress>, Fault>;
}
