//! Brings requests to the leader. A follower forwards them, and waits until its own ledger has the result.

use std::time::Duration;

use tokio::time::Instant;

use crate::state::queue::Applied;
use crate::state::shared::{EngineHandle, EngineState};
use chrono_flow_interface::EngineError;
use chrono_flow_ledger::{Command, FlowCommand, OccurrenceCommand, Reply, TimerCommand, decode_entry, encode_entry};
use chrono_flow_model::NodeId;
use chrono_flow_model::level::level_max;
use chrono_flow_rpc::services::peer::{MembersWish, Proposed, Pulse};
use chrono_flow_rpc::services::wire::Refusal;

/// How long a request is retried while there is no leader.
const LEADER_PATIENCE: Duration = Duration::from_secs(3);
const AGAIN: Duration = Duration::from_millis(50);
/// The timeout of a call to the leader, and of a change of the members.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(45);
/// How long to wait for this controller's ledger to catch up with the leader's. After that, the answer is sent anyway.
const LAG_PATIENCE: Duration = Duration::from_secs(2);
/// A new ledger raises its level within this time, if all controllers are up.
const NEW_LEDGER_MS: u64 = 2_500;
/// Maximum number of commands in one forwarded call.
pub const FORWARDED_MAX: usize = 100;

impl EngineState {
    /// Applies a command, here or at the leader, and returns its reply. Retries while a leader is being elected, so the command must be
    /// idempotent (PROTOCOL A3).
    pub async fn propose(&self, command: Command) -> Result<Reply, EngineError> {
        self.propose_all(vec![command]).await
    }

    /// Like `propose`, for several commands in one entry. Returns the reply to the first.
    pub async fn propose_all(&self, commands: Vec<Command>) -> Result<Reply, EngineError> {
        Ok(self.propose_each(commands).await?.into_iter().next().unwrap_or(Reply::Done))
    }

