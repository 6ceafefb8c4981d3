//! The sources of an owner's right. A token that an owner has created ends with each of them. Pure.

use serde::{Deserialize, Serialize};

use crate::{AccessRule, Grant, Rights};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Sponsor {
    /// The id of a token in the chain of owners.
    Token(Box<str>),
    /// The first owner in the chain comes from an identity provider.
    Identity { name: Box<str>, subject: Box<str> },
    /// The rule that has made this identity an owner: its conditions at that time, with the grants that rest on it.
    Rule(AccessRule),
}

impl Sponsor {
    /// The sponsors of a new token with these grants, from those of an identity. Each grant rests on the first rule that can give it.
    /// None if no rule can.
    pub fn for_grants(of_identity: Vec<Sponsor>, grants: &[Grant]) -> Option<Vec<Sponsor>> {
        let mut rest = grants.to_vec();
        let mut sponsors = of_identity;
        sponsors.retain_mut(|sponsor| {
            let Sponsor::Rule(rule) = sponsor else { return true };
            let rights = Rights::of(std::mem::take(&mut rule.grants));
            rule.grants.extend(rest.extract_if(.., |grant| rights.may_give(grant)));
            !rule.grants.is_empty()
        });
        rest.is_empty().then_some(sponsors)
    }

    /// The id of the token, the name of the identity, or `access rule NAME`.
    pub fn label(&self) -> String {
        match self {
            Sponsor::Token(label) | Sponsor::Identity { name: label, .. } => label.to_string(),
            Sponsor::Rule(rule) => format!("access rule {}", rule.name),
        }
    }
}

impl AccessRule {
    /// Whether this rule still applies to everybody to whom a sponsor applied, and can still give its grants.
    #[doc(hidden)]
    pub fn upholds(&self, sponsor: &AccessRule) -> bool {
        let rights = Rights::of(self.grants.clone());
        self.issuer == sponsor.issuer
            && (self.group.is_none() || self.group == sponsor.group)
            && (self.person.is_none() || self.person == sponsor.person)
            && self.claims.iter().all(|(claim, value)| sponsor.claims.get(claim) == Some(value))
            && sponsor.grants.iter().all(|grant| rights.may_give(grant))
    }
}
