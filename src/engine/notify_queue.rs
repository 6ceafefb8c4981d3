//! Chooses the messages that the leader sends next. Pure: the driver sends them.
//!
//! Invariants:
//! - Messages about the same job or folder are sent one after the other, so that a recovery never arrives before its failure.
//! - A target that fails is paused, longer each time, and does not delay other targets.
//! - This state is lost with the leader. The next leader sends all messages again that the ledger still has.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::clock::Reading;
use crate::ledger::{About, Ledger, Message};
use crate::model::{Event, JobId};

/// How long messages about a folder are collected into one. The second limit applies shortly after an earlier message about the same
/// folder.
const GATHER_MS: i64 = 5_000;
const GATHER_AGAIN_MS: i64 = 60_000;
/// Maximum number of messages in flight to one target.
const AT_ONCE_MAX: usize = 4;
/// The pause after a failure. It doubles from the first limit to the second. Also applies to a single message that was refused.
const REST_MS_MIN: i64 = 1_000;
const REST_MS_MAX: i64 = 300_000;
/// When a message is dropped. Its timestamp may come from a wrong clock, so this leader must also have tried for a while.
const GIVE_UP_MS: i64 = 86_400_000;
const TRIED_MS_MIN: i64 = 3_600_000;

#[derive(Default)]
pub struct NotifyQueue {
    /// The messages that this leader has seen, and their state.
    known: BTreeMap<u64, Known>,
    targets: BTreeMap<Box<str>, Rest>,
    /// When the last message about a folder was sent.
    last_sent: BTreeMap<(Box<str>, Event, Box<str>), i64>,
}

#[derive(Clone, Copy)]
struct Known {
    since_boot_ms: i64,
    place: Place,
    rest: Rest,
}

#[derive(Clone, Copy, PartialEq)]
enum Place {
    Waits,
    OnItsWay,
    /// Delivered, but the ledger does not know it yet.
    Arrived,
}

#[derive(Clone, Copy, Default)]
struct Rest {
    failures: u32,
    until_boot_ms: i64,
}

impl Rest {
    fn longer(&mut self, now_boot_ms: i64) {
        self.until_boot_ms = now_boot_ms + (REST_MS_MIN << self.failures.min(20)).min(REST_MS_MAX);
        self.failures = self.failures.saturating_add(1);
    }
}

/// The result of sending a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    Arrived,
    /// The target accepts no messages at the moment.
    Away,
    /// The target refuses this message.
    Refused,
}

/// The next steps, by message number.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Next {
    pub seal: Vec<u64>,
    pub send: Vec<u64>,
    pub give_up: Vec<u64>,
}

/// The subject of a message. Only messages with the same subject have an order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Subject<'a> {
    Job(JobId),
    Folder(&'a str),
    Cluster(&'a str),
}

fn subject(message: &Message) -> Subject<'_> {
    match &message.about {
        About::Jobs { folder: Some(folder), .. } => Subject::Folder(folder),
        About::Jobs { runs, .. } => Subject::Job(runs.first().map_or(JobId(0), |(run, _)| run.job_id)),
        About::Cluster { trouble, .. } => Subject::Cluster(&trouble.code),
    }
}

impl NotifyQueue {
    pub fn next(&mut self, ledger: &Ledger, now: Reading) -> Next {
        self.known.retain(|number, _| ledger.message(*number).is_some());
        self.last_sent.retain(|_, at_boot_ms| now.boot_ms - *at_boot_ms < GATHER_AGAIN_MS);
        let mut sending: BTreeMap<&str, usize> = BTreeMap::new();
        for number in self.known.iter().filter(|(_, known)| known.place == Place::OnItsWay).map(|(number, _)| number) {
            *sending.entry(ledger.message(*number).map_or("", |message| &*message.target)).or_default() += 1;
        }
        let mut next = Next::default();
        let mut ahead = BTreeSet::new();
        for (number, message) in ledger.messages() {
            let new = Known { since_boot_ms: now.boot_ms, place: Place::Waits, rest: Rest::default() };
            let known = self.known.entry(number).or_insert(new);
            // A delivered message blocks no other.
            let is_first = known.place == Place::Arrived || ahead.insert((&*message.target, subject(message)));
            let waited_ms = now.boot_ms - known.since_boot_ms;
            if known.place != Place::Waits || !is_first {
                continue;
            }
            if now.wall.since(message.at) > GIVE_UP_MS && waited_ms > TRIED_MS_MIN {
                next.give_up.push(number);
                continue;
            }
            let rest = self.targets.get(&message.target).copied().unwrap_or_default();
            // After a failure, a single message tests whether the target works again.
            let room = if rest.failures > 0 { 1 } else { AT_ONCE_MAX };
            let busy = sending.entry(&message.target).or_default();
            if rest.until_boot_ms > now.boot_ms || known.rest.until_boot_ms > now.boot_ms || *busy >= room {
                continue;
            }
            if message.is_open {
                let was_sent = key(message).is_some_and(|key| self.last_sent.contains_key(&key));
                if waited_ms >= if was_sent { GATHER_AGAIN_MS } else { GATHER_MS } {
                    next.seal.push(number);
                }
                continue;
            }
            *busy += 1;
            known.place = Place::OnItsWay;
            next.send.push(number);
        }
        next
    }

    /// Notes the result of a sent message. A delivered message is not sent again, even if the ledger learns of it late.
    pub fn ended(&mut self, number: u64, message: &Message, outcome: Outcome, now_boot_ms: i64) {
        let Some(known) = self.known.get_mut(&number) else { return };
        known.place = if outcome == Outcome::Arrived { Place::Arrived } else { Place::Waits };
        match outcome {
            Outcome::Arrived => {
                self.targets.remove(&message.target);
                self.last_sent.extend(key(message).map(|key| (key, now_boot_ms)));
            }
            Outcome::Away => {
                let rest = self.targets.entry(message.target.clone()).or_default();
                // If several messages in flight fail together, they count as one failure.
                if rest.until_boot_ms <= now_boot_ms {
                    rest.longer(now_boot_ms);
                }
            }
            Outcome::Refused => known.rest.longer(now_boot_ms),
        }
    }
}

fn key(message: &Message) -> Option<(Box<str>, Event, Box<str>)> {
    match &message.about {
        About::Jobs { event, folder: Some(folder), .. } => Some((message.target.clone(), *event, folder.clone())),
        _ => None,
    }
}
