//! The state of notification targets, and their troubles. All of it comes from the ledger, so every controller shows the same. Pure.
//!
//! A trouble does not say why a target fails, because only admins may see that.

use chrono_flow_ledger::Ledger;
use chrono_flow_model::notifications::health::{Condition, HEARTBEAT, Health};
use chrono_flow_model::settings::HEALTH;
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::{DeliveryState, Target, Trouble, TroubleCode, UnixMs};

use super::troubles::trouble;

pub fn health(ledger: &Ledger, target: &str) -> Option<Health> {
    ledger.value(HEALTH, target)
}

/// The health of a `job` target, which needs no test. None for other kinds.
pub fn of_job(ledger: &Ledger, target: &Target, now: UnixMs) -> Option<Health> {
    let job = target.job.as_deref()?;
    Some(match ledger.job_named(job) {
        Some(_) => Health::new(Condition::Works, now, None),
        None => Health::new(Condition::LacksJob, now, Some(format!("there is no job `{job}`"))),
    })
}

/// The state of a target, as the API shows it.
pub fn state(ledger: &Ledger, target: &str) -> DeliveryState {
    let health = health(ledger, target);
    let mut state = of_queue(ledger, target, health.as_ref());
    if let Some(Health { condition, since, why, .. }) = health {
        state.is_untested = condition == Condition::Untested;
        if state.failing_since.is_none() && why.is_some() {
            (state.failing_since, state.trouble) = (Some(since), why);
        }
    }
    state
}

/// Only an arrival ends a failure in the ledger. If no message waits, a test or a new address ends it here.
fn of_queue(ledger: &Ledger, target: &str, health: Option<&Health>) -> DeliveryState {
    let state = ledger.standing(target);
    let is_outdated = state.waiting == 0 && health.is_some_and(|health| health.condition != Condition::Dropped);
    if is_outdated { DeliveryState { failing_since: None, trouble: None, ..state } } else { state }
}

pub fn troubles(ledger: &Ledger, now: UnixMs) -> Vec<Trouble> {
    let mut found = Vec::new();
    for (name, _) in ledger.targets() {
        let health = health(ledger, name);
        let condition = health.as_ref().map_or(Condition::Works, |health| health.condition);
        let is_failing = of_queue(ledger, name, health.as_ref()).failing_since.is_some();
        let mut add = |code, what: &str, impact: &str, action: &str| {
            let new = trouble(code, &format!("the notification target `{name}` {what}")).about(name).means(impact);
            found.push(new.advise_command(action, &format!("target test {}", operand(name))));
        };
        let correct = "Correct the target, and test it. The test shows what is wrong";
        if is_failing || matches!(condition, Condition::Fails | Condition::LacksJob) {
            add(TroubleCode::TargetFailing, "fails", "Its messages wait for a day. Then they are dropped.", correct);
        }
        match condition {
            Condition::Dropped => add(TroubleCode::TargetLosing, "has lost a message", "Nobody gets this message.", correct),
            Condition::Partial => {
                add(TroubleCode::TargetLosing, "does not reach all recipients", "The other recipients get its mails.", correct)
            }
            Condition::Untested if !is_failing => {
                add(
                    TroubleCode::TargetUntested,
                    "has never accepted a message",
                    "If its settings are wrong, its first alert fails.",
                    "Test it",
                );
            }
            _ => {}
        }
    }
    let is_silent = health(ledger, HEARTBEAT).is_some_and(|health| health.condition == Condition::Fails);
    found.extend((is_silent && ledger.announcements().heartbeat_url.is_some()).then(|| {
        trouble(TroubleCode::HeartbeatFailing, "the calls of `heartbeat_url` fail")
            .means("The external monitor raises a false alarm, or does not watch this cluster.")
            .advise("The log of the leader has the reason. Correct `heartbeat_url`. The leader calls it again within a minute.")
    }));
    found.into_iter().map(|found| Trouble { since: now, ..found }).collect()
}
