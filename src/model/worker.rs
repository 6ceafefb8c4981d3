//! A worker as the API shows it, the reasons to refuse one, and the version of a node.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::containers::Backend;
use super::text::shell::operand;
use super::{ClusterId, NotInvited, SessionId, UnixMs, WorkerId};

pub use crate::rights::invitation::Stay;
pub use crate::version::NodeVersion;

/// The name of the worker inside a server without `--role`.
pub const OWN_WORKER: &str = "standalone";
/// In a `worker_selector`, this label stands for the name of each worker that has no such label.
pub const NAME_LABEL: &str = "worker";
/// A reason repeats at most this much of a worker's label.
const LABEL_CHARS_MAX: usize = 300;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum WorkerState {
    /// It takes runs.
    Ready,
    /// It takes no new runs, because it is stopping or somebody drains it.
    Draining,
    /// Its clock is wrong, so it gets no runs.
    BadClock,
    /// It does not respond.
    Unreachable,
    /// It takes no new runs. `trouble` has the reason.
    Blocked,
    /// The controllers don't let it in. `refusal` has the reason.
    Refused,
}

/// The ledger's note of a worker that is away. A format.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Absence {
    /// This session has ended, although its worker had not announced a stop.
    Vanished(SessionId),
    /// Its session was dropped after a day.
    GivenUp { at: UnixMs, labels: BTreeMap<String, String> },
}

/// A worker as users read it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct WorkerInfo {
    /// The name of the worker.
    pub id: WorkerId,
    /// The address at which the worker listens for controllers of release 2. Empty if it only dials out.
    pub address: String,
    /// The labels of the worker.
    pub labels: BTreeMap<String, String>,
    /// The names of the labels that an admin has set or removed. For these, `--label` of the worker has no effect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changed_labels: Vec<String>,
    /// The worker may only run the jobs of these folders. Empty: all jobs.
    pub folders: Vec<Box<str>>,
    /// The back end for jobs with `container` (`--containers`). null: the worker gets no such jobs.
    #[serde(default)]
    pub containers: Option<Backend>,
    /// Whether the worker gets only jobs with `container`, because it has `--containers` but no `--run-as`.
    #[serde(default)]
    pub only_containers: bool,
    /// How many commands the worker runs at once.
    pub slots: u32,
    /// The number of commands that are running on the worker. For a silent worker, those that may be running.
    pub running: u32,
    /// How many runs wait on the worker for their start.
    pub staged: u32,
    /// The state of the worker.
    pub state: WorkerState,
    /// Why the worker takes no runs.
    pub trouble: Option<String>,
    /// When the lease of the worker ends. Each heartbeat renews it.
    pub lease_expires_at: Option<UnixMs>,
    /// The version of Chrono-Flow on the worker. null: unknown.
    #[serde(default)]
    pub version: Option<String>,
    /// The commit of that version. null: unknown.
    #[serde(default)]
    pub git_commit: Option<String>,
    /// Whether the worker has joined by an invitation that is not revoked.
    #[serde(default)]
    pub invited: bool,
    /// What the absence of the worker means.
    #[serde(default)]
    pub stay: Stay,
    /// Why a controller has refused a worker with this name in the last five minutes. Another worker with the name may be ready.
    #[serde(default)]
    pub refusal: Option<WorkerRefusal>,
}

impl WorkerInfo {
    /// A worker of which only the name is known.
    #[doc(hidden)]
    pub fn named(id: WorkerId, state: WorkerState) -> WorkerInfo {
        WorkerInfo {
            id,
            address: String::new(),
            labels: BTreeMap::new(),
            changed_labels: Vec::new(),
            folders: Vec::new(),
            containers: None,
            only_containers: false,
            slots: 0,
            running: 0,
            staged: 0,
            state,
            trouble: None,
            lease_expires_at: None,
            version: None,
            git_commit: None,
            invited: false,
            stay: Stay::default(),
            refusal: None,
        }
    }

    /// Whether it matches the `worker_selector` of the job.
    #[doc(hidden)]
    pub fn matches(&self, job: &super::JobSpec) -> bool {
        selects(&job.worker_selector, &self.id, &self.labels)
    }

    /// Whether `--containers`, or the lack of it, lets the worker get this job.
    #[doc(hidden)]
    pub fn runs_kind_of(&self, job: &super::JobSpec) -> bool {
        if job.container.is_some() { self.containers.is_some() } else { !self.only_containers }
    }

    /// Whether it has a session, and responds.
    #[doc(hidden)]
    pub fn is_connected(&self) -> bool {
        !matches!(self.state, WorkerState::Unreachable | WorkerState::Refused)
    }
}

/// A change of the labels of a worker.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(example = serde_json::json!({"set": {"zone": "eu"}, "remove": ["gpu"]}))]
pub struct LabelChange {
    /// The labels to add or to replace.
    #[serde(default)]
    #[schemars(schema_with = "super::jobs::spec::labels")]
    pub set: BTreeMap<String, String>,
    /// The names of the labels to remove.
    #[serde(default)]
    #[schemars(length(max = super::limits::LABELS_MAX))]
    pub remove: Vec<String>,
    /// First undo all earlier changes, so that the worker has the labels that it has started with.
    #[serde(default)]
    pub reset: bool,
}

