//! Identities from identity providers, and the rules that give them rights. Pure.

use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::{Grant, limits};

/// The data of a checked ID token.
#[derive(Clone, PartialEq, Debug)]
pub struct Identity {
    /// The provider that has signed it.
    pub issuer: Box<str>,
    /// Whether this is the provider at which people sign in (`--oidc-issuer`).
    pub is_of_company: bool,
    /// The claim with the groups (`--oidc-groups-claim`).
    pub groups_claim: Box<str>,
    pub claims: Map<String, Value>,
}

impl Identity {
    fn text(&self, claim: &str) -> Option<&str> {
        self.claims.get(claim)?.as_str().filter(|text| !text.is_empty())
    }

    /// A permanent id, unique among all identities of all providers.
    pub fn subject(&self) -> String {
        format!("{} {}", self.issuer, self.text("sub").unwrap_or_default())
    }

    /// The email address, unless the provider says that it is not verified.
    fn email(&self) -> Option<&str> {
        self.text("email").filter(|email| self.doubt().is_none() && email.contains('@'))
    }

    /// The claim that says that the email address is not verified. Entra ID has its own, and sometimes writes it as a digit.
    fn doubt(&self) -> Option<&'static str> {
        let says_no =
            |claim: &&str| self.claims.contains_key(*claim) && !matches!(&self.values(claim)[..], [yes] if yes == "true" || yes == "1");
        ["email_verified", "xms_edov"].into_iter().find(says_no)
    }

    /// Entra ID has many hosts, but its tokens name the tenant and the object.
    fn is_of_entra(&self) -> bool {
        self.claims.contains_key("tid") && self.claims.contains_key("oid")
    }

    /// Whether the email address counts, although Entra ID has not said whether it is verified.
    #[doc(hidden)]
    pub fn has_unproven_email(&self) -> bool {
        self.is_of_entra() && self.email().is_some() && !self.claims.contains_key("xms_edov")
    }

    /// Whether the provider has left out the groups. Entra ID does that above 200 (OpenID Connect Core 1.0, section 5.6.2).
    #[doc(hidden)]
    pub fn has_too_many_groups(&self) -> bool {
        let is_elsewhere = self.claims.get("_claim_names").is_some_and(|names| names.get(&*self.groups_claim).is_some());
        self.groups().is_empty() && (is_elsewhere || &*self.groups_claim == "groups" && self.claims.contains_key("hasgroups"))
    }

    /// Whether to ask the provider for more claims. Entra ID could only add an email address that nobody has verified.
    #[doc(hidden)]
    pub fn may_have_more_claims(&self) -> bool {
        !self.is_of_entra()
            && (find(&self.claims, &self.groups_claim).is_none()
                || ["email", "email_verified"].iter().any(|name| !self.claims.contains_key(*name)))
    }

    /// Sentences about missing claims, for a person to whom no rule applies.
    #[doc(hidden)]
    pub fn gaps(&self) -> Vec<String> {
        let (claim, id) = (&self.groups_claim, self.text("sub").unwrap_or_default());
        let groups = match find(&self.claims, claim) {
            _ if self.has_too_many_groups() => Some(
                "You are in too many groups for an ID token. Let the provider send only the groups that are assigned to this application"
                    .to_owned(),
            ),
            None => Some(format!(
                "The identity provider has sent no claim `{claim}`. Check its settings, --oidc-scopes and --oidc-groups-claim"
            )),
            Some(_) => None,
        };
        let email = match (self.text("email"), self.doubt()) {
            (None, _) => Some("The identity provider has sent no email address".to_owned()),
            (Some(email), Some(claim)) => Some(format!("The address {email} does not count, because it is not verified (`{claim}`)")),
            (Some(_), None) => None,
        };
        groups.into_iter().chain(email.map(|email| format!("{email}. A rule for a person can use the id `{id}`"))).collect()
    }

    /// The name in the audit. Nobody can choose a name that stands for another person or for a part of the server.
    pub fn name(&self) -> String {
        let id = self.text("preferred_username").or(self.text("sub")).unwrap_or_default();
        let name = match self.email().filter(|_| self.is_of_company) {
            Some(email) => email.to_owned(),
            // For example `repo:kranich/billing:ref:refs/heads/main` or `system:serviceaccount:shop:deploy`.
            None if !self.is_of_company && id.contains(':') => id.to_owned(),
            None => format!("{id}@{}", host(&self.issuer)),
        };
        name.chars().filter(|c| !c.is_control()).take(limits::TOKEN_NAME_CHARS_MAX).collect()
    }

    /// The groups, as they are written in rules.
    pub fn groups(&self) -> Vec<String> {
        self.values(&self.groups_claim)
    }

    /// The values of a claim with one or several values.
    fn values(&self, claim: &str) -> Vec<String> {
        let text = |value: &Value| match value {
            Value::String(text) => Some(text.clone()),
            Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
            _ => None,
        };
        match find(&self.claims, claim) {
            Some(Value::Array(values)) => values.iter().filter_map(text).collect(),
            value => value.and_then(text).into_iter().collect(),
        }
    }
}

