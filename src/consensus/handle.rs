//! The handle by which the rest of the program uses the node.

use std::time::Duration;

use tokio::sync::{oneshot, watch};

use super::config::Limits;
use super::inbox::{Mail, ReadReply, Refused, Sender};
use super::members::MemberChange;
use super::node::{Applied, Input, ProposeError, ReadAt, ReadError, RequestError};
use super::status::Status;
use super::storage::Identity;
use chrono_flow_model::NodeId;

/// A running node. Clones refer to the same node. Dropping them does not stop it.
pub struct Handle<O> {
    pub(super) inbox: Sender<O>,
    pub(super) status: watch::Receiver<Status>,
    /// True when the node's thread has ended.
    pub(super) stopped: watch::Receiver<bool>,
    pub(super) identity: Identity,
    pub(super) limits: Limits,
}

impl<O> Clone for Handle<O> {
    fn clone(&self) -> Handle<O> {
        Handle {
            inbox: self.inbox.clone(),
            status: self.status.clone(),
            stopped: self.stopped.clone(),
            identity: self.identity,
            limits: self.limits.clone(),
        }
    }
}

impl<O: Send + 'static> Handle<O> {
    /// Proposes a command, and returns its outcome when it is committed and applied. By then, readers see at least this state. Dropping the
    /// future does not cancel the command.
    pub async fn propose(&self, command: Vec<u8>) -> Result<Applied<O>, ProposeError> {
        let bytes_max = self.limits.command_bytes_max;
        if command.len() > bytes_max {
            return Err(ProposeError::TooLarge { bytes: command.len(), bytes_max });
        }
        let (reply, answer) = oneshot::channel();
        self.inbox.post(Mail::Propose(command, reply)).map_err(|refused| match refused {
            Refused::Full => ProposeError::Busy,
            Refused::Stopped => ProposeError::Stopped,
        })?;
        answer.await.unwrap_or(Err(ProposeError::Unknown))
    }

    /// Safe ReadIndex. Returns an index that includes everything that was committed before the call, when it is applied here. Any member
    /// can call it. Takes at most `read_timeout_ms`.
    pub async fn read_index(&self) -> Result<u64, ReadError> {
        self.read(|reply| Mail::Read { as_leader: false, reply }).await.map(|at| at.index)
    }

    /// Confirms that this node leads: a quorum has said so after the call (PROTOCOL C3). Returns the term, and an index like `read_index`.
    pub async fn confirm_leader(&self) -> Result<ReadAt, ReadError> {
        self.read(|reply| Mail::Read { as_leader: true, reply }).await
    }

    /// Like `confirm_leader`, but needs no messages of its own if a heartbeat is due within 100 ms.
    pub async fn confirm_leader_with_heartbeat(&self) -> Result<ReadAt, ReadError> {
        self.read(Mail::Confirm).await
    }

    async fn read(&self, mail: impl FnOnce(ReadReply) -> Mail<O>) -> Result<ReadAt, ReadError> {
        let (reply, answer) = oneshot::channel();
        self.inbox.post(mail(reply)).map_err(|refused| match refused {
            Refused::Full => ReadError::Busy,
            Refused::Stopped => ReadError::Stopped,
        })?;
        answer.await.unwrap_or(Err(ReadError::Stopped))
    }

    /// The current status, which changes with every turn. The channel closes when the node has ended. If that was because of an error,
    /// `failed` has the reason.
    pub fn status(&self) -> watch::Receiver<Status> {
        self.status.clone()
    }

    /// The identity of the node's directory.
    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// Passes a frame from a peer to the node. Returns false if it was dropped because too many are waiting.
    pub fn receive(&self, frame: Vec<u8>) -> bool {
        self.inbox.post(Mail::Peer(Input::Frame(frame))).is_ok()
    }

    /// Reports that the transport could not reach `peer`.
    pub fn report_unreachable(&self, peer: NodeId) {
        let _ = self.inbox.post(Mail::Peer(Input::Unreachable { peer }));
    }

    /// Reports whether a snapshot has arrived.
    pub fn report_snapshot(&self, peer: NodeId, arrived: bool) {
        let _ = self.inbox.post(Mail::Peer(Input::SnapshotSent { peer, arrived }));
    }

    /// Starts an election.
    pub fn campaign(&self) {
        let _ = self.inbox.post(Mail::Peer(Input::Campaign));
    }

    /// Transfers the leadership to `to`, or to the most up-to-date voter. Returns when this node has stepped down, or after two election
    /// timeouts.
    pub async fn transfer_leadership(&self, to: Option<NodeId>) -> Result<(), RequestError> {
        self.request(|reply| Mail::Transfer(to, reply)).await
    }

    /// Changes one or several members in one step. Returns when the change is applied here. Only one change at a time is possible.
    pub async fn change_members(&self, changes: Vec<MemberChange>) -> Result<(), RequestError> {
        self.request(|reply| Mail::Change(changes, reply)).await
    }

    async fn request(&self, mail: impl FnOnce(oneshot::Sender<Result<(), RequestError>>) -> Mail<O>) -> Result<(), RequestError> {
        let (reply, answer) = oneshot::channel();
        self.inbox.post(mail(reply)).map_err(|refused| match refused {
            Refused::Full => RequestError::Busy,
            Refused::Stopped => RequestError::Stopped,
        })?;
        answer.await.unwrap_or(Err(RequestError::Unknown))
    }

    /// Stops the node, and waits up to `stop_timeout_ms` until its log is closed. Can be called repeatedly.
    pub async fn stop(&self) {
        let _ = self.inbox.post(Mail::Stop);
        let mut stopped = self.stopped.clone();
        let limit = Duration::from_millis(self.limits.stop_timeout_ms);
        if tokio::time::timeout(limit, stopped.wait_for(|stopped| *stopped)).await.is_err() {
            log::warn!("the node did not stop within {} ms", limit.as_millis());
        }
    }
}
