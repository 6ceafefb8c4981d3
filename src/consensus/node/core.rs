//! The state of a node, and its turn.

use std::collections::{BTreeMap, BTreeSet};

use raft::eraftpb::{Message, MessageType};
use raft::{Config, RawNode, ReadOnlyOption, StateRole};
use uuid::Uuid;

use crate::config::{CONFIRM_WAIT_MS_MAX, ELECTION_TICKS, HEARTBEAT_TICKS, Limits, NodeConfig};
use crate::members::Membership;
use crate::raft_log;
use crate::status::Status;
use crate::storage::{self, Disk, Identity, Image, Mark, Recovered, Store};
use chrono_flow_model::NodeId;
use chrono_flow_model::testing::mutation::{self, Mutation};

use super::election::Election;
use super::frame::{self, Body};
use super::proposals::{Applied, Proposals, ProposeError};
use super::reads::{ReadError, Reads};
use super::snapshots::Snapshots;
use super::{Effects, Failure, Input, RequestError, StateMachine, Token};

/// The context of an entry with a command. When raft wins an election, it writes an empty entry without context.
pub(crate) const TAG_COMMAND: &[u8] = b"c";
pub(super) const TAG_BIND: &[u8] = b"b";
/// How often the Ready loop repeats before it checks the inbox again.
pub(super) const READY_ROUNDS_MAX: usize = 16;
/// The sleep of the only member.
const ALONE_TICKS: usize = 200;

/// A change of members in progress.
pub(super) struct PendingChange {
    pub token: Token,
    pub index: u64,
    pub term: u64,
    pub deadline_ms: u64,
}

/// A transfer of leadership in progress.
pub(super) struct PendingTransfer {
    pub token: Token,
    pub deadline_ms: u64,
}

/// The result of a proposal, or of a change of members.
pub(super) enum Settled<O> {
    Proposal(Token, Result<Applied<O>, ProposeError>),
    Change(Token, Result<(), RequestError>),
}

/// A member of the group. The module's comment says what its thread does.
pub struct Core<S: StateMachine, D: Disk> {
    pub(super) config: NodeConfig,
    pub(super) raw: RawNode<Store<D>>,
    pub(super) machine: S,
    pub(super) membership: Membership,
    /// The last applied entry.
    pub(super) applied: Mark,
    pub(super) proposals: Proposals,
    pub(super) reads: Reads,
    pub(super) change: Option<PendingChange>,
    pub(super) transfer: Option<PendingTransfer>,
    pub(super) snapshots: Snapshots,
    pub(super) election: Election,
    pub(super) now_ms: u64,
    next_tick_ms: u64,
    /// The number of next ticks that would only count. The node sleeps through them.
    silent_ticks: u64,
    /// When each peer was last heard.
    pub(super) heard_ms: BTreeMap<NodeId, u64>,
    /// The directory in which each member was last seen (PROTOCOL G1).
    pub(super) stores: BTreeMap<NodeId, Uuid>,
    /// The term, and the members whose binding to a directory this leader has proposed in it.
    pub(super) bound: (u64, BTreeSet<NodeId>),
    /// Peers that were told since the last tick that they have the wrong directory.
    refused: BTreeSet<NodeId>,
    pub(super) status: Status,
    /// The outcomes of this turn. They are sent when readers can see the new state.
    pub(super) settled: Vec<Settled<S::Outcome>>,
}

