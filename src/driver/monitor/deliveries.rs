//! The leader sends the messages in the ledger, removes those that were delivered or dropped, and records the health of the targets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use crate::notify::{Blame, Delivered, Progress, Setback};
use crate::requests::notifications::put_health;
use crate::state::pace::Pace;
use crate::state::shared::EngineState;
use crate::volatile::clocks::reading;
use chrono_flow_engine::clock::Reading;
use chrono_flow_engine::notify_queue::{NotifyQueue, Outcome};
use chrono_flow_engine::query::target_health;
use chrono_flow_interface::EngineError;
use chrono_flow_ledger::{Command, Ledger, Message, NotificationUpdate};
use chrono_flow_model::UnixMs;
use chrono_flow_model::notifications::health::{Condition, Health};
use chrono_flow_model::settings::TARGET;
use chrono_flow_platform::os::shutdown::Shutdown;

/// The pause between two looks for new messages.
const LOOK: Duration = Duration::from_millis(100);
/// The pause between two checks that the jobs of `job` targets exist.
const REVIEW_MS: i64 = 900;

/// The state of the leader's deliveries.
#[derive(Default)]
struct Deliveries {
    queue: NotifyQueue,
    sending: JoinSet<Attempt>,
    /// Of the messages that wait for another attempt.
    progress: BTreeMap<u64, Progress>,
    /// The targets that the queue has paused, as they were at the failed attempt.
    paused: BTreeMap<Box<str>, Version>,
    reviewed_boot_ms: i64,
    /// These three are news that the ledger does not have yet.
    arrived: Vec<u64>,
    failing: BTreeMap<Box<str>, String>,
    health: BTreeMap<Box<str>, Health>,
}

struct Attempt {
    number: u64,
    message: Arc<Message>,
    version: Version,
    progress: Progress,
    result: Result<Delivered, Setback>,
}

/// The settings of a target, and the time of the test that it has just accepted.
struct Version {
    settings: Option<Arc<str>>,
    tested_at: Option<UnixMs>,
}

impl Version {
    fn of(ledger: &Ledger, target: &str) -> Version {
        let tested_at = target_health::health(ledger, target).filter(|health| health.is_tested).map(|health| health.since);
        Version { settings: ledger.setting(TARGET.name, target).cloned(), tested_at }
    }

    /// Whether somebody has changed the target since then, or has shown that it works.
    fn is_outdated(&self, ledger: &Ledger, target: &str) -> bool {
        let now = Version::of(ledger, target);
        now.settings != self.settings || (now.tested_at.is_some() && now.tested_at != self.tested_at)
    }
}

pub async fn run(inner: &Arc<EngineState>, shutdown: &Shutdown) {
    let mut deliveries = None;
    let mut pace = Pace::new(inner, shutdown);
    while !shutdown.is_requested() {
        if !inner.is_licensed() || !inner.shared.current().has_begun() || inner.shared.current().on_hold_since().is_some() {
            // Another leader sends the messages now, or they wait.
            deliveries = None;
        } else if let Err(error) = deliveries.get_or_insert_with(Deliveries::new).step(inner).await {
            log::debug!("notifications wait: {error}");
        }
        let has_messages = deliveries.is_some() && inner.shared.current().messages().next().is_some();
        if has_messages { shutdown.pause(LOOK).await } else { pace.next(LOOK).await }
    }
}

impl Deliveries {
    fn new() -> Deliveries {
        Deliveries { queue: NotifyQueue::paced(), ..Deliveries::default() }
    }

    async fn step(&mut self, inner: &Arc<EngineState>) -> Result<(), EngineError> {
        let (ledger, now) = (inner.shared.ledger(), reading(&inner.clock));
        while let Some(ended) = self.sending.try_join_next() {
            match ended {
                Ok(attempt) => self.ended(&ledger, attempt, now),
                // The task has panicked, and the panic is logged. The message is sent again.
                Err(_) => self.queue = NotifyQueue::paced(),
            }
        }
        self.review(&ledger, now);
        let next = self.queue.next(&ledger, now);
        for message in next.give_up.iter().filter_map(|number| ledger.message(*number)) {
            // A refusal has its own reason.
            if self.health.get(&message.target).is_none_or(|health| health.condition != Condition::Dropped) {
                self.dropped(&ledger, &message.target, "it was not delivered within a day", now.wall);
            }
        }
        for (number, message) in next.send.into_iter().filter_map(|number| Some((number, ledger.message(number)?.clone()))) {
            let (inner, version) = (inner.clone(), Version::of(&ledger, &message.target));
            let mut progress = self.progress.remove(&number).unwrap_or_default();
            self.sending.spawn(async move {
                let result = inner.deliver(&message, &mut progress).await;
                Attempt { number, message, version, progress, result }
            });
        }
        let unless_empty = |messages: Vec<u64>| Some(messages).filter(|messages| !messages.is_empty());
        let updates = [
            unless_empty(self.arrived.clone()).map(|messages| NotificationUpdate::Arrived { messages }),
            unless_empty(next.seal).map(|messages| NotificationUpdate::Seal { messages }),
            unless_empty(next.give_up).map(|messages| NotificationUpdate::GivenUp { messages }),
        ];
        let failing = self.failing.iter();
        let failing =
            failing.map(|(target, why)| NotificationUpdate::Failing { target: target.clone(), at: now.wall, why: why.as_str().into() });
        let mut commands: Vec<Command> = updates.into_iter().flatten().chain(failing).map(Command::Tell).collect();
        commands.extend(self.health.iter().map(|(target, health)| put_health(target, Some(health))));
        if !commands.is_empty() {
            inner.proposer.propose(commands).await?;
            (self.arrived, self.failing, self.health) = Default::default();
        }
        Ok(())
    }