    /// Like `propose_all`. Returns the replies to all commands except the records for the audit.
    pub async fn propose_each(&self, mut commands: Vec<Command>) -> Result<Vec<Reply>, EngineError> {
        let until = Instant::now() + LEADER_PATIENCE;
        let level = self.wait_for_level(&commands, until).await?;
        // During an upgrade, changes go on without the audit until all controllers can read it.
        commands.retain(|command| command.level() <= level);
        if commands.is_empty() {
            return Ok(Vec::new());
        }
        loop {
            let answer = self.propose_once(&commands).await.map(|applied| applied.replies);
            // The leader accepts the command after its next decision.
            let is_early = answer.as_ref().is_ok_and(|replies| replies.contains(&Reply::NotYet));
            match answer {
                _ if (is_early || matches!(answer, Err(EngineError::NoLeader(_)))) && Instant::now() < until => {
                    tokio::time::sleep(AGAIN).await
                }
                Ok(_) if is_early => return Err(EngineError::Unavailable("the cluster is temporarily unavailable".into())),
                Ok(replies) if replies.len() < commands.len() => {
                    return Err(EngineError::Unavailable("the leader has sent no response".into()));
                }
                Ok(replies) => {
                    let asked = commands.iter().zip(replies).filter(|(command, _)| !matches!(command, Command::Audit(_)));
                    return Ok(asked.map(|(_, reply)| reply).collect());
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits for the level that these commands need, and returns the level of the cluster. Only a new cluster waits for the level of the
    /// audit, too: it raises its level as soon as it has heard from all controllers.
    async fn wait_for_level(&self, commands: &[Command], until: Instant) -> Result<u32, EngineError> {
        let wants = commands.iter().map(Command::level).max().unwrap_or(1).min(level_max());
        let needs = commands.iter().filter(|command| !matches!(command, Command::Audit(_))).map(Command::level).max().unwrap_or(1);
        loop {
            let ledger = self.shared.current();
            let (has, is_late) = (ledger.level(), Instant::now() >= until);
            // The number of a ledger is the time of its founding.
            let is_new = || ledger.number() == 0 || self.clock.wall().0.abs_diff(ledger.number() as i64) < NEW_LEDGER_MS;
            if has >= needs && (has >= wants || is_late || !is_new()) {
                return Ok(has);
            }
            if level_max() < needs || is_late {
                return Err(EngineError::Conflict(format!(
                    "this feature needs a newer version on all controllers (level {needs}, the cluster has {has}). Upgrade and start all of them"
                )));
            }
            tokio::time::sleep(AGAIN).await;
        }
    }

    async fn propose_once(&self, commands: &[Command]) -> Result<Applied, EngineError> {
        let Some(leader) = self.leader_elsewhere()? else { return self.proposer.propose(commands.to_vec()).await };
        let calling = self.peers.propose(leader, encode_entry(commands));
        let Proposed { index, term, replies } = answered(leader, PROPOSE_TIMEOUT, calling).await?;
        let unreadable = |error| EngineError::Unavailable(format!("controller {leader} has sent an invalid response: {error}"));
        let replies: Vec<Reply> = postcard::from_bytes(&replies).map_err(unreadable)?;
        let mut status = self.consensus.status();
        if tokio::time::timeout(LAG_PATIENCE, status.wait_for(|status| status.applied >= index)).await.is_err() {
            let why =
                "the change is made, but this controller is too far behind to return the result. Read it again, or ask another controller";
            return Err(EngineError::Unavailable(why.into()));
        }
        Ok(Applied { index, term, replies })
    }

    pub async fn wish(&self, wish: MembersWish) -> Result<(), EngineError> {
        match self.leader_elsewhere()? {
            None => self.members.wish(wish).await,
            Some(leader) => answered(leader, MEMBERS_TIMEOUT, self.peers.change_members(leader, wish)).await,
        }
    }

    /// None if this controller leads.
    fn leader_elsewhere(&self) -> Result<Option<NodeId>, EngineError> {
        self.shared.with_status(|status| match status.leader {
            Some(leader) => Ok((leader != status.node_id).then_some(leader)),
            None => Err(EngineError::NoLeader("there is no leader".into())),
        })
    }
}

/// Converts the leader's answer to one of this controller.
async fn answered<T>(
    leader: NodeId,
    patience: Duration,
    calling: impl Future<Output = std::io::Result<Result<T, Refusal>>>,
) -> Result<T, EngineError> {
    let unreachable =
        |why: &dyn std::fmt::Display| EngineError::NoLeader(format!("controller {leader} leads, but can't be reached: {why}"));
    match tokio::time::timeout(patience, calling).await {
        Err(_) => Err(unreachable(&format_args!("no response within {} s", patience.as_secs()))),
        Ok(Err(error)) => Err(unreachable(&error)),
        Ok(Ok(Ok(answer))) => Ok(answer),
        Ok(Ok(Err(refusal))) => Err(match refusal {
            Refusal::NotLeader { .. } => EngineError::NoLeader(refusal.to_string()),
            Refusal::Busy { what } => EngineError::Busy(what),
            Refusal::Conflict(why) => EngineError::Conflict(why),
            other => EngineError::Unavailable(other.to_string()),
        }),
    }
}

/// Requests from other controllers.
impl EngineHandle {
    pub async fn propose_for_peer(&self, commands: &[u8]) -> Result<Proposed, Refusal> {
        if let Some(counts) = self.inner.calls_for_peer(commands) {
            return Ok(counts);
        }
        let commands = decode_entry(commands).map_err(|error| Refusal::Failed(error.to_string()))?;
        let is_asked_for = |command: &Command| {
            use Command::{Audit, Cancel, ForgetWorker, ForgiveClock, Join, Put, Resume, SetParameters, Trigger, Write};
            matches!(
                command,
                Audit(_)
                    | Write(_)
                    | Trigger { .. }
                    | SetParameters { .. }
                    | Cancel { .. }
                    | ForgetWorker { .. }
                    | ForgiveClock(_)
                    | Put { .. }
                    | Join { .. }
                    | Resume { .. }
                    | Command::Timer(TimerCommand::Change(_) | TimerCommand::Checked { .. })
                    | Command::Flow(FlowCommand::Start { .. } | FlowCommand::Resume { .. })
                    | Command::Occurrence(
                        OccurrenceCommand::Repair(_)
                            | OccurrenceCommand::QueueRepair(_)
                            | OccurrenceCommand::CancelFlow { .. }
                            | OccurrenceCommand::DismissTimers { .. }
                    )
            ) || matches!(command, Command::Calendar(command) if command.request().is_some())
        };
        if commands.len() > FORWARDED_MAX || !commands.iter().all(is_asked_for) {
            return Err(Refusal::Failed("a controller may forward only requests of clients".into()));
        }
        if !self.inner.is_licensed() {
            return Err(self.not_leader());
        }
        let applied = self.inner.proposer.propose(commands).await.map_err(|error| self.refusal(error))?;
        let replies = postcard::to_vec(&applied.replies).map_err(|error| Refusal::Failed(error.to_string()))?;
        Ok(Proposed { index: applied.index, term: applied.term, replies: replies.into() })
    }

    pub async fn change_members_for_peer(&self, wish: MembersWish) -> Result<(), Refusal> {
        if !self.inner.shared.status().is_leader() {
            return Err(self.not_leader());
        }
        self.inner.members.wish(wish).await.map_err(|error| self.refusal(error))
    }

    pub fn pulse(&self) -> Pulse {
        Pulse::new(self.inner.clock.wall(), self.inner.shared.status().applied)
    }
}
