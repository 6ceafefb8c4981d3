//! The container of a run, in the terms that all back ends share. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::guardian::script_name;
use crate::runs::Launch;
use chrono_flow_model::containers::{Container, Image, OWN_DIR};
use chrono_flow_model::{Action, ClusterId, Epoch, RunId};

use super::registry::Credentials;

pub const OWNER_LABEL: &str = "chrono-flow/owner";
/// The job's name is no valid value of a label in Kubernetes, so it is an annotation there.
pub const JOB_LABEL: &str = "chrono-flow/job";
const RUN_LABEL: &str = "chrono-flow/run";
/// The first line of a log whose beginning can get lost.
pub const FIRST_LINE: &str = "chrono-flow: the run begins";
/// As process 1, a shell ignores SIGTERM. This script passes it on, and waits for all processes, because they die with process 1.
/// Then it never returns 0, because the worker can't see that somebody else has stopped the container.
const PASS_ON_SIGTERM: &str = r#"stop() {
  trap "" TERM; kill 0; wait $!; code=$?
  while kill -0 -1; do sleep 1; done
  exit $((code ? code : 143))
}
trap "stop 2>/dev/null" TERM; "$@" & wait $!"#;
/// Podman does not report that the kernel has killed a child, and containerd can report it too late. The container's control group counts
/// that, in version 2 or 1. Only for a container with its own group. If the count does not begin at 0, it is that of others.
pub const FAIL_AFTER_MEMORY_KILL: &str = r#"was_killed() {
  for file in memory.events memory/memory.oom_control; do
    while read -r line; do case $line in "oom_kill "[1-9]*) return 0; esac; done </sys/fs/cgroup/$file
  done
  return 1
}
(was_killed) 2>/dev/null ||
  trap 'if was_killed 2>/dev/null; then echo "chrono-flow: the kernel has killed a process for its memory" >&2; exit 137; fi' EXIT
"#;

/// The address of a container.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct ContainerAddress {
    /// Empty outside of Kubernetes.
    pub namespace: String,
    pub name: String,
}

/// With the epoch, a run that has moved does not meet the container that its last worker has prepared.
pub fn name_of(cluster: ClusterId, launch: &Launch, epoch: Epoch) -> String {
    format!("chrono-{:08x}-{}-{}-{epoch}", cluster.0.as_fields().0, launch.run, launch.origin.attempt)
}

/// The end of a log whose end can get lost. It has the id, because a command may print the log of another run.
pub fn last_line(run: RunId) -> String {
    format!("chrono-flow: the run {run} ends\n")
}

pub fn values_path() -> String {
    format!("{OWN_DIR}/values")
}

pub struct ContainerPlan {
    pub place: ContainerAddress,
    pub owner: String,
    pub launch: Arc<Launch>,
    pub container: Container,
    pub image: Image,
    pub login: Option<Credentials>,
    /// The job may use the image without asking its registry.
    pub may_use_cache: bool,
    pub env: Vec<Variable>,
    /// Docker and Podman. None for the user of the image.
    pub user: Option<Account>,
    /// Kubernetes.
    pub pod: Value,
}

pub struct Variable {
    pub name: String,
    pub value: String,
    pub is_secret: bool,
}

pub struct Account {
    pub uid: u32,
    pub gid: u32,
    pub groups: Vec<u32>,
}

impl ContainerPlan {
    pub fn labels(&self) -> BTreeMap<&'static str, String> {
        [(OWNER_LABEL, self.owner.clone()), (RUN_LABEL, self.launch.run.to_string())].into()
    }

    /// The path and the text of the file that the job's `shell` reads.
    pub fn script(&self) -> Option<(String, &str)> {
        let job = &self.launch.spec;
        let program = job.shell.as_deref()?.split_whitespace().next()?;
        Some((format!("{OWN_DIR}/{}", script_name(program)), job.command.as_deref()?))
    }

    pub fn runs_in_sh(&self) -> bool {
        self.launch.spec.command.is_some() && self.launch.spec.shell.is_none()
    }

    /// None for that of the image. If the job runs in sh, `prelude` runs first, and `postlude` after a command that nobody has stopped.
    pub fn entry_point(&self, prelude: &str, postlude: &str) -> Option<Vec<String>> {
        let job = &self.launch.spec;
        match (job.action()?, &job.shell) {
            (Action::Command(text), None) => {
                let script = format!("{prelude}{PASS_ON_SIGTERM}; code=$?; {postlude}exit $code");
                Some(["/bin/sh", "-c", &script, "sh", "/bin/sh", "-c", text].map(str::to_owned).into())
            }
            (Action::Command(_), Some(shell)) => {
                Some(shell.split_whitespace().map(str::to_owned).chain(self.script().map(|(path, _)| path)).collect())
            }
            (Action::Exec(words), _) => Some(words.iter().map(ToString::to_string).collect()),
            (Action::Http(_), _) => None,
        }
    }

    /// None for those of the image, which an entry point drops.
    pub fn arguments(&self) -> Option<Vec<String>> {
        (!self.container.args.is_empty()).then(|| self.container.args.iter().map(ToString::to_string).collect())
    }
}
