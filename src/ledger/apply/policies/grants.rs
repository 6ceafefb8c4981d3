//! Ends rights together with their basis: a grant with the place of its job, and an owner's token with its sponsors.
//!
//! They leave the settings in the same entry, so they don't come back with the job or the rule, and no later backup has them.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::apply::turn::Turn;
use crate::command::Effect;
use crate::state::Ledger;
use crate::teams::Basis;
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::level::TEAMS;
use chrono_flow_model::settings::{ACCESS, TOKEN};
use chrono_flow_model::{AccessRule, Grant, JobId, Reach, Sponsor, Token};

/// A token or an access rule.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Holder {
    grants: Vec<Grant>,
    sponsors: Vec<Sponsor>,
}

impl Ledger {
    /// The token with this id, even if it has expired.
    pub fn token(&self, id: &str) -> Option<Token> {
        // A restore may lack the row of a sponsor.
        let mut token = self.value(TOKEN, id).filter(|token| token.sponsors.iter().all(|sponsor| self.upholds(sponsor)))?;
        self.retain_bound(&mut token.grants);
        Some(token)
    }

    /// All tokens, by id.
    pub fn tokens(&self) -> impl Iterator<Item = (&str, Token)> {
        self.settings_of(TOKEN.name).filter_map(|(id, _)| Some((id, self.token(id)?)))
    }

    /// All access rules, by name. Leaves out rules of a later version that this one can't read, so they grant nothing.
    pub fn access_rules(&self) -> impl Iterator<Item = AccessRule> {
        self.settings_of(ACCESS.name).filter_map(|(_, value)| {
            let mut rule: AccessRule = serde_json::from_str(value).ok()?;
            self.retain_bound(&mut rule.grants);
            Some(rule)
        })
    }

    /// Removes grants whose id is not that of their job. The job may have moved while the grant was made, or a restore may lack it.
    fn retain_bound(&self, grants: &mut Vec<Grant>) {
        grants.retain(|grant| match grant.reach() {
            Reach::Job(id, name) => self.jobs.get(&id).is_some_and(|job| job.head().name == name),
            _ => true,
        });
    }

    /// Follows a job that was renamed or deleted. A token or a rule ends with its last grant.
    pub(crate) fn follow_grants(&mut self, turn: &mut Turn, job: JobId, old_name: &str) {
        for (kind, key) in self.resting_on(Basis::Job(job)) {
            let name = self.jobs.get(&job).map(|job| job.head().name).filter(|name| split(name).0 == split(old_name).0);
            let value = self.setting(kind, &key).and_then(|text| serde_json::from_str(text).ok());
            let Some(mut value) = value.filter(Value::is_object) else { continue };
            let follow = |grant: Grant| match grant.reach() {
                Reach::Job(id, known) if id == job => name.filter(|_| known == old_name).map(|name| Grant::on_job(grant.role, id, name)),
                _ => Some(grant),
            };
            let grants = Vec::from_iter(Holder::deserialize(&value).unwrap_or_default().grants.into_iter().filter_map(follow));
            value["grants"] = json!(grants);
            self.keep(kind, &key, (!grants.is_empty()).then(|| value.to_string()));
            turn.touch(Effect::Unrecorded);
        }
    }

    /// Revokes the tokens that have lost a sponsor by the change of a setting. Each token has the sponsors of its whole chain.
    pub(crate) fn end_unsponsored(&mut self, kind: &str, key: &str) {
        let suspects = if kind == ACCESS.name {
            self.resting_on(Basis::Rule(key.into()))
        } else if kind == TOKEN.name && self.level() >= TEAMS {
            // A new token may have lost a sponsor on its way here.
            [self.resting_on(Basis::Token(key.into())), vec![(TOKEN.name, key.into())]].concat()
        } else {
            return;
        };
        for (_, id) in suspects {
            if self.value(TOKEN, &id).is_some_and(|token| !token.sponsors.iter().all(|sponsor| self.upholds(sponsor))) {
                self.keep(TOKEN.name, &id, None);
            }
        }
    }

    fn upholds(&self, sponsor: &Sponsor) -> bool {
        match sponsor {
            Sponsor::Token(id) => self.setting(TOKEN.name, id).is_some(),
            Sponsor::Rule(then) => self.value(ACCESS, &then.name).is_some_and(|rule| rule.upholds(then)),
            Sponsor::Identity { .. } => true,
        }
    }

    /// Updates the index after a setting has changed from `old`.
    pub(crate) fn index_holder(&mut self, kind: &str, key: &str, old: Option<&str>) {
        let Some(kind) = [TOKEN.name, ACCESS.name].into_iter().find(|known| *known == kind) else { return };
        for basis in bases(old) {
            self.teams.holders.remove(&(basis, kind, key.into()));
        }
        for basis in bases(self.setting(kind, key).map(|text| &**text)) {
            self.teams.holders.insert((basis, kind, key.into()));
        }
    }

    fn resting_on(&self, basis: Basis) -> Vec<(&'static str, Box<str>)> {
        let found = self.teams.holders.range((basis.clone(), "", Box::default())..).take_while(|(own, ..)| *own == basis);
        found.filter(|_| self.level() >= TEAMS).map(|(_, kind, key)| (*kind, key.clone())).collect()
    }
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
