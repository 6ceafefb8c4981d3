//! Only admins manage tokens and access rules. Everybody may ask what it takes to identify a caller.

use chrono_flow_engine::api::{AuditEnd, Requester};
use chrono_flow_model::rights::identity::granted;
use chrono_flow_model::settings::{ACCESS, TOKEN};
use chrono_flow_model::{AccessRule, Grant, Identity, Token};

use super::checks::{EngineGuard, Outcome};

impl EngineGuard {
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

    pub fn tokens(&self) -> Vec<(String, Token)> {
        self.as_admin().map(|engine| engine.tokens()).unwrap_or_default()
    }

    /// Callers without the right to do everything can only begin and end their own sessions.
    pub async fn put_token(&self, id: &str, token: Option<Token>, requester: Requester) -> Outcome<()> {
        let is_own = match &token {
            Some(Token { subject: Some(subject), .. }) => self.caller.identity.as_ref().is_some_and(|who| *who.subject() == **subject),
            Some(token) => token.session_of.is_some() && token.session_of == self.caller.token,
            None => self.caller.is_session && self.caller.token.as_deref() == Some(id),
        };
        let engine = if is_own { self.engine.get()? } else { self.to_change(TOKEN, id)? };
        engine.put_token(id, token, requester).await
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
}