impl<S: StateMachine, D: Disk> Core<S, D> {
    /// Opens the directory, and restores the state machine from the snapshot. The next turns apply the committed entries after it.
    ///
    /// `seed` is for election timeouts and ids of reads, and must differ after each restart. `store` becomes the id of a new directory.
    pub fn open(disk: D, config: NodeConfig, mut machine: S, seed: u64, store: Uuid, now_ms: u64) -> Result<Core<S, D>, Failure> {
        let Recovered { store, image, membership, applied } = storage::open(disk, &config, store)?;
        if let Some(image) = &image {
            restore(&mut machine, image)?;
        }
        let identity = *store.identity();
        let raw = RawNode::new(&raft_config(&config, applied.index), store, &raft_log::logger())
            .map_err(|error| Failure::Raft(error.to_string()))?;
        let mut core = Core {
            raw,
            machine,
            membership,
            applied,
            proposals: Proposals::default(),
            reads: Reads::new(config.node_id, seed),
            change: None,
            transfer: None,
            snapshots: Snapshots { last_bytes: image.map_or(0, |image| image.bytes().len() as u64), ..Snapshots::default() },
            election: Election::new(seed ^ config.node_id.rotate_left(32)),
            now_ms,
            next_tick_ms: now_ms + config.tick_ms(),
            silent_ticks: 0,
            heard_ms: BTreeMap::new(),
            stores: BTreeMap::from([(config.node_id, identity.store)]),
            bound: (0, BTreeSet::new()),
            refused: BTreeSet::new(),
            status: Status::default(),
            settled: Vec::new(),
            config,
        };
        core.election.steady(&mut core.raw.raft);
        Ok(core)
    }

    /// Handles `inputs`, and does everything that is possible without waiting. `now_ms` comes from any monotonic clock.
    ///
    /// After an error, only [`Core::close`] may be called.
    pub fn turn(
        &mut self,
        now_ms: u64,
        inputs: impl IntoIterator<Item = Input>,
        effects: &mut dyn Effects<S::Outcome>,
    ) -> Result<(), Failure> {
        self.now_ms = self.now_ms.max(now_ms);
        // They come before the inputs, as if the node had been awake.
        while self.silent_ticks > 0 && self.next_tick_ms <= self.now_ms {
            self.silent_ticks -= 1;
            self.tick(self.next_tick_ms);
        }
        let mut commands = Vec::new();
        for input in inputs {
            self.take(input, &mut commands, effects)?;
        }
        self.propose(commands, effects);
        // Only one, even if the turn is late. So a pause of this thread does not count against the leader.
        if self.next_tick_ms <= self.now_ms {
            self.tick(self.now_ms);
        }
        self.issue_reads();
        self.ready_rounds(effects)?;
        if self.stand_alone() {
            self.ready_rounds(effects)?;
        }
        self.tend(effects)?;
        self.silent_ticks = self.count_silent_ticks() as u64;
        Ok(())
    }

    /// The time of the next turn if there is no input.
    pub fn next_turn_ms(&self) -> u64 {
        if self.raw.has_ready() { self.now_ms } else { self.next_tick_ms + self.silent_ticks * self.config.tick_ms() }
    }

    /// The status after the last turn. Empty before the first.
    pub fn status(&self) -> &Status {
        &self.status
    }

    pub fn machine(&self) -> &S {
        &self.machine
    }

    pub fn identity(&self) -> &Identity {
        self.store().identity()
    }

    /// Replies to all waiting callers, and closes the log.
    pub fn close(&mut self, effects: &mut dyn Effects<S::Outcome>) -> Result<(), Failure> {
        self.give_out_settled(effects);
        for token in self.proposals.drain() {
            effects.proposed(token, Err(ProposeError::Unknown));
        }
        for token in self.reads.drain() {
            effects.read(token, Err(ReadError::Stopped));
        }
        let requests = [self.change.take().map(|change| change.token), self.transfer.take().map(|transfer| transfer.token)];
        for token in requests.into_iter().flatten() {
            effects.requested(token, Err(RequestError::Unknown));
        }
        Ok(self.raw.mut_store().close()?)
    }

