//! The parameters and variables that the command of a run gets.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::state::Ledger;
use chrono_flow_model::flows::member::{
    CAUSE_VARIABLE, FLOW_ID_VARIABLE, LAST_SUCCESS_VARIABLE, RESULT_VARIABLE, SHARD_VARIABLE, SHARDS_VARIABLE,
};
use chrono_flow_model::runs::image_digest::DIGEST_ENTRY;
use chrono_flow_model::runs::roll_back::ROLL_BACK_ENTRY;
use chrono_flow_model::runs::timer::{KEY_ENTRY, KEY_VARIABLE};
use chrono_flow_model::secrets::split_sources;
use chrono_flow_model::{Cause, Run, RunId, Trigger, UnixMs, Values};

pub(crate) type Parameters = BTreeMap<String, String>;

/// The variables with which a target of kind `job` describes an event. They are about another job, so the run does not show them.
pub(crate) const OF_EVENT: &str = "CHRONO_FLOW_EVENT";

impl Ledger {
    /// The idempotency key of an open run, if it is not its own id (PROTOCOL D2).
    pub fn idempotency_key(&self, run: RunId) -> Option<RunId> {
        self.retries.idempotency_key(run).or_else(|| {
            let place = self.membership(run)?;
            let open = self.open.get(&run).filter(|open| open.trigger != Trigger::Retry)?;
            self.flows.round(place.id)?.request_keys.get(&(open.job, place.part)).copied()
        })
    }

    /// The parameters of a run as its worker gets them: with the variables of a member, and the last success.
    pub fn variables(&self, run: RunId) -> Option<Values> {
        let mut given = self.parameters(run).map(|given| Values::clone(given));
        // A manual flow can have values that only later steps declare. Their editors must not set variables of the root.
        if let Some(given) = &mut given
            && let Some(job) = self.open.get(&run).filter(|run| run.is_by_hand).and_then(|run| run.job(self))
        {
            let declared = job.parameters();
            given.retain(|name, _| declared.contains_key(name) || name.starts_with(OF_EVENT));
        }
        if let Some(key) = self.key_of(run) {
            let given = given.get_or_insert_default();
            given.remove(KEY_ENTRY);
            given.insert(KEY_VARIABLE.into(), key.into());
        }
        if let Some(due) = last_success_for(self, run) {
            given.get_or_insert_default().insert(LAST_SUCCESS_VARIABLE.into(), due.to_string());
        }
        if let Some(day) = self.open.get(&run).and_then(|run| self.days().variables(run)) {
            given.get_or_insert_default().extend(day);
        }
        let Some(place) = self.membership(run) else { return given };
        let mut variables = given.unwrap_or_default();
        variables.insert(FLOW_ID_VARIABLE.into(), place.id.to_string());
        if let (Some(part), Some(parts)) = (place.part, place.parts) {
            variables.extend([(SHARD_VARIABLE.into(), part.to_string()), (SHARDS_VARIABLE.into(), parts.to_string())]);
        }
        if let Some(verdict) = self.flows.verdict_before(run) {
            variables.insert(RESULT_VARIABLE.into(), verdict.result.name().into());
            variables.insert(CAUSE_VARIABLE.into(), verdict.cause.map_or("", Cause::name).into());
        }
        Some(variables)
    }

    /// The parameters that a manual run was given.
    pub fn parameters(&self, run: RunId) -> Option<&Arc<Parameters>> {
        self.parameters.get(&run)
    }

    /// Adds the parameters, the groups and the move to a run of this ledger. Its row lacks them, because the format of rows is frozen.
    pub fn with_parameters(&self, run: Run) -> Run {
        let parameters =
            if run.state.is_final() { self.parameters(run.id).map(|kept| Parameters::clone(kept)) } else { used_by(self, run.id) };
        let (flow, backfill_id) = (self.membership(run.id).cloned().map(Box::new), self.backfill_of(run.id));
        let (mut parameters, secrets) = split_sources(parameters.unwrap_or_default());
        let key = parameters.remove(KEY_ENTRY);
        let image_digest = parameters.remove(DIGEST_ENTRY);
        let rolls_back = parameters.remove(ROLL_BACK_ENTRY).is_some();
        Run { key, parameters, secrets, image_digest, rolls_back, flow, backfill_id, moved_from: self.days().moved_from(&run), ..run }
    }
}

fn last_success_for(ledger: &Ledger, run: RunId) -> Option<UnixMs> {
    let covered = ledger.covered_up_to(ledger.coverage_source(ledger.open.get(&run)?)?);
    let Some(repair) = ledger.repair_queue.get(ledger.flows.flow_or_run(run)) else { return covered };
    // A repair gets the newest success before its own time. That can be an older repair, which has ended while this one waited.
    covered.filter(|covered| *covered < repair.due).max(repair.terms.last_success)
}

/// The values that the command of an open or waiting run gets: the given ones, and the defaults of the others.
pub(crate) fn used_by(ledger: &Ledger, run: RunId) -> Option<Parameters> {
    let job = match ledger.open.get(&run) {
        Some(open) => open.job(ledger)?,
        None => ledger.jobs.get(&ledger.waiting_run(run)?.job)?,
    };
    let given = ledger.parameters(run).into_iter().flat_map(|given| Parameters::clone(given));
    let key = ledger.key_of(run).map(|key| (KEY_ENTRY.to_owned(), key.to_owned()));
    let given = given.filter(|(name, _)| !name.starts_with(OF_EVENT)).chain(key);
    let defaults = job.parameters().into_iter().filter_map(|(name, default)| Some((name, default?)));
    Some(defaults.filter(|_| !ledger.earlier_ledger().has_lost_values(run)).chain(given).collect())
}
