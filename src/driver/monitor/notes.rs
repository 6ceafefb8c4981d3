//! Writes the facts that only this controller sees into the ledger, so that all controllers list the same troubles, also after a restart.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::state::members::IN_PROCESS;
use crate::state::shared::EngineState;
use crate::step_rules::refusals;
use chrono_flow_engine::query::troubles::credentials;
use chrono_flow_engine::zone_rules;
use chrono_flow_interface::{EngineError, Requester};
use chrono_flow_ledger::{Command, Ledger};
use chrono_flow_model::settings::{FINDINGS, STEP_REFUSAL, TOKEN_USED};
use chrono_flow_model::time::{DAY_MS, HOUR_MS};
use chrono_flow_model::{Token, UnixMs};
use chrono_flow_platform::os::lock::Locked;

const LOOK: Duration = Duration::from_secs(1);
/// The use of a token is written this often.
const USE_NOTED_EVERY_MS: i64 = HOUR_MS;
const COMMANDS_MAX: usize = 50;
/// The pause between two looks for new zones. If a look takes long, the pause is this many times longer, up to a limit.
const ZONES_LOOK: Duration = Duration::from_secs(5);
const ZONES_REST: u32 = 1_000;
const ZONES_LOOK_MAX: Duration = Duration::from_secs(600);

impl EngineState {
    /// Somebody has shown this token with its secret. It may have expired.
    pub fn note_token_use(&self, id: &str, token: &Token) {
        let now = self.clock.wall();
        let is_noted = || self.shared.current().value(TOKEN_USED, id).is_some_and(|at| now.since(at) < USE_NOTED_EVERY_MS);
        if credentials::ends_soon(token, now) && !is_noted() {
            self.trouble_facts.used_tokens.locked().insert(id.to_owned());
        }
    }
}

/// The leader stores the rules of the time zones that jobs use.
pub async fn write_zone_rules(inner: &EngineState) {
    let mut seen = None;
    loop {
        let (began, ledger, now) = (Instant::now(), inner.shared.ledger(), inner.clock.wall());
        let state = Some((ledger.newest_change(), now.0 / DAY_MS));
        if state != seen && inner.is_licensed() && ledger.has_begun() && inner.volatile.clocks.is_good() {
            let commands = inner.look_aside(ledger, move |ledger| zone_rules::to_store(ledger, now)).await;
            if commands.is_empty() || inner.proposer.propose(commands).await.is_ok() {
                seen = state;
            }
        } else {
            drop(ledger);
        }
        inner.clock.rest((began.elapsed() * ZONES_REST).clamp(ZONES_LOOK, ZONES_LOOK_MAX)).await;
    }
}

pub async fn write(inner: &EngineState) {
    loop {
        inner.clock.rest(LOOK).await;
        let Ok(commands) = changes(inner, &inner.shared.current(), inner.clock.wall()) else { continue };
        if !commands.is_empty()
            && let Err(error) = inner.keep(commands).await
        {
            log::debug!("the facts for the list of troubles wait: {error}");
        }
    }
}

fn changes(inner: &EngineState, ledger: &Ledger, now: UnixMs) -> Result<Vec<Command>, EngineError> {
    let nobody = Requester::default();
    let mut commands = Vec::new();
    let (id, is_alone) = inner.shared.with_status(|it| (it.node_id.to_string(), it.members.iter().any(|it| it.address == IN_PROCESS)));
    if !is_alone && inner.trouble_facts.knows_host.load(Ordering::Relaxed) {
        let findings = Some(inner.trouble_facts.host.locked().findings(now)).filter(|findings| !findings.is_empty());
        if ledger.value(FINDINGS, &id) != findings {
            commands.push(inner.put(FINDINGS, &id, findings.as_ref(), &nobody)?);
        }
    }
    // A use that is lost here is noted again with the next one.
    for token in std::mem::take(&mut *inner.trouble_facts.used_tokens.locked()) {
        commands.push(inner.put(TOKEN_USED, &token, Some(&now), &nobody)?);
    }
    if inner.is_licensed() {
        let noted = ledger.settings_of(TOKEN_USED.name).map(|(id, _)| id);
        commands.extend(noted.filter(|id| credentials::of_token(ledger, id, now - DAY_MS).is_none()).map(|id| inner.unset(TOKEN_USED, id)));
        commands.extend(refusals::expired(ledger, now).map(|key| inner.unset(STEP_REFUSAL, key)));
    }
    commands.truncate(COMMANDS_MAX);
    Ok(commands)
}