    fn take(&mut self, input: Input, commands: &mut Vec<(Token, Vec<u8>)>, fx: &mut dyn Effects<S::Outcome>) -> Result<(), Failure> {
        match input {
            Input::Frame(bytes) => self.receive(bytes, fx)?,
            Input::Propose { token, command } => commands.push((token, command)),
            Input::Read { token, as_leader } => self.take_read(token, as_leader, self.now_ms, fx),
            Input::Confirm { token } => self.take_read(token, true, self.near_heartbeat_ms().unwrap_or(self.now_ms), fx),
            Input::Change { token, changes } => self.take_change(token, changes, fx),
            Input::Transfer { token, to } => self.take_transfer(token, to, fx),
            Input::Campaign => self.campaign(),
            Input::Unreachable { peer } => self.raw.report_unreachable(peer),
            Input::SnapshotSent { peer, arrived } => self.snapshot_sent(peer, arrived),
            Input::Done(done) => self.snapshot_written(done)?,
        }
        Ok(())
    }

    /// Passes a message from a peer to raft, if this node may accept it.
    fn receive(&mut self, bytes: Vec<u8>, fx: &mut dyn Effects<S::Outcome>) -> Result<(), Failure> {
        let Some(frame) = frame::decode(bytes) else {
            log::debug!("dropped a frame that can't be read");
            return Ok(());
        };
        let identity = *self.identity();
        if frame.cluster != identity.cluster_id {
            log::warn!("dropped a message from cluster {}: this is {}", frame.cluster, identity.cluster_id);
            return Ok(());
        }
        let message = match frame.body {
            Body::Refused { from, to } if to == identity.node_id => return Err(Failure::Refused { by: from }),
            Body::Refused { .. } => return Ok(()),
            Body::Raft(message) => message,
        };
        if !self.is_for_me(&message) {
            return Ok(());
        }
        let known = self.membership.records().get(&message.from).and_then(|record| record.store);
        if known.is_some_and(|store| store != frame.store) && !mutation::is(Mutation::WipedVoterVotes) {
            if self.refused.insert(message.from) {
                fx.send(message.from, frame::encode_refused(&identity, message.from), false);
            }
            return Ok(());
        }
        self.check_message(&message)?;
        if self.membership.contains(message.from) {
            self.heard_ms.insert(message.from, self.now_ms);
            self.stores.insert(message.from, frame.store);
        }
        if message.msg_type == MessageType::MsgSnapshot && !self.is_sound_snapshot(&message) {
            log::warn!("dropped a damaged snapshot from node {}", message.from);
            return Ok(());
        }
        match self.raw.step(*message) {
            Err(error @ (raft::Error::Io(_) | raft::Error::Store(_))) => Err(self.raft_failure(error)),
            // The others are late messages, or come from former members.
            _ => Ok(()),
        }
    }

    /// Refuses messages for another node id. Also refuses messages that a follower forwards to the leader for another node: such proposals
    /// could not be tracked, and the sender's directory would be wrong. The original caller retries.
    fn is_for_me(&self, message: &Message) -> bool {
        let id = self.config.node_id;
        let would_be_passed_on = match message.get_msg_type() {
            MessageType::MsgPropose | MessageType::MsgTransferLeader => true,
            MessageType::MsgReadIndex => !self.is_leader(),
            _ => false,
        };
        message.to == id && ![0, id].contains(&message.from) && !would_be_passed_on
    }

    /// Fails if the leader assumes entries that this node does not have. They were lost after they had been acknowledged.
    fn check_message(&self, message: &Message) -> Result<(), Failure> {
        let last_index = self.raw.raft.raft_log.last_index();
        let is_current = message.term >= self.raw.raft.term;
        if message.msg_type == MessageType::MsgHeartbeat && is_current && message.commit > last_index {
            return Err(Failure::RolledBack { leader: message.from, commit: message.commit, last_index });
        }
        Ok(())
    }

    fn is_sound_snapshot(&self, message: &Message) -> bool {
        let snapshot = message.get_snapshot();
        let metadata = snapshot.get_metadata();
        Image::decode(self.config.cluster_id, snapshot.data.clone())
            .is_ok_and(|image| image.mark == Mark { index: metadata.index, term: metadata.term })
    }

    fn campaign(&mut self) {
        if self.raw.raft.promotable() && !self.is_leader() {
            let _ = self.raw.campaign();
        }
    }

