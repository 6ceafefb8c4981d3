//! The index of the tokens and access rules that rest on a job or on a sponsor.

use serde::Deserialize;

use crate::state::Ledger;
use crate::teams::Basis;
use chrono_flow_model::settings::{ACCESS, TOKEN};
use chrono_flow_model::{Grant, Reach, Sponsor, level};

/// A token or an access rule.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Holder {
    pub grants: Vec<Grant>,
    sponsors: Vec<Sponsor>,
}

/// Updates the index after a setting has changed from `old`.
pub(super) fn index_holder(ledger: &mut Ledger, kind: &str, key: &str, old: Option<&str>) {
    let Some(kind) = [TOKEN.name, ACCESS.name].into_iter().find(|known| *known == kind) else { return };
    for basis in bases(old) {
        ledger.teams.holders.remove(&(basis, kind, key.into()));
    }
    for basis in bases(ledger.setting(kind, key).map(|text| &**text)) {
        ledger.teams.holders.insert((basis, kind, key.into()));
    }
}

pub(super) fn resting_on(ledger: &Ledger, basis: Basis) -> Vec<(&'static str, Box<str>)> {
    let found = ledger.teams.holders.range((basis.clone(), "", Box::default())..).take_while(|(own, ..)| *own == basis);
    found.filter(|_| ledger.level() >= level::TEAMS).map(|(_, kind, key)| (*kind, key.clone())).collect()
}

fn bases(text: Option<&str>) -> Vec<Basis> {
    let Holder { grants, sponsors } = text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    let jobs = grants.iter().filter_map(|grant| if let Reach::Job(id, _) = grant.reach() { Some(Basis::Job(id)) } else { None });
    let sponsors = sponsors.into_iter().filter_map(|sponsor| match sponsor {
        Sponsor::Token(id) => Some(Basis::Token(id)),
        Sponsor::Rule(rule) => Some(Basis::Rule(rule.name)),
        Sponsor::Identity { .. } => None,
    });
    jobs.chain(sponsors).collect()
}
