//! Controllers, workers and their invitations, and the wait after a wrong clock.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use chrono_flow_model::rights::invitation::Directions;
use chrono_flow_model::text::shell::flag;
use chrono_flow_model::worker::Stay;
use chrono_flow_model::{Invitation, NodeId, Run, UnixMs, WorkerId, WorkerLimits, limits};

use super::open::Open;

const USES_MAX: u32 = 10_000;
/// The port on which a worker listens for controllers of release 2.
const WORKER_PORT: u16 = 50051;
/// The name of the machine on which a command runs, for a shell.
const OWN_HOST: &str = "\"$(uname -n)\"";

/// A controller to add to the cluster.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(example = json!({"id": 4, "address": "controller-4:12000"}))]
pub struct NewMember {
    /// The `--node-id` of the controller.
    #[schemars(range(min = 1))]
    pub id: NodeId,
    /// The address at which other controllers reach it.
    #[schemars(extend("format" = "host-port", "x-max-bytes" = 260))]
    pub address: String,
}

/// The new leader.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(example = json!({"to": 3}))]
pub struct Transfer {
    /// The `--node-id` of the new leader. null: the controller that is most up to date.
    #[serde(default)]
    #[schemars(range(min = 1))]
    pub to: Option<NodeId>,
}

/// The wait of jobs after a clock that was ahead.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct ClockWaitView<R = Run> {
    /// The present time. If the wait is lifted, the jobs run again from about this time on.
    pub now: UnixMs,
    /// When the wait ends by itself. If it is lifted, each time from `now` to `until` may run a second time. null: no job waits.
    pub until: Option<UnixMs>,
    /// How many jobs wait.
    pub jobs: u64,
    /// The runs for these times that were not skipped, newest first. Their commands have run, or may have.
    pub runs: Vec<R>,
    /// Whether `runs` is complete. It is not if there are more than 1,000, or if the database is down.
    pub is_complete: bool,
}

/// The end of the hold after a restore.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Resumed {
    /// Jobs run at their times after this one.
    pub effective_from: UnixMs,
}

/// A request to lift the wait.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(example = json!({"until": "2027-12-25T12:00:02.25Z"}))]
pub struct ForgiveClock {
    /// `until` of the wait, from `GET /cluster/clock-wait`. If jobs wait until another time, the request is refused.
    pub until: UnixMs,
}

/// A new invitation for a worker.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(example = json!({"folders": ["billing"], "labels": {"zone": "eu"}}))]
pub struct NewInvitation {
    /// The worker may only run the jobs of these folders. Empty: all jobs.
    #[serde(default)]
    #[schemars(length(max = limits::GRANTS_MAX))]
    pub folders: Vec<Box<str>>,
    /// The labels of the worker. With `--label`, it can take only some of them.
    #[serde(default)]
    #[schemars(schema_with = "chrono_flow_model::jobs::spec::labels")]
    pub labels: BTreeMap<String, String>,
    /// How many workers may use the invitation. null: one.
    #[serde(default)]
    #[schemars(range(min = 1, max = USES_MAX))]
    pub uses: Option<u32>,
    /// When it expires. null: in a day.
    #[serde(default)]
    pub expires_at: Option<UnixMs>,
    /// What the absence of its workers means. null: `permanent` for one name, and `expiring` for names with `*`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stay: Option<Stay>,
}

/// An invitation.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct InvitationView {
    /// The name of the worker. `web-*` is for all names that start with `web-`.
    pub worker: String,
    /// The invitation itself. It is shown only once.
    pub invitation: String,
    /// When it expires.
    pub expires_at: UnixMs,
    /// The addresses of the controllers. The invitation contains them.
    pub controllers: Vec<String>,
}