/// `realm_access.roles` is the claim `roles` in `realm_access`. A name can have dots itself, as in `kubernetes.io.namespace`.
fn find<'a>(claims: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    let inner = |(dot, _): (usize, &str)| find(claims.get(&path[..dot])?.as_object()?, &path[dot + 1..]);
    claims.get(path).or_else(|| path.match_indices('.').find_map(inner))
}

/// Roles for people or CI systems of an identity provider. The rule applies if all of its conditions match.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
// A condition that a later version knows must not be overlooked: such a rule grants nothing here.
#[serde(deny_unknown_fields)]
#[schemars(example = json!({"group": "billing-team", "grants": [{"role": "editor", "folder": "billing"}]}))]
pub struct AccessRule {
    /// The name of the rule, as in the path of the request.
    #[serde(default)]
    #[schemars(length(max = limits::TOKEN_NAME_CHARS_MAX))]
    pub name: Box<str>,
    /// The rule is for the members of this group.
    #[serde(default)]
    #[schemars(length(min = 1, max = limits::CLAIM_CHARS_MAX))]
    pub group: Option<Box<str>>,
    /// The rule is for this person: the email address, or the id at the provider (`sub`).
    #[serde(default)]
    #[schemars(length(min = 1, max = limits::CLAIM_CHARS_MAX))]
    pub person: Option<Box<str>>,
    /// The rule is for ID tokens with these claims, such as `repository`.
    #[serde(default)]
    #[schemars(schema_with = "claims")]
    pub claims: BTreeMap<Box<str>, Box<str>>,
    /// The provider that signs the ID tokens. null: the provider in `--oidc-issuer`.
    #[serde(default)]
    #[schemars(length(min = 1, max = limits::CLAIM_CHARS_MAX), extend("format" = "private-url"))]
    pub issuer: Option<Box<str>>,
    /// The roles that the rule gives.
    #[schemars(length(min = 1, max = limits::GRANTS_MAX))]
    pub grants: Vec<Grant>,
}

fn claims(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": limits::CLAIMS_MAX,
        "propertyNames": {"type": "string", "minLength": 1, "maxLength": limits::CLAIM_CHARS_MAX},
        "additionalProperties": {"type": "string", "minLength": 1, "maxLength": limits::CLAIM_CHARS_MAX},
    })
}

impl AccessRule {
    /// Whether the rule has a condition. Without one, it would apply to everybody.
    pub fn has_condition(&self) -> bool {
        self.group.is_some() || self.person.is_some() || !self.claims.is_empty()
    }

    pub fn is_about(&self, who: &Identity) -> bool {
        let is_person =
            |person: &str| who.email().is_some_and(|email| email.eq_ignore_ascii_case(person)) || who.text("sub") == Some(person);
        let has = |claim: &str, value: &str| who.values(claim).iter().any(|own| own == value);
        self.has_condition()
            && self.issuer.as_deref().map_or(who.is_of_company, |issuer| is_same_issuer(issuer, &who.issuer))
            && self.group.as_deref().is_none_or(|group| has(&who.groups_claim, group))
            && self.person.as_deref().is_none_or(is_person)
            && self.claims.iter().all(|(claim, value)| has(claim, value))
    }
}

/// Ignores a slash at the end, because providers are not consistent about it.
pub fn is_same_issuer(one: &str, other: &str) -> bool {
    one.trim_end_matches('/') == other.trim_end_matches('/')
}

/// The host in an issuer's URL.
pub fn host(issuer: &str) -> &str {
    let rest = issuer.split_once("://").map_or(issuer, |(_, rest)| rest);
    rest.split('/').next().unwrap_or_default()
}

