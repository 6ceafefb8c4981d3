//! Admins manage tokens and access rules, and owners the tokens of their folders. Everybody may ask what it takes to identify a caller.
//!
//! - `audit`: the records that the caller may read.
//!
//! `hooks` has the methods for hooks and their keys.

mod audit;
mod hooks;

use chrono_flow_interface::{AuditEnd, EngineError, Requester};
use chrono_flow_model::rights::actor::looks_like;
use chrono_flow_model::rights::identity::granted;
use chrono_flow_model::settings::{ACCESS, TOKEN};
use chrono_flow_model::{AccessRule, Grant, Identity, Permit, Role, Sponsor, Token};

use super::checks::Outcome;
use super::topics::RightsGuard;

pub use audit::AuditPage;

impl RightsGuard<'_> {
    /// Needs no right, because a token is looked up before its caller is known. It has only a hash of its secret.
    pub async fn token(&self, id: &str) -> Outcome<Option<Token>> {
        self.engine.get()?.token(id).await
    }

    /// Like `token`, this comes before the caller is known.
    pub fn note_token_use(&self, id: &str, token: &Token) {
        self.engine.read(|engine| engine.note_token_use(id, token));
    }

    /// The identity providers that access rules name.
    pub async fn issuers(&self) -> Outcome<Vec<Box<str>>> {
        Ok(self.engine.get()?.access_rules().await?.into_iter().filter_map(|rule| rule.issuer).collect())
    }

    /// The rights that access rules give to this identity.
    pub async fn grants_of(&self, identity: &Identity) -> Outcome<Vec<Grant>> {
        Ok(granted(&self.engine.get()?.access_rules().await?, identity))
    }

    /// An owner sees the tokens whose grants it could all give, and no sessions.
    pub fn tokens(&self) -> Vec<(String, Token)> {
        let mut tokens = self.engine.read(|engine| engine.tokens());
        tokens.retain(|(_, token)| self.sees_token(token));
        tokens
    }

    /// The sources of the caller's role `owner`. Empty for an admin, whose tokens don't end with it.
    pub async fn sponsors(&self) -> Outcome<Vec<Sponsor>> {
        if self.caller.may_do_all() || !self.caller.rights.over_any().has(Permit::Manage) {
            return Ok(Vec::new());
        }
        if let Some(identity) = &self.caller.identity {
            let mut sponsors = vec![Sponsor::Identity { name: self.caller.name.clone(), subject: identity.subject().into() }];
            for mut rule in self.engine.get()?.access_rules().await?.into_iter().filter(|rule| rule.is_about(identity)) {
                rule.grants.retain(|grant| grant.role.permits().has(Permit::Manage));
                sponsors.extend((!rule.grants.is_empty()).then_some(Sponsor::Rule(rule)));
            }
            return Ok(sponsors);
        }
        let mut id = self.caller.token.clone().unwrap_or_default();
        let mut token = self.token(&id).await?.ok_or_else(ended)?;
        if let Some(of) = token.session_of {
            token = self.token(&of).await?.ok_or_else(ended)?;
            id = of;
        }
        // The right of a person outlasts the session.
        token.sponsors.extend(token.subject.is_none().then_some(Sponsor::Token(id)));
        Ok(token.sponsors)
    }

    /// The sponsors of a new token. Refuses grants that the caller may not give.
    pub async fn sponsors_for(&self, grants: &[Grant]) -> Outcome<Vec<Sponsor>> {
        grants.iter().try_for_each(|grant| self.need_to_give(grant))?;
        let own = self.sponsors().await?;
        match own.last() {
            None | Some(Sponsor::Token(_)) => Ok(own),
            Some(Sponsor::Identity { .. } | Sponsor::Rule(_)) => Sponsor::for_grants(own, grants).ok_or_else(ended),
        }
    }

    /// Revokes the tokens of a person that rest on a rule which no longer applies. Only a sign-in shows that they have left a group.
    pub async fn end_unfounded(&self, who: &Identity) -> Outcome<()> {
        let engine = self.engine.get()?;
        let rules = engine.access_rules().await?;
        let is_own = |sponsor: &Sponsor| matches!(sponsor, Sponsor::Identity { subject, .. } if **subject == who.subject());
        let applies = |name: &str| rules.iter().any(|rule| *rule.name == *name && rule.is_about(who));
        let is_lost = |sponsor: &Sponsor| matches!(sponsor, Sponsor::Rule(rule) if !applies(&rule.name));
        for (id, token) in engine.tokens() {
            if token.sponsors.iter().any(is_own) && token.sponsors.iter().any(is_lost) {
                engine.put_token(&id, None, Requester { author: who.name(), ..self.caller.requester(None) }).await?;
            }
        }
        Ok(())
    }

    pub fn need_to_revoke(&self, token: &Token) -> Outcome<()> {
        if self.caller.may_do_all() || token.is_from_owner() && self.sees_token(token) {
            return Ok(());
        }
        Err(EngineError::Forbidden("an admin has created this token, so only an admin can revoke it".into()))
    }

    /// Everybody can begin and end their own sessions.
    pub async fn put_token(&self, id: &str, token: Option<Token>, requester: Requester) -> Outcome<()> {
        let is_own = match &token {
            Some(Token { subject: Some(subject), .. }) => self.caller.identity.as_ref().is_some_and(|who| *who.subject() == **subject),
            Some(token) => token.session_of.is_some() && token.session_of == self.caller.token,
            None => self.caller.is_session && self.caller.token.as_deref() == Some(id),
        };
        if !is_own && self.to_change(TOKEN, id).is_err() {
            match (&token, self.token(id).await?) {
                (Some(new), None) => self.need_to_create(new)?,
                (None, Some(old)) => self.need_to_revoke(&old)?,
                // It has ended with its sponsor.
                (None, None) => return Ok(()),
                (Some(_), Some(_)) => return Err(self.lacks(Permit::Administer, "everything")),
            }
        }
        self.engine.get()?.put_token(id, token, requester).await
    }

    pub async fn access_rules(&self) -> Outcome<Vec<AccessRule>> {
        self.as_admin()?.access_rules().await
    }

    pub async fn set_access_rule(&self, name: &str, rule: Option<AccessRule>, requester: Requester) -> Outcome<()> {
        self.to_change(ACCESS, name)?.set_access_rule(name, rule, requester).await
    }

    pub fn audit(&self) -> AuditEnd {
        self.as_admin().map(|engine| engine.audit()).unwrap_or_default()
    }

    fn sees_token(&self, token: &Token) -> bool {
        let is_of_team = !token.is_session() && !token.grants.is_empty();
        self.caller.may_do_all() || is_of_team && token.grants.iter().all(|grant| self.caller.rights.may_give(grant))
    }

    fn need_to_give(&self, grant: &Grant) -> Outcome<()> {
        let why = || format!("{} may not give `{grant}`. An owner gives roles up to `owner`, within its own folders", self.caller.name);
        self.caller.rights.may_give(grant).then_some(()).ok_or_else(|| EngineError::Forbidden(why()))
    }

    fn need_to_create(&self, token: &Token) -> Outcome<()> {
        if !token.is_from_owner() || !self.sees_token(token) {
            return Err(self.lacks(Permit::Administer, "everything"));
        }
        // The audit has only the name of an author.
        let is_of_admin =
            |other: &Token| other.grants.iter().any(|grant| grant.role == Role::Admin) && looks_like(&token.name, &other.name);
        if token.name.contains(['@', ':']) || self.engine.get()?.tokens().iter().any(|(_, other)| is_of_admin(other)) {
            let why = format!("the name `{}` could pass for an admin or an identity. Choose another one, without `@` and `:`", token.name);
            return Err(EngineError::Conflict(why));
        }
        Ok(())
    }
}

fn ended() -> EngineError {
    EngineError::Forbidden("your role `owner` has ended just now".into())
}