    fn ended(&mut self, ledger: &Ledger, Attempt { number, message, version, progress, result }: Attempt, now: Reading) {
        let target = &message.target;
        let outcome = match &result {
            Ok(Delivered::Partly { is_pending: true, .. }) => Outcome::Partly,
            Ok(_) => Outcome::Arrived,
            // The result is about settings that are gone.
            Err(_) if version.is_outdated(ledger, target) => Outcome::Refused,
            Err(Setback { blame: Blame::Message, .. }) => Outcome::Dropped,
            Err(Setback { blame: Blame::Target(_), .. }) => Outcome::Away,
            Err(Setback { blame: Blame::Either(_), .. }) => Outcome::Doubtful,
        };
        self.queue.ended(number, &message, outcome, now.boot_ms);
        self.progress.insert(number, progress);
        if outcome == Outcome::Arrived {
            self.arrived.push(number);
            self.failing.remove(target);
        }
        if version.is_outdated(ledger, target) {
            return;
        }
        // The ledger keeps an earlier failure until a message arrives. Its reason must not stay behind.
        let was_failing = outcome != Outcome::Arrived && ledger.standing(target).failing_since.is_some();
        match result {
            Ok(Delivered::Needless) => {}
            Ok(Delivered::Fully) => self.note(ledger, target, Health::new(Condition::Works, now.wall, None)),
            Ok(Delivered::Partly { why, .. }) => {
                if was_failing {
                    self.fails(ledger, target, &why);
                }
                self.note(ledger, target, Health::new(Condition::Partial, now.wall, Some(why)));
            }
            Err(Setback { blame: Blame::Message, why }) => {
                if was_failing {
                    self.fails(ledger, target, &why);
                }
                self.dropped(ledger, target, &why, now.wall);
            }
            Err(Setback { blame: Blame::Target(pause) | Blame::Either(pause), why }) => {
                self.queue.pause(target, now.boot_ms + pause.as_millis() as i64);
                self.paused.insert(target.clone(), version);
                self.fails(ledger, target, &why);
            }
        }
    }

    /// Follows the changes of targets and jobs.
    fn review(&mut self, ledger: &Ledger, now: Reading) {
        self.progress.retain(|number, _| ledger.message(*number).is_some());
        self.paused.retain(|target, version| {
            if version.is_outdated(ledger, target) {
                self.queue.resume(target);
            }
            self.queue.is_failing(target)
        });
        if now.boot_ms - self.reviewed_boot_ms < REVIEW_MS {
            return;
        }
        self.reviewed_boot_ms = now.boot_ms;
        for (name, target) in ledger.targets() {
            let Some(health) = target_health::of_job(ledger, &target, now.wall) else { continue };
            let lacked = target_health::health(ledger, name).is_some_and(|old| old.condition == Condition::LacksJob);
            if lacked != (health.condition == Condition::LacksJob) {
                self.queue.resume(name);
                self.note(ledger, name, health);
            }
        }
    }

    fn fails(&mut self, ledger: &Ledger, target: &str, why: &str) {
        if ledger.standing(target).trouble.as_deref() != Some(why) || !self.arrived.is_empty() {
            log::warn!("can't send notifications to the target `{target}`: {why}");
            self.failing.insert(target.into(), why.to_owned());
        }
    }

    fn dropped(&mut self, ledger: &Ledger, target: &str, why: &str, now: UnixMs) {
        log::error!("a notification to the target `{target}` is dropped: {why}");
        self.note(ledger, target, Health::new(Condition::Dropped, now, Some(format!("a message was dropped: {why}"))));
    }

    fn note(&mut self, ledger: &Ledger, target: &str, health: Health) {
        let old = self.health.get(target).cloned().or_else(|| target_health::health(ledger, target));
        if health.replaces(old.as_ref()) {
            if let (Condition::Partial, Some(why)) = (health.condition, &health.why) {
                log::warn!("the target `{target}` loses recipients: {why}");
            }
            self.health.insert(target.into(), health);
        }
    }
}
