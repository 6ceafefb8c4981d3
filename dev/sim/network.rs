//! The network: its disconnections and delays. Raft frames can be lost, duplicated and reordered. Calls use connections: each arrives once
//! and in order, or not at all. Data from before a disconnection may still arrive after it.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_driver::{Call, CallResult};
use chrono_flow_model::{NodeId, SessionId};
use chrono_flow_rpc::services::peer::{MembersWish, Proposed, Pulse};
use chrono_flow_rpc::services::wire::{
    CloseSession, Grant, Heartbeat, OpenSession, OutputPage, ReadOutput, Refusal, Report, ReportAck, SessionOpened,
};

use crate::random::Random;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Place {
    Controller(NodeId),
    Worker(usize),
}

/// A call from a worker to a controller.
pub enum Ask {
    Open(Box<OpenSession>),
    Beat(Heartbeat),
    Report(Report),
    Close(CloseSession),
}

pub enum Told {
    Opened(Result<SessionOpened, Refusal>),
    Granted(Result<Grant, Refusal>),
    Reported(Result<ReportAck, Refusal>),
    Closed(Result<(), Refusal>),
    /// The connection was refused or lost.
    Nothing,
}

/// A call from a controller to another one, or to a worker for output.
pub enum PeerAsk {
    Propose(Vec<u8>),
    Members(MembersWish),
    Pulse,
    Read(ReadOutput),
}

pub enum PeerTold {
    Proposed(Result<Proposed, Refusal>),
    Members(Result<(), Refusal>),
    Pulse(Pulse),
    Page(Result<OutputPage, Refusal>),
    Nothing,
}

/// `call` identifies a call of its sender.
pub enum Message {
    Frame { bytes: Vec<u8>, is_snapshot: bool },
    Ask { call: u64, ask: Ask },
    Told { call: u64, told: Told },
    Order { call: u64, connection: u64, ledger: u64, term: u64, session: SessionId, order: Call },
    Done { call: u64, session: SessionId, answer: CallResult },
    PeerAsk { call: u64, ask: PeerAsk },
    PeerTold { call: u64, told: PeerTold },
}

impl Message {
    /// The answer if the receiver is not running.
    fn refused(&self) -> Option<Message> {
        Some(match self {
            Message::Ask { call, .. } => Message::Told { call: *call, told: Told::Nothing },
            Message::Order { call, session, .. } => Message::Done { call: *call, session: *session, answer: CallResult::Failed },
            Message::PeerAsk { call, .. } => Message::PeerTold { call: *call, told: PeerTold::Nothing },
            _ => return None,
        })
    }

    fn is_frame(&self) -> bool {
        matches!(self, Message::Frame { .. })
    }
}

pub struct Packet {
    pub from: Place,
    pub to: Place,
    /// The intended start of the receiver.
    pub life: u64,
    pub message: Message,
}

#[derive(Clone, Copy)]
pub struct Weather {
    pub drop_percent: u64,
    pub duplicate_percent: u64,
    /// The minimum delay of a packet, and the maximum additional one.
    pub delay_ms_min: u64,
    pub delay_ms_max: u64,
}

pub const FAIR: Weather = Weather { drop_percent: 0, duplicate_percent: 0, delay_ms_min: 0, delay_ms_max: 3 };

pub struct Network {
    pub random: Random,
    pub weather: Weather,
    blocked: BTreeSet<(Place, Place)>,
    /// Disconnected pairs whose data arrives after the disconnection.
    pub keeps: BTreeSet<(Place, Place)>,
    /// Larger Raft frames are lost.
    pub frame_bytes_max: usize,
    /// The next order for this worker arrives at this time. Other connections overtake it.
    pub stall: Option<(Place, u64)>,
    /// By arrival time, then in the order of sending.
    under_way: BTreeMap<(u64, u64), Packet>,
    held: Vec<Packet>,
    sent: u64,
    /// Calls between two nodes arrive in order.
    last_due: BTreeMap<(Place, Place), u64>,
    /// The current start of each running node.
    pub lives: BTreeMap<Place, u64>,
}

