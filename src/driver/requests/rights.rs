//! Tokens, access rules and the newest audit records. They are in the ledger, so every controller knows them without the database, and a
//! single entry revokes a token.

use std::cmp::Reverse;

use async_trait::async_trait;

use crate::state::shared::{CREDENTIAL_LOOKUPS_MAX, EngineHandle, EngineState};
use chrono_flow_engine::api::{AuditEnd, EngineError, Requester, RightsApi};
use chrono_flow_engine::query::recorded::IMPORTING;
use chrono_flow_model::settings::{ACCESS, TOKEN};
use chrono_flow_model::{AccessRule, AuditObject, Token};

/// Maximum number of tokens and sessions.
const TOKENS_MAX: usize = 10_000;
/// Maximum number of sessions for each person or token. A new session replaces the oldest, so that nobody can use up `TOKENS_MAX`.
const SESSIONS_EACH_MAX: usize = 20;
/// How long an expired token is shown. After that, the next new token replaces it. Expired sessions are deleted at once.
const SHOWN_MS: i64 = 7 * 86_400_000;
/// Maximum number of tokens to delete at once.
const FORGOTTEN_MAX: usize = 50;

#[deny(clippy::missing_trait_methods)]
#[async_trait]
impl RightsApi for EngineHandle {
    async fn token(&self, id: &str) -> Result<Option<Token>, EngineError> {
        self.inner.needs_leader()?;
        let known = self.inner.shared.current().token(id);
        if known.is_some() {
            return Ok(known);
        }
        // Another controller may have just created it. Limited, because anybody can send an unknown token.
        let Ok(_place) = self.inner.reads.credential_lookups.try_acquire() else {
            return Err(EngineError::Busy(format!("{CREDENTIAL_LOOKUPS_MAX} unknown tokens are already being checked")));
        };
        self.inner.catch_up().await;
        Ok(self.inner.shared.current().token(id))
    }

    fn note_token_use(&self, id: &str, token: &Token) {
        self.inner.note_token_use(id, token);
    }

    fn tokens(&self) -> Vec<(String, Token)> {
        self.inner.shared.current().tokens().map(|(id, token)| (id.to_owned(), token)).collect()
    }

    async fn put_token(&self, id: &str, token: Option<Token>, requester: Requester) -> Result<(), EngineError> {
        let mut commands = vec![self.inner.put(TOKEN, id, token.as_ref(), &requester)?];
        let Some(token) = token else {
            let name = self.inner.shared.current().token(id).map_or(String::new(), |token| token.name.into());
            commands.extend(self.inner.audited(&requester, TOKEN.writer.action(false), AuditObject::Token { id, name: &name }));
            return self.inner.keep(commands).await;
        };
        commands.extend(self.inner.audited(
            &requester,
            if token.is_session() { "sign_in" } else { TOKEN.writer.action(true) },
            AuditObject::Token { id, name: &token.name },
        ));
        let (forgotten, count) = self.inner.forgotten(&token);
        if count >= TOKENS_MAX {
            return Err(EngineError::Conflict(format!("there are already {TOKENS_MAX} tokens, which is the limit. Revoke some")));
        }
        for id in forgotten {
            commands.push(self.inner.unset(TOKEN, &id));
        }
        self.inner.keep(commands).await
    }

    async fn access_rules(&self) -> Result<Vec<AccessRule>, EngineError> {
        self.inner.needs_leader()?;
        Ok(self.inner.shared.current().access_rules().collect())
    }

    async fn set_access_rule(&self, name: &str, rule: Option<AccessRule>, requester: Requester) -> Result<(), EngineError> {
        self.inner.change_setting(ACCESS, name, rule.as_ref(), requester).await
    }

    fn audit(&self) -> AuditEnd {
        let ledger = self.inner.shared.current();
        let (number, hash) = ledger.audit_newest();
        AuditEnd { newest: (ledger.number(), number, hash.to_owned()), waiting: ledger.audit().collect() }
    }
}

impl EngineState {
    /// Fails if there is no leader: a token may have been revoked, and this controller could not know. Also fails until a new
    /// ledger has its tokens.
    pub fn needs_leader(&self) -> Result<(), EngineError> {
        match self.shared.status().leader {
            Some(_) if self.volatile.database.has_settings_for(&self.shared.ledger()) => Err(EngineError::NoLeader(IMPORTING.into())),
            Some(_) => Ok(()),
            None => Err(EngineError::NoLeader("can't check tokens now".into())),
        }
    }

    /// The tokens to delete for this new one, and the number of the others.
    fn forgotten(&self, made: &Token) -> (Vec<String>, usize) {
        let ledger = self.shared.current();
        let now = made.created_at.min(self.volatile.clocks.steady(&self.clock));
        let is_old = |token: &Token| now.since(token.expires_at) > if token.is_session() { 0 } else { SHOWN_MS };
        let (old, kept): (Vec<_>, Vec<_>) = ledger.tokens().partition(|(_, token)| is_old(token));
        let is_same = |token: &Token| made.is_session() && (&token.session_of, &token.subject) == (&made.session_of, &made.subject);
        let mut same: Vec<_> = kept.iter().filter(|(_, token)| is_same(token)).collect();
        same.sort_by_key(|(_, token)| Reverse(token.created_at));
        let surplus = same.into_iter().skip(SESSIONS_EACH_MAX - 1);
        let forgotten = surplus.chain(&old).map(|(id, _)| (*id).to_owned()).take(FORGOTTEN_MAX).collect();
        (forgotten, kept.len())
    }
}