    /// The time of the leader's next heartbeat, if a confirmation may wait for it.
    fn near_heartbeat_ms(&self) -> Option<u64> {
        let ticks_between = HEARTBEAT_TICKS.saturating_sub(self.raw.raft.heartbeat_elapsed() + 1) as u64;
        Some(self.next_tick_ms + ticks_between * self.config.tick_ms()).filter(|at_ms| *at_ms <= self.now_ms + CONFIRM_WAIT_MS_MAX)
    }

    fn count_silent_ticks(&self) -> usize {
        let raft = &self.raw.raft;
        let reads = self.reads.len() - self.reads.postponed(self.now_ms);
        let has_deadlines = reads + self.proposals.len() > 0 || self.change.is_some() || self.transfer.is_some();
        let until_effect = match raft.state {
            _ if has_deadlines || self.store().is_trimming() => 0,
            StateRole::Leader if self.membership.records().len() == 1 && self.reads.len() == 0 => ALONE_TICKS,
            StateRole::Leader => {
                HEARTBEAT_TICKS.saturating_sub(raft.heartbeat_elapsed()).min(ELECTION_TICKS.saturating_sub(raft.election_elapsed))
            }
            // Just beyond the next heartbeat. With more, a follower that was paused would begin an election before it reads its mail.
            _ => raft.randomized_election_timeout().saturating_sub(raft.election_elapsed).min(2 * HEARTBEAT_TICKS),
        };
        until_effect.saturating_sub(1)
    }

    fn tick(&mut self, at_ms: u64) {
        self.next_tick_ms = at_ms + self.config.tick_ms();
        self.refused.clear();
        self.election.steady(&mut self.raw.raft);
        self.raw.tick();
        self.election.steady(&mut self.raw.raft);
    }

    /// The only member of a group elects itself immediately. Returns whether it tried.
    fn stand_alone(&mut self) -> bool {
        let alone = self.raw.raft.state == StateRole::Follower && self.membership.is_only(self.config.node_id);
        if alone {
            self.campaign();
        }
        alone
    }

    pub(super) fn is_leader(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    pub(super) fn leader(&self) -> Option<NodeId> {
        Some(self.raw.raft.leader_id).filter(|id| *id != 0)
    }

    pub(super) fn limits(&self) -> &Limits {
        &self.config.limits
    }

    pub(super) fn store(&self) -> &Store<D> {
        self.raw.store()
    }

    /// The cause of an error that raft returned.
    pub(super) fn raft_failure(&self, error: raft::Error) -> Failure {
        self.store().take_fault().map_or_else(|| Failure::Raft(error.to_string()), Failure::Storage)
    }
}

pub(super) fn restore(machine: &mut impl StateMachine, image: &Image) -> Result<(), Failure> {
    let index = image.mark.index;
    machine.restore(index, image.body()).map_err(|reason| Failure::Machine { index, reason })
}

/// Sets every field explicitly. raft's defaults have no limits for sizes and messages in flight, and no pre-vote.
fn raft_config(config: &NodeConfig, applied: u64) -> Config {
    let limits = &config.limits;
    Config {
        id: config.node_id,
        election_tick: ELECTION_TICKS,
        heartbeat_tick: HEARTBEAT_TICKS,
        applied,
        max_size_per_msg: limits.message_bytes_max,
        max_inflight_msgs: limits.inflight_messages_max,
        check_quorum: true,
        pre_vote: true,
        min_election_tick: ELECTION_TICKS,
        max_election_tick: 2 * ELECTION_TICKS,
        read_only_option: ReadOnlyOption::Safe,
        skip_bcast_commit: false,
        // With this option, raft 0.7 adds entries to a waiting message even if their indexes don't continue it. Then it counts entries as
        // stored that are not.
        batch_append: false,
        priority: 0,
        // The node's own limit applies first. This one must only be higher, by a message and a batch of bindings.
        max_uncommitted_size: 2 * (limits.pending_bytes_max as u64 + limits.message_bytes_max),
        max_committed_size_per_ready: limits.apply_bytes_per_ready_max,
    }
}
