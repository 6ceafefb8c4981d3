//! Ends rights together with their basis: a grant with the place of its job, and an owner's token with its sponsors.
//!
//! They leave the settings in the same entry, so they don't come back with the job or the rule, and no later backup has them.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::apply::turn::Turn;
use crate::command::Effect;
use crate::read::rights::upholds;
use crate::state::Ledger;
use crate::teams::Basis;
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::settings::{ACCESS, TOKEN};
use chrono_flow_model::{Grant, JobId, Reach, level};

use super::holders::{Holder, resting_on};
use super::store::keep;

/// Follows a job that was renamed or deleted. A token or a rule ends with its last grant.
pub(crate) fn follow_grants(ledger: &mut Ledger, turn: &mut Turn, job: JobId, old_name: &str) {
    for (kind, key) in resting_on(ledger, Basis::Job(job)) {
        let name = ledger.jobs.get(&job).map(|job| job.head().name).filter(|name| split(name).0 == split(old_name).0);
        let value = ledger.setting(kind, &key).and_then(|text| serde_json::from_str(text).ok());
        let Some(mut value) = value.filter(Value::is_object) else { continue };
        let follow = |grant: Grant| match grant.reach() {
            Reach::Job(id, known) if id == job => name.filter(|_| known == old_name).map(|name| Grant::on_job(grant.role, id, name)),
            _ => Some(grant),
        };
        let grants = Vec::from_iter(Holder::deserialize(&value).unwrap_or_default().grants.into_iter().filter_map(follow));
        value["grants"] = json!(grants);
        keep(ledger, kind, &key, (!grants.is_empty()).then(|| value.to_string()));
        turn.touch(Effect::Unrecorded);
    }
}

/// Revokes the tokens that have lost a sponsor by the change of a setting. Each token has the sponsors of its whole chain.
pub(crate) fn end_unsponsored(ledger: &mut Ledger, kind: &str, key: &str) {
    let suspects = if kind == ACCESS.name {
        resting_on(ledger, Basis::Rule(key.into()))
    } else if kind == TOKEN.name && ledger.level() >= level::TEAMS {
        // A new token may have lost a sponsor on its way here.
        [resting_on(ledger, Basis::Token(key.into())), vec![(TOKEN.name, key.into())]].concat()
    } else {
        return;
    };
    for (_, id) in suspects {
        if ledger.value(TOKEN, &id).is_some_and(|token| !token.sponsors.iter().all(|sponsor| upholds(ledger, sponsor))) {
            keep(ledger, TOKEN.name, &id, None);
        }
    }
}
