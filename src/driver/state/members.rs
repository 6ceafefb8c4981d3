//! Changes of the members and of the leader. Runs on the leader.

use std::time::Duration;

use chrono_flow_consensus::{Handle, MemberChange, RequestError};
use chrono_flow_interface::EngineError;
use chrono_flow_ledger::Reply;
use chrono_flow_model::NodeId;
use chrono_flow_rpc::services::peer::MembersWish;

/// How long a new member may take to catch up before the caller must retry.
const CATCH_UP_PATIENCE: Duration = Duration::from_secs(30);
const LOOK_AGAIN: Duration = Duration::from_millis(50);
/// A learner becomes a voter when it lags by at most this many entries.
const LAG_ENTRIES_MAX: u64 = 1_000;

/// The address of the only member of a standalone server.
pub const IN_PROCESS: &str = "in-process";

pub struct Members {
    consensus: Handle<Vec<Reply>>,
}

impl Members {
    pub fn new(consensus: Handle<Vec<Reply>>) -> Members {
        Members { consensus }
    }

    pub async fn wish(&self, wish: MembersWish) -> Result<(), EngineError> {
        match wish {
            MembersWish::Add { id, address } => self.add(id, address).await,
            MembersWish::Remove { id } => self.change(MemberChange::Remove { id }).await,
            MembersWish::Transfer { to } => self.consensus.transfer_leadership(to).await.map_err(engine_error),
        }
    }

    async fn add(&self, id: NodeId, address: String) -> Result<(), EngineError> {
        let status = self.consensus.status();
        let now = status.borrow().clone();
        if !now.first_own_applied {
            // A node that is no longer a member may not know that yet.
            return Err(EngineError::NoLeader(format!("controller {} is not the leader, or was elected just now", now.node_id)));
        }
        if now.members.iter().any(|member| member.address == IN_PROCESS) {
            let detail = "this server runs in one process, and can't have other controllers. Start the controllers of a cluster with `--role controller`";
            return Err(EngineError::Conflict(detail.into()));
        }
        let known = now.members.into_iter().find(|member| member.id == id);
        match known {
            Some(member) if member.address != address => {
                let detail = format!("controller {id} is already a member, at {}. To replace it, remove it first", member.address);
                return Err(EngineError::Conflict(detail));
            }
            Some(member) if member.role == chrono_flow_consensus::MemberRole::Voter => return Ok(()),
            Some(_) => {}
            None => self.change(MemberChange::Learner { id, address: address.clone() }).await?,
        }
        let patience = tokio::time::Instant::now() + CATCH_UP_PATIENCE;
        loop {
            let now = status.borrow().clone();
            if !now.is_leader() {
                return Err(EngineError::NoLeader(format!("controller {} is no longer the leader", now.node_id)));
            }
            let member = now.members.iter().find(|member| member.id == id);
            if member.is_some_and(|member| member.reachable && member.applied + LAG_ENTRIES_MAX >= now.commit) {
                return self.change(MemberChange::Voter { id, address }).await;
            }
            if tokio::time::Instant::now() >= patience {
                let s = CATCH_UP_PATIENCE.as_secs();
                let detail = format!("controller {id} has not caught up within {s} s. Make sure that it runs, and repeat the request");
                return Err(EngineError::Unavailable(detail));
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }

    async fn change(&self, change: MemberChange) -> Result<(), EngineError> {
        self.consensus.change_members(vec![change]).await.map_err(engine_error)
    }
}

fn engine_error(error: RequestError) -> EngineError {
    match error {
        RequestError::NotLeader { leader } => EngineError::NoLeader(
            leader.map_or_else(|| "there is no leader".to_owned(), |leader| format!("controller {leader} is the leader")),
        ),
        RequestError::Busy => EngineError::Busy("another change of the members is in progress".into()),
        RequestError::Invalid(why) => EngineError::Conflict(why),
        error @ (RequestError::TimedOut | RequestError::Unknown | RequestError::Stopped) => EngineError::NoLeader(error.to_string()),
    }
}
