//! Data from a known peer: calls to the services of controllers and workers, and answers to calls. Tests all layers: frames, tarpc and
//! messages. For controllers, also tests how calls are handled.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use chrono_flow_consensus::peers::{Node, PeerRequests, PeerServer};
use chrono_flow_consensus::{Member, MemberRole, Status};
use chrono_flow_model::{ClusterId, NodeId, UnixMs};
use chrono_flow_rpc::codec::{serving, transport};
use chrono_flow_rpc::services::peer::{MembersWish, PeerResponse, Proposed, Pulse};
use chrono_flow_rpc::services::wire::{ControllerRequest, ControllerResponse, FRAME_BYTES_MAX, Refusal, WorkerRequest, WorkerResponse};
use futures::StreamExt;
use serde_bytes::ByteBuf;
use tarpc::server::{BaseChannel, Channel};
use tarpc::{ClientMessage, Response};
use tokio::sync::watch;
use uuid::Uuid;

use super::script::{Script, block_on};
use super::split;

pub const CLUSTER: ClusterId = ClusterId(Uuid::from_u128(0xC1));

/// The first byte selects the reader. The rest is a stream of frames, or a single frame without its length if the highest bit is set.
pub fn run(bytes: &[u8]) {
    let (kind, rest) = split(bytes);
    let stream = if kind & 0x80 == 0 { rest.to_vec() } else { framed(rest) };
    block_on(async {
        match kind % 6 {
            0 => peer(stream).await,
            1 => called::<ControllerRequest>(stream).await,
            2 => called::<WorkerRequest>(stream).await,
            3 => answered::<PeerResponse>(stream).await,
            4 => answered::<ControllerResponse>(stream).await,
            _ => answered::<WorkerResponse>(stream).await,
        }
    });
}

pub fn framed(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_be_bytes(), body].concat()
}

/// The real service of a controller for other controllers.
async fn peer(stream: Vec<u8>) {
    let (server, notes) = (PeerServer::default(), Arc::new(Notes::default()));
    server.open(notes.clone(), notes.clone());
    server.serve(Script::new(stream)).await;
}

/// The calls that a channel accepts.
async fn called<Req>(stream: Vec<u8>)
where
    Req: for<'de> serde::Deserialize<'de> + Unpin + 'static,
{
    let channel: BaseChannel<Req, (), _> = BaseChannel::with_defaults(serving(Script::new(stream), FRAME_BYTES_MAX));
    let mut calls = std::pin::pin!(channel.requests());
    while let Some(Ok(call)) = calls.next().await {
        drop(call);
    }
}

/// The answers that a client accepts.
async fn answered<Resp>(stream: Vec<u8>)
where
    Resp: for<'de> serde::Deserialize<'de> + 'static,
{
    let answers = transport::<_, Response<Resp>, ClientMessage<()>>(Script::new(stream));
    let mut answers = std::pin::pin!(answers);
    while let Some(Ok(answer)) = answers.next().await {
        drop(answer);
    }
}

/// A node and an engine that only record their calls.
#[derive(Default)]
struct Notes(Mutex<Vec<Vec<u8>>>);

impl Node for Notes {
    fn cluster(&self) -> ClusterId {
        CLUSTER
    }
    fn status(&self) -> watch::Receiver<Status> {
        let member =
            Member { id: 1, address: "a:1".into(), role: MemberRole::Voter, store: Some(Uuid::nil()), reachable: true, applied: 1 };
        watch::Sender::new(Status { members: vec![member], ..Status::default() }).subscribe()
    }
    fn receive(&self, frame: Vec<u8>) -> bool {
        let mut frames = self.0.lock().expect("nothing panics under this lock");
        frames.push(frame);
        frames.len() < 100
    }
    fn report_unreachable(&self, _: NodeId) {}
    fn report_snapshot(&self, _: NodeId, _: bool) {}
}

#[async_trait]
impl PeerRequests for Notes {
    async fn propose(&self, commands: Vec<u8>) -> Result<Proposed, Refusal> {
        match chrono_flow_ledger::decode_entry(&commands) {
            Ok(_) => Ok(Proposed { index: 1, term: 1, replies: ByteBuf::new() }),
            Err(error) => Err(Refusal::Failed(error.to_string())),
        }
    }
    async fn change_members(&self, _: MembersWish) -> Result<(), Refusal> {
        Err(Refusal::NotLeader { leader: None, address: None })
    }
    fn pulse(&self) -> Pulse {
        Pulse { now: UnixMs(0), applied: 0, level: 1, zone_data: None, version: None, git_commit: None }
    }
}