impl Network {
    pub fn new(seed: u64) -> Network {
        Network {
            random: Random(seed),
            weather: FAIR,
            blocked: BTreeSet::new(),
            keeps: BTreeSet::new(),
            frame_bytes_max: usize::MAX,
            stall: None,
            under_way: BTreeMap::new(),
            held: Vec::new(),
            sent: 0,
            last_due: BTreeMap::new(),
            lives: BTreeMap::new(),
        }
    }

    pub fn block(&mut self, from: Place, to: Place) {
        self.blocked.insert((from, to));
    }

    pub fn is_blocked(&self, from: Place, to: Place) -> bool {
        self.blocked.contains(&(from, to))
    }

    pub fn unblock(&mut self, now_ms: u64, from: Place, to: Place) {
        self.blocked.remove(&(from, to));
        self.keeps.remove(&(from, to));
        for packet in self.held.extract_if(.., |packet| (packet.from, packet.to) == (from, to)).collect::<Vec<_>>() {
            self.enqueue(now_ms, packet);
        }
    }

    pub fn blocked_ways(&self) -> Vec<(Place, Place)> {
        self.blocked.iter().copied().collect()
    }

    pub fn send(&mut self, now_ms: u64, from: Place, to: Place, message: Message) {
        let life = self.lives.get(&to).copied();
        let is_frame = message.is_frame();
        if self.is_blocked(from, to) {
            if !is_frame && (self.keeps.contains(&(from, to)) || self.random.chance(50)) {
                self.held.extend(life.map(|life| Packet { from, to, life, message }));
            }
            return;
        }
        let Some(life) = life else {
            if let Some(refused) = message.refused()
                && let Some(life) = self.lives.get(&from).copied()
            {
                self.enqueue(now_ms, Packet { from: to, to: from, life, message: refused });
            }
            return;
        };
        if let Message::Frame { bytes, .. } = &message
            && bytes.len() > self.frame_bytes_max
        {
            return;
        }
        if is_frame && self.random.chance(self.weather.drop_percent) {
            return;
        }
        if let Message::Frame { bytes, is_snapshot } = &message
            && self.random.chance(self.weather.duplicate_percent)
        {
            let message = Message::Frame { bytes: bytes.clone(), is_snapshot: *is_snapshot };
            self.enqueue(now_ms, Packet { from, to, life, message });
        }
        self.enqueue(now_ms, Packet { from, to, life, message });
    }

    fn enqueue(&mut self, now_ms: u64, packet: Packet) {
        let mut due_ms = now_ms + 1 + self.weather.delay_ms_min + self.random.below(self.weather.delay_ms_max + 1);
        if let Some((_, until_ms)) = self.stall.take_if(|(to, _)| *to == packet.to && matches!(packet.message, Message::Order { .. })) {
            due_ms = due_ms.max(until_ms);
        } else if !packet.message.is_frame() {
            // A lost segment is sent again, and delays everything after it.
            if self.random.chance(self.weather.drop_percent) {
                due_ms += 200;
            }
            let last = self.last_due.entry((packet.from, packet.to)).or_insert(0);
            due_ms = due_ms.max(*last);
            *last = due_ms;
        }
        self.sent += 1;
        self.under_way.insert((due_ms, self.sent), packet);
    }

    pub fn next_due_ms(&self) -> Option<u64> {
        self.under_way.first_key_value().map(|((due_ms, _), _)| *due_ms)
    }

    /// The next packet that has arrived.
    pub fn deliver(&mut self, now_ms: u64) -> Option<Packet> {
        loop {
            let entry = self.under_way.first_entry().filter(|entry| entry.key().0 <= now_ms)?;
            let packet = entry.remove();
            // The nodes were disconnected while it was in transit.
            if self.is_blocked(packet.from, packet.to) && packet.message.is_frame() {
                continue;
            }
            if self.lives.get(&packet.to) == Some(&packet.life) {
                return Some(packet);
            }
            if let Some(refused) = packet.message.refused()
                && let Some(life) = self.lives.get(&packet.from).copied()
                && !self.is_blocked(packet.to, packet.from)
            {
                self.enqueue(now_ms, Packet { from: packet.to, to: packet.from, life, message: refused });
            }
        }
    }
}
