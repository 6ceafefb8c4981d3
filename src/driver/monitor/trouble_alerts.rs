//! Notifications about troubles of the cluster. The leader puts them into the ledger, like those about jobs. If there is no leader, every
//! controller that notices it sends its own message, all with the same id.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use uuid::Uuid;

use crate::notify::{Blame, Progress};
use crate::state::shared::{EngineHandle, EngineState};
use chrono_flow_ledger::{About, Command, Ledger, Message, NotificationUpdate};
use chrono_flow_model::level::STAYS;
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{ClusterTrouble, Trouble, TroubleCode, UnixMs};
use chrono_flow_platform::os::shutdown::Shutdown;

const LOOK: Duration = Duration::from_secs(1);
/// How long a trouble must last, or be over, before a message is sent.
const LASTS_MS: i64 = 60_000;
/// The pause after a target has refused a message about the leader, and how long to retry the message that a leader is back.
const RETRY_MS: i64 = 10_000;
const RETRIED_MS_MAX: i64 = DAY_MS;

pub async fn run(inner: Arc<EngineState>, shutdown: Shutdown) {
    tokio::select! {
        () = watch(&inner, Some(Leaderless::default())) => {}
        () = shutdown.requested() => {}
    }
}

impl EngineHandle {
    /// Keeps the alarms of the cluster in the ledger, and sends nothing. For the simulation, which has no network. Never returns.
    #[doc(hidden)]
    pub async fn keep_alarms(self) {
        watch(&self.inner, None).await;
    }
}

async fn watch(inner: &EngineState, mut leaderless: Option<Leaderless>) {
    let mut lasting = Lasting::default();
    loop {
        let ledger = inner.shared.current();
        if !ledger.announcements().cluster_to.is_empty() && ledger.on_hold_since().is_none() {
            let found = found(inner);
            if let Some(leaderless) = &mut leaderless {
                leaderless.look(inner, &found).await;
            }
            if inner.is_licensed()
                && let Some(troubles) = lasting.settle(singles(&ledger), found, inner.clock.boot_ms())
                && let Err(error) = inner.proposer.propose(vec![Command::Tell(update(inner, &ledger, troubles))]).await
            {
                log::debug!("can't send notifications about the cluster: {error}");
            }
        }
        drop(ledger);
        inner.clock.rest(LOOK).await;
    }
}

/// The open alarms. The ledger itself keeps and ends those for its groups.
fn singles(ledger: &Ledger) -> impl Iterator<Item = &ClusterTrouble> {
    ledger.cluster_troubles().filter(|told| !told.is_group())
}

fn update(inner: &EngineState, ledger: &Ledger, troubles: Vec<ClusterTrouble>) -> NotificationUpdate {
    let at = inner.clock.wall();
    if ledger.level() < STAYS {
        return NotificationUpdate::Cluster { at, troubles };
    }
    let open = BTreeSet::from_iter(troubles.iter().map(|trouble| &trouble.code));
    let given_up = inner.given_up(ledger, singles(ledger).filter(|told| !open.contains(&told.code)));
    NotificationUpdate::ClusterAlarms { at, troubles, given_up }
}

/// Tests can replace [`LASTS_MS`], so that they need not wait for minutes.
fn lasts_ms() -> i64 {
    chrono_flow_model::testing::variable("CHRONO_FLOW_TROUBLE_LASTS_MS").unwrap_or(LASTS_MS)
}

/// The current troubles of the cluster, as this controller sees them.
fn found(inner: &EngineState) -> Vec<ClusterTrouble> {
    let opens_alarm = |trouble: &&Trouble| trouble.known_code().is_none_or(TroubleCode::opens_alarm);
    inner.cluster_info().troubles.iter().filter(opens_alarm).map(shorten).collect()
}

fn shorten(trouble: &Trouble) -> ClusterTrouble {
    ClusterTrouble {
        code: trouble.alarm().into(),
        since: trouble.since,
        sentence: trouble.summary.trim_end_matches('.').into(),
        advice: format!("{} {}", trouble.impact, trouble.action).into(),
    }
}

/// For each code, since when its state differs from the last message: by BOOTTIME, and as a wall-clock time for people.
#[derive(Default)]
struct Lasting(BTreeMap<Box<str>, (i64, Option<UnixMs>)>);

