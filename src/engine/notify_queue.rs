//! Chooses the messages that the leader sends next. Pure: the driver sends them.
//!
//! Invariants:
//! - Messages about the same job or folder are sent one after the other, so that a recovery never arrives before its failure. Only a
//!   mail that some recipients have lets the next one pass.
//! - A message that the target refuses for good is dropped, and delays no other.
//! - A target that fails is paused, longer each time, and does not delay other targets.
//! - This state is lost with the leader. The next leader sends all messages again that the ledger still has.

use std::collections::{BTreeMap, BTreeSet};

use crate::clock::Reading;
use chrono_flow_ledger::{About, Ledger, Message};
use chrono_flow_model::jobs::folder::top_of;
use chrono_flow_model::time::{DAY_MS, HOUR_MS};
use chrono_flow_model::{Event, JobId};

/// How long messages about a folder are collected into one. The second limit applies shortly after an earlier message about the same
/// folder.
const GATHER_MS: i64 = 5_000;
const GATHER_AGAIN_MS: i64 = 60_000;
/// Maximum number of messages in flight to one target.
const AT_ONCE_MAX: usize = 4;
/// A top folder with fewer ready messages for a target goes first, in steps of this number.
const BACKLOG_STEP: usize = 20;
/// The pause after a failure. It doubles from the first limit to the second. Also applies to a single message.
const REST_MS_MIN: i64 = 1_000;
const REST_MS_MAX: i64 = 300_000;
/// When a message is dropped. Its timestamp may come from a wrong clock, so this leader must also have tried for a while.
pub const GIVE_UP_MS: i64 = DAY_MS;
const TRIED_MS_MIN: i64 = HOUR_MS;

#[derive(Default)]
pub struct NotifyQueue {
    /// The messages that this leader has seen, and their state.
    known: BTreeMap<u64, Known>,
    targets: BTreeMap<Box<str>, Rest>,
    /// Whether the kind of a target limits its rate.
    is_paced: bool,
    /// When the last attempt for each target has ended.
    last_ended: BTreeMap<Box<str>, i64>,
    /// When the last message about a folder was sent.
    last_sent: BTreeMap<(Box<str>, Event, Box<str>), i64>,
}