impl InvitationView {
    /// The shell command that starts the worker, without the invitation. It needs flags only in a cluster with controllers of release 2.
    pub fn command(&self, labels: &BTreeMap<String, String>) -> String {
        if Directions::of(&self.invitation).is_some() {
            return "chrono-flow --role worker".into();
        }
        let id = match self.worker.strip_suffix('*') {
            Some("") => format!("--node-id {OWN_HOST}"),
            Some(start) => flag("--node-id", start) + OWN_HOST,
            None => flag("--node-id", &self.worker),
        };
        let controllers = flag("--controllers", &self.controllers.join(","));
        let labels: String = labels.iter().map(|(name, value)| format!(" {}", flag("--label", &format!("{name}={value}")))).collect();
        format!(
            "chrono-flow --role worker {id} {controllers} --rpc-listen 0.0.0.0:{WORKER_PORT} --rpc-advertise {OWN_HOST}:{WORKER_PORT}{labels}"
        )
    }
}

/// An invitation in the list, without its secret.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct ListedInvitation {
    /// The name of the worker. `web-*` is for all names that start with `web-`.
    pub worker: Box<str>,
    /// The worker may only run the jobs of these folders. Empty: all jobs.
    pub folders: Vec<Box<str>>,
    /// The labels that the worker may have.
    pub labels: BTreeMap<String, String>,
    /// Whether workers can still join.
    #[schemars(with = "InvitationState")]
    pub state: Open<InvitationState>,
    /// How many more workers may use the invitation.
    pub uses_left: u32,
    /// When it expires.
    pub expires_at: UnixMs,
    /// The workers that have joined by this invitation.
    pub joined: Vec<WorkerId>,
    /// What the absence of its workers means.
    #[serde(default)]
    pub stay: Stay,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum InvitationState {
    /// Workers can join.
    Open,
    /// As many workers have joined as the invitation allows.
    Used,
    /// It has expired.
    Expired,
    /// The cluster secret was replaced since, so no worker can join by it.
    OldSecret,
}

impl ListedInvitation {
    /// `authorities` has the keys of the cluster secrets that count, if they are known.
    pub fn new(invitation: Invitation, joined: Vec<WorkerId>, authorities: &[String], now: UnixMs) -> ListedInvitation {
        let stay = invitation.stay();
        let Invitation { worker, limits: WorkerLimits { folders, labels }, uses_left, expires_at, authority, .. } = invitation;
        let is_outdated = authority.is_some_and(|own| !authorities.is_empty() && !authorities.iter().any(|key| **key == *own));
        let state = match uses_left {
            0 => InvitationState::Used,
            _ if now >= expires_at => InvitationState::Expired,
            _ if is_outdated => InvitationState::OldSecret,
            _ => InvitationState::Open,
        };
        ListedInvitation { worker, folders, labels, state: Open::Known(state), uses_left, expires_at, joined, stay }
    }

    /// Whether revoking this worker would also stop other machines from joining.
    pub fn is_shared_by(&self, worker: &str) -> bool {
        let is_open = matches!(self.state, Open::Known(InvitationState::Open));
        // `joined` lacks the temporary workers that are away.
        let may_be_away = self.stay == Stay::Temporary && self.worker.strip_suffix('*').is_some_and(|begin| worker.starts_with(begin));
        is_open && *self.worker != *worker && (may_be_away || self.joined.iter().any(|joined| joined.0 == worker))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_for_an_invited_worker_is_quoted() {
        let labels = [("a", "$(x);b"), ("zone", "eu west")].map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let controllers = vec!["[::1]:1".into(), "b:2".into()];
        let invitation = InvitationView { worker: "a b-*".into(), invitation: String::new(), expires_at: UnixMs(0), controllers };
        let command = invitation.command(&labels);
        assert!(command.contains(r#" --node-id 'a b-'"$(uname -n)" --controllers '[::1]:1,b:2' --rpc-listen 0.0.0.0:50051 "#), "{command}");
        assert!(command.ends_with(" --label 'a=$(x);b' --label 'zone=eu west'"), "{command}");
    }
}