impl Lasting {
    /// Returns the new list of reported troubles if it differs from the last one.
    fn settle<'a>(
        &mut self,
        told: impl Iterator<Item = &'a ClusterTrouble>,
        found: Vec<ClusterTrouble>,
        now_boot_ms: i64,
    ) -> Option<Vec<ClusterTrouble>> {
        let told: BTreeMap<Box<str>, ClusterTrouble> = told.map(|trouble| (trouble.code.clone(), trouble.clone())).collect();
        let found: BTreeMap<Box<str>, ClusterTrouble> = found.into_iter().map(|trouble| (trouble.code.clone(), trouble)).collect();
        let codes = |troubles: &BTreeMap<Box<str>, ClusterTrouble>| troubles.keys().cloned().collect::<BTreeSet<Box<str>>>();
        let differing: BTreeSet<Box<str>> = codes(&told).symmetric_difference(&codes(&found)).cloned().collect();
        self.0.retain(|code, _| differing.contains(code));
        for code in differing {
            let since = found.get(&code).map(|trouble| trouble.since);
            let known = self.0.entry(code).or_insert((now_boot_ms, since));
            // The difference may have reversed, for example because the trouble began again. Then its time starts again.
            if known.1.is_some() != since.is_some() {
                *known = (now_boot_ms, since);
            }
        }
        let lasted_ms = |code: &str| self.0.get(code).map(|(since_boot_ms, _)| now_boot_ms - since_boot_ms);
        let kind = |code: &str| found.get(code).or(told.get(code)).map(|trouble| (trouble.kind(), found.contains_key(code)));
        let due = BTreeSet::from_iter(self.0.keys().filter(|code| lasted_ms(code) >= Some(lasts_ms())).map(|code| kind(code)));
        if due.is_empty() {
            return None;
        }
        // Workers that die together are noticed one after the other. They share a message.
        let has_lasted = |code: &str| due.contains(&kind(code)) && lasted_ms(code) >= Some(lasts_ms() / 2);
        let new = found.iter().filter(|(code, _)| told.contains_key(*code) || has_lasted(code));
        let old = told.iter().filter(|(code, _)| !found.contains_key(*code) && !has_lasted(code));
        let since = |trouble: &ClusterTrouble| self.0.get(&trouble.code).and_then(|(_, since)| *since).unwrap_or(trouble.since);
        Some(new.chain(old).map(|(_, trouble)| ClusterTrouble { since: since(trouble), ..trouble.clone() }).collect())
    }
}

/// A message to one target: the cluster has no leader, or has one again.
#[derive(Clone)]
struct Notice {
    target: Box<str>,
    /// The last entry before the leader was lost.
    applied: u64,
    trouble: ClusterTrouble,
    is_over: bool,
}

/// Since when this controller knows no leader, and which targets know that.
#[derive(Default)]
struct Leaderless {
    since_boot_ms: Option<i64>,
    /// When the leader was last missing.
    seen_boot_ms: i64,
    /// When each target that has failed is tried again.
    retry_boot_ms: BTreeMap<Box<str>, i64>,
    /// The targets that have accepted the trouble, but not its end.
    told: BTreeMap<Box<str>, Notice>,
}

impl Leaderless {
    async fn look(&mut self, inner: &EngineState, found: &[ClusterTrouble]) {
        let ledger = inner.shared.current();
        let notices = self.due(found, &ledger.announcements().cluster_to, ledger.applied(), inner.clock.boot_ms());
        let pauses = join_all(notices.iter().map(|notice| tell(inner, notice))).await;
        for (notice, pause_ms) in notices.into_iter().zip(pauses) {
            self.sent(notice, pause_ms, inner.clock.boot_ms());
        }
    }

    /// The messages to send now.
    fn due(&mut self, found: &[ClusterTrouble], targets: &[Box<str>], applied: u64, now_boot_ms: i64) -> Vec<Notice> {
        self.retry_boot_ms.retain(|_, until_boot_ms| *until_boot_ms > now_boot_ms);
        let may_send = |target: &str| !self.retry_boot_ms.contains_key(target);
        let Some(trouble) = found.iter().find(|trouble| &*trouble.code == TroubleCode::NoLeader.name()) else {
            self.since_boot_ms = None;
            let is_recent = now_boot_ms - self.seen_boot_ms < RETRIED_MS_MAX;
            self.told.retain(|target, _| is_recent && targets.contains(target));
            return self.told.values().filter(|told| may_send(&told.target)).map(|told| Notice { is_over: true, ..told.clone() }).collect();
        };
        // Without a leader, the ledger's time stands still.
        self.seen_boot_ms = now_boot_ms;
        let has_lasted = now_boot_ms - *self.since_boot_ms.get_or_insert(now_boot_ms) >= lasts_ms();
        let untold = targets.iter().filter(|target| may_send(target) && has_lasted && !self.told.contains_key(*target));
        untold.map(|target| Notice { target: target.clone(), applied, trouble: trouble.clone(), is_over: false }).collect()
    }