#[derive(Clone, Copy)]
struct Known {
    since_boot_ms: i64,
    progress: Progress,
    rest: Rest,
    is_partly_delivered: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Progress {
    Waits,
    OnItsWay,
    /// Delivered, but the ledger does not know it yet.
    Arrived,
    /// Refused for good, but the ledger does not know it yet.
    Dropped,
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
    /// The target refuses this message for now.
    Refused,
    /// The target refuses this message for good.
    Dropped,
    /// The fault may be the target's or the message's. So the target is paused, and another message tries first.
    Doubtful,
    /// Some recipients have the mail, and others may accept it later.
    Partly,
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

/// The target of a message, and the top folder that it is about. None for the cluster.
fn lane(message: &Message) -> (&str, Option<&str>) {
    let folder = match &message.about {
        About::Jobs { folder: Some(folder), .. } => folder.split('/').next(),
        About::Jobs { runs, .. } => runs.first().map(|(run, _)| top_of(&run.job_name)),
        About::Cluster { .. } => None,
    };
    (&message.target, folder)
}

impl NotifyQueue {
    /// A queue that keeps to the rate of each kind of target.
    #[doc(hidden)]
    pub fn paced() -> NotifyQueue {
        NotifyQueue { is_paced: true, ..NotifyQueue::default() }
    }

    pub fn next(&mut self, ledger: &Ledger, now: Reading) -> Next {
        self.known.retain(|number, _| ledger.message(*number).is_some());
        self.last_sent.retain(|_, at_boot_ms| now.boot_ms - *at_boot_ms < GATHER_AGAIN_MS);
        self.last_ended.retain(|_, at_boot_ms| now.boot_ms - *at_boot_ms < REST_MS_MAX);
        let mut next = Next::default();
        let mut ahead = BTreeSet::new();
        let (mut ready, mut sending) = (Vec::new(), BTreeMap::<&str, usize>::new());
        for (number, message) in ledger.messages() {
            let new = Known { since_boot_ms: now.boot_ms, progress: Progress::Waits, rest: Rest::default(), is_partly_delivered: false };
            let known = self.known.entry(number).or_insert(new);
            let blocks = matches!(known.progress, Progress::Waits | Progress::OnItsWay) && !known.is_partly_delivered;
            let is_first = !blocks || ahead.insert((&*message.target, subject(message)));
            let is_old = now.wall.since(message.at) > GIVE_UP_MS && now.boot_ms - known.since_boot_ms > TRIED_MS_MIN;
            match known.progress {
                Progress::OnItsWay => *sending.entry(&message.target).or_default() += 1,
                Progress::Dropped => next.give_up.push(number),
                Progress::Waits if is_first && is_old => next.give_up.push(number),
                Progress::Waits if is_first && known.rest.until_boot_ms <= now.boot_ms => {
                    ready.push((known.rest.failures, number, message))
                }
                Progress::Waits | Progress::Arrived => {}
            }
        }
        // Messages that have failed by themselves go last, and no team waits for the flood of another.
        let mut backlogs = BTreeMap::<_, usize>::new();
        ready.iter().for_each(|(.., message)| *backlogs.entry(lane(message)).or_default() += 1);
        ready.sort_by_cached_key(|(failures, _, message)| (*failures, backlogs[&lane(message)] / BACKLOG_STEP));
        let mut rooms = BTreeMap::new();
        for (_, number, message) in ready {
            let room = *rooms.entry(&message.target).or_insert_with(|| self.room(ledger, &message.target, now.boot_ms));
            let busy = sending.entry(&message.target).or_default();
            let Some(known) = self.known.get_mut(&number).filter(|_| *busy < room) else { continue };
            if message.is_open {
                let was_sent = key(message).is_some_and(|key| self.last_sent.contains_key(&key));
                if now.boot_ms - known.since_boot_ms >= if was_sent { GATHER_AGAIN_MS } else { GATHER_MS } {
                    next.seal.push(number);
                }
                continue;
            }
            *busy += 1;
            known.progress = Progress::OnItsWay;
            next.send.push(number);
        }
        next
    }

    /// The number of messages that may be in flight to a target now.
    fn room(&self, ledger: &Ledger, target: &str, now_boot_ms: i64) -> usize {
        let rest = self.targets.get(target).copied().unwrap_or_default();
        let pace = ledger.target(target).and_then(|target| target.kind.pace()).filter(|_| self.is_paced);
        let paced_until = pace.zip(self.last_ended.get(target)).map_or(0, |(pace, ended)| ended + pace.as_millis() as i64);
        if rest.until_boot_ms.max(paced_until) > now_boot_ms {
            return 0;
        }
        // After a failure, a single message tests whether the target works again.
        if rest.failures > 0 || pace.is_some() { 1 } else { AT_ONCE_MAX }
    }

    /// Notes the result of a sent message. A delivered message is not sent again, even if the ledger learns of it late.
    pub fn ended(&mut self, number: u64, message: &Message, outcome: Outcome, now_boot_ms: i64) {
        let Some(known) = self.known.get_mut(&number) else { return };
        self.last_ended.insert(message.target.clone(), now_boot_ms);
        known.progress = match outcome {
            Outcome::Arrived => Progress::Arrived,
            Outcome::Dropped => Progress::Dropped,
            _ => Progress::Waits,
        };
        known.is_partly_delivered |= outcome == Outcome::Partly;
        if matches!(outcome, Outcome::Refused | Outcome::Doubtful | Outcome::Partly) {
            known.rest.longer(now_boot_ms);
        }
        if outcome == Outcome::Doubtful {
            // The pause of the target is enough, and ends when somebody corrects it.
            known.rest.until_boot_ms = now_boot_ms;
        }
        // The target is resting if another message in flight has just failed. That pause stays, and both count as one failure.
        let is_resting = self.targets.get(&message.target).is_some_and(|rest| rest.until_boot_ms > now_boot_ms);
        match outcome {
            _ if is_resting => {}
            Outcome::Arrived | Outcome::Partly => self.resume(&message.target),
            Outcome::Away | Outcome::Doubtful => self.targets.entry(message.target.clone()).or_default().longer(now_boot_ms),
            Outcome::Refused | Outcome::Dropped => {}
        }
        if matches!(outcome, Outcome::Arrived | Outcome::Partly | Outcome::Dropped) {
            self.last_sent.extend(key(message).map(|key| (key, now_boot_ms)));
        }
    }

    /// Sends nothing to a target before this time.
    #[doc(hidden)]
    pub fn pause(&mut self, target: &str, until_boot_ms: i64) {
        let rest = self.targets.entry(target.into()).or_default();
        rest.until_boot_ms = rest.until_boot_ms.max(until_boot_ms);
    }

    /// Ends the pause of a target, and forgets its failures.
    #[doc(hidden)]
    pub fn resume(&mut self, target: &str) {
        self.targets.remove(target);
    }

    #[doc(hidden)]
    pub fn is_failing(&self, target: &str) -> bool {
        self.targets.contains_key(target)
    }
}

fn key(message: &Message) -> Option<(Box<str>, Event, Box<str>)> {
    match &message.about {
        About::Jobs { event, folder: Some(folder), .. } => Some((message.target.clone(), *event, folder.clone())),
        _ => None,
    }
}