/// The rights that these rules give to an identity.
pub fn granted(rules: &[AccessRule], who: &Identity) -> Vec<Grant> {
    let mut grants: Vec<Grant> = Vec::new();
    for grant in rules.iter().filter(|rule| rule.is_about(who)).flat_map(|rule| &rule.grants) {
        if !grants.contains(grant) {
            grants.push(grant.clone());
        }
    }
    grants
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Role;

    fn who(claims: Value) -> Identity {
        let Value::Object(claims) = claims else { panic!("no object") };
        Identity { issuer: "https://sso.example/realms/x".into(), is_of_company: true, groups_claim: "groups".into(), claims }
    }

    fn rule(rule: Value) -> AccessRule {
        let mut rule = rule;
        rule["grants"] = json!([{"role": "viewer"}]);
        serde_json::from_value(rule).unwrap()
    }

    #[test]
    fn all_conditions_of_a_rule_must_match() {
        let alice =
            who(json!({"sub": "7", "email": "Alice@kranich.example", "groups": ["billing", "ops"], "realm_access": {"roles": ["dev"]}}));
        for yes in [
            json!({"group": "ops"}),
            json!({"person": "alice@Kranich.example"}),
            json!({"person": "7"}),
            json!({"group": "ops", "person": "7", "claims": {"realm_access.roles": "dev"}, "issuer": "https://sso.example/realms/x/"}),
        ] {
            assert!(rule(yes.clone()).is_about(&alice), "{yes}");
        }
        for no in [
            json!({}),
            json!({"group": "op"}),
            json!({"group": "Ops"}),
            json!({"group": "ops", "person": "8"}),
            json!({"group": "ops", "claims": {"nothing": "x"}}),
            json!({"group": "ops", "issuer": "https://sso.example"}),
            json!({"claims": {"realm_access": "dev"}}),
        ] {
            assert!(!rule(no.clone()).is_about(&alice), "{no}");
        }
        let ci = Identity { issuer: "https://ci.example".into(), is_of_company: false, ..alice };
        assert!(!rule(json!({"group": "ops"})).is_about(&ci), "a rule for the company's people is not for others");
        assert!(rule(json!({"group": "ops", "issuer": "https://ci.example"})).is_about(&ci));
    }

    #[test]
    fn an_unverified_email_address_is_ignored() {
        for verified in [json!(false), json!("false"), json!(null)] {
            let mallory =
                who(json!({"sub": "8", "email": "alice@kranich.example", "email_verified": verified, "preferred_username": "local"}));
            assert!(!rule(json!({"person": "alice@kranich.example"})).is_about(&mallory));
            assert_eq!(mallory.name(), "local@sso.example");
        }
        assert_eq!(who(json!({"sub": "7", "email": "a@b", "email_verified": "true"})).name(), "a@b");
    }

    #[test]
    fn the_names_in_the_path_of_a_claim_can_have_dots() {
        let pod =
            who(json!({"kubernetes.io": {"pod": {"name": "a"}}, "kubernetes": {"io": 1}, "access": {"app.example": {"roles": ["b"]}}}));
        for (claim, values) in [("kubernetes.io.pod.name", &["a"][..]), ("access.app.example.roles", &["b"]), ("kubernetes.pod.name", &[])]
        {
            assert_eq!(pod.values(claim), values, "{claim}");
        }
    }

    #[test]
    fn a_program_is_named_by_the_subject_of_its_token() {
        let claims = json!({"sub": "repo:kranich/billing:ref:refs/heads/main\n", "email": "alice@kranich.example"});
        let ci = Identity { issuer: "https://ci.example".into(), is_of_company: false, ..who(claims) };
        assert_eq!(ci.name(), "repo:kranich/billing:ref:refs/heads/main");
        assert_eq!(ci.subject(), "https://ci.example repo:kranich/billing:ref:refs/heads/main\n");
    }

    #[test]
    fn grants_add_up_and_a_rule_of_a_later_version_has_none() {
        let alice = who(json!({"sub": "7", "groups": "ops"}));
        let (one, other) = (rule(json!({"group": "ops"})), rule(json!({"person": "7"})));
        assert_eq!(granted(&[one, other], &alice), [Grant::on_folder(Role::Viewer, None)]);
        let later = json!({"group": "ops", "only_on_mondays": true, "grants": [{"role": "admin"}]});
        assert!(serde_json::from_value::<AccessRule>(later).is_err());
    }
}