/// By the name of a label: its new value, or None if it is removed.
type Overrides = BTreeMap<String, Option<String>>;

impl LabelChange {
    /// `is_own` tells whether the worker has started with a label. Only these need a note that they are removed.
    #[doc(hidden)]
    pub fn applied_to(self, mut overrides: Overrides, is_own: impl Fn(&str) -> bool) -> Overrides {
        overrides.retain(|name, _| !self.reset && !self.remove.contains(name));
        overrides.extend(self.remove.into_iter().filter(|name| is_own(name)).map(|name| (name, None)));
        overrides.extend(self.set.into_iter().map(|(name, value)| (name, Some(value))));
        overrides
    }
}

/// The refusal of a worker.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct WorkerRefusal {
    /// Why the worker is refused.
    pub reason: String,
    /// The steps that can help.
    pub advice: String,
    /// When the worker last tried. Updated every 30 seconds.
    pub tried_at: UnixMs,
}

/// A reason to refuse a worker that retrying does not remove.
#[derive(Clone, Debug)]
pub enum RefusalCause {
    Invitation(NotInvited),
    NoInvitation,
    /// Another machine has joined under its name.
    Replaced,
    /// A label outside its invitation, as `name=value`.
    Label(String),
    ForeignRuns,
    DataDirOf(WorkerId),
    Copy,
    NameInUse,
    OtherCluster(ClusterId),
    OtherProtocol(u32),
}

impl RefusalCause {
    /// The rest of a sentence that begins with the worker.
    pub fn predicate(&self) -> String {
        match self {
            Self::Invitation(NotInvited::Unknown) => "shows an invitation that was revoked".into(),
            Self::Invitation(NotInvited::Expired) => "shows an invitation that has expired".into(),
            Self::Invitation(NotInvited::UsedUp) => "shows an invitation that is already used".into(),
            Self::Invitation(NotInvited::OtherName) => "shows an invitation for another name".into(),
            Self::NameInUse | Self::Invitation(NotInvited::NameInUse) => "has the name of a worker that is still connected".into(),
            Self::NoInvitation => "has no valid invitation".into(),
            Self::Replaced => "has no valid invitation, because another machine has joined under its name".into(),
            Self::Label(label) => format!("may not have the label {label:.LABEL_CHARS_MAX$}, because its invitation does not contain it"),
            Self::ForeignRuns => "has runs of jobs that it may not run".into(),
            Self::DataDirOf(other) => format!("uses the data directory of worker {other}"),
            Self::Copy => "has a copy of the data directory of a worker that is connected".into(),
            Self::OtherCluster(other) => format!("has a data directory of another cluster ({other})"),
            Self::OtherProtocol(version) => format!("uses version {version} of the protocol, which the controllers don't"),
        }
    }

    pub fn advice(&self, worker: &WorkerId) -> String {
        let invite = |first: &str| format!("{first}: chrono-flow worker invite {}", operand(&worker.0));
        match self {
            Self::Invitation(NotInvited::OtherName) => invite("Correct its --node-id, or invite it under this name"),
            Self::NameInUse | Self::Invitation(NotInvited::NameInUse) => {
                "Give one of them another --node-id. If the first one is gone, its session ends within 20 s.".into()
            }
            Self::Invitation(_) | Self::NoInvitation => invite("Stop it, or start it with a new invitation"),
            Self::Replaced => "Stop it, or give it another --node-id and an empty --data-dir.".into(),
            Self::Label(_) => invite("Remove this --label, or invite it again with all its labels"),
            Self::ForeignRuns => invite("Invite it again for the folders of these jobs"),
            Self::DataDirOf(_) => "Give it another --data-dir.".into(),
            Self::Copy => "Stop it. Each worker needs an empty --data-dir and a name of its own.".into(),
            Self::OtherCluster(_) => "Correct its --controllers, or start it with an empty --data-dir.".into(),
            Self::OtherProtocol(_) => "Install the version of the controllers on it.".into(),
        }
    }
}

/// Whether a `worker_selector` chooses the worker with this name and these labels.
pub fn selects(selector: &BTreeMap<String, String>, worker: &WorkerId, labels: &BTreeMap<String, String>) -> bool {
    selector.iter().all(|(name, value)| label_of(name, worker, labels) == Some(value))
}

/// A selector as people write it.
pub fn selector_text(selector: &BTreeMap<String, String>) -> String {
    Vec::from_iter(selector.iter().map(|(name, value)| format!("{name}={value}"))).join(", ")
}

pub fn label_of<'a>(name: &str, worker: &'a WorkerId, labels: &'a BTreeMap<String, String>) -> Option<&'a String> {
    labels.get(name).or((name == NAME_LABEL).then_some(&worker.0))
}

/// Whether these labels match the `worker_selector` of the job, whatever the name of their worker is.
pub fn has_labels(job: &super::JobSpec, labels: &BTreeMap<String, String>) -> bool {
    job.worker_selector.iter().all(|(name, value)| labels.get(name) == Some(value))
}