    fn sent(&mut self, notice: Notice, pause_ms: Option<i64>, now_boot_ms: i64) {
        if let Some(pause_ms) = pause_ms {
            self.retry_boot_ms.insert(notice.target, now_boot_ms + pause_ms);
        } else if notice.is_over {
            self.told.remove(&notice.target);
        } else {
            self.told.insert(notice.target.clone(), notice);
        }
    }
}

/// Sends a message without the ledger. Returns the pause before the next attempt, if the message needs one.
async fn tell(inner: &EngineState, notice: &Notice) -> Option<i64> {
    let Notice { target, applied, trouble, is_over } = notice;
    // Controllers that lost the same leader have the same ledger, so they derive the same id.
    let code = TroubleCode::NoLeader.name();
    let id = Uuid::new_v5(&inner.cluster.0, format!("{code} {applied} {is_over} {target}").as_bytes());
    let about = About::Cluster { trouble: trouble.clone(), is_over: *is_over };
    let message = Message { id, target: target.clone(), at: inner.clock.wall(), about, is_open: false };
    let setback = inner.deliver(&message, &mut Progress::default()).await.err()?;
    log::warn!("can't notify the target `{target}` about the leader of the cluster: {setback}");
    match setback.blame {
        Blame::Target(pause) | Blame::Either(pause) => Some(RETRY_MS.max(pause.as_millis() as i64)),
        Blame::Message => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_model::UnixMs;

    const NO_LEADER: &str = "no_leader";

    fn trouble(code: &str) -> ClusterTrouble {
        ClusterTrouble { code: code.into(), since: UnixMs(0), sentence: "s".into(), advice: "a".into() }
    }

    #[test]
    fn each_target_is_retried_until_it_knows_that_the_leader_is_lost_or_back() {
        let mut leaderless = Leaderless::default();
        let targets: [Box<str>; 2] = ["a".into(), "b".into()];
        let mut look = |seconds: i64, code: &str, accepting: &str| {
            let mut tried = Vec::new();
            for notice in leaderless.due(&[trouble(code)], &targets, 7, seconds * 1_000) {
                tried.push(format!("{} {}", notice.target, if notice.is_over { "back" } else { "lost" }));
                let pause_ms = (&*notice.target != accepting).then_some(RETRY_MS);
                leaderless.sent(notice, pause_ms, seconds * 1_000);
            }
            tried.join(", ")
        };
        assert_eq!([look(0, NO_LEADER, "a"), look(60, NO_LEADER, "a"), look(61, NO_LEADER, "b")], ["", "a lost, b lost", ""]);
        assert_eq!([look(70, NO_LEADER, "b"), look(80, NO_LEADER, "b")], ["b lost", ""]);
        assert_eq!([look(90, "other", "b"), look(100, "other", "a"), look(110, "other", "a")], ["a back, b back", "a back", ""]);
        // Only a target that knows of the trouble is told of its end, and only for a day.
        assert_eq!([look(200, NO_LEADER, "a"), look(260, NO_LEADER, "a")], ["", "a lost, b lost"]);
        assert_eq!([look(270, "other", "b"), look(90_000, "other", "a")], ["a back", ""]);
    }

    #[test]
    fn only_lasting_troubles_and_lasting_ends_are_reported() {
        let (mut lasting, mut told) = (Lasting::default(), Vec::new());
        let mut look = |seconds: i64, found: &[&str]| {
            let found = found.iter().map(|code| trouble(code)).collect();
            if let Some(troubles) = lasting.settle(told.iter(), found, seconds * 1_000) {
                told = troubles;
            }
            told.iter().map(|trouble| trouble.code.to_string()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!([look(0, &["a"]), look(59, &["a", "b"]), look(60, &["a", "b"]), look(119, &["a", "b"])], ["", "", "a", "a b"]);
        assert_eq!([look(130, &[]), look(189, &["a"]), look(190, &["a"]), look(250, &[])], ["a b", "a b", "a", "a"]);
        assert_eq!([look(300, &[]), look(310, &[])], ["a", ""]);
    }
}
