//! Tokens and access rules. They are in the ledger, so every controller knows them without the database, and a single entry revokes a
//! token.

use std::cmp::Reverse;

use serde::Serialize;

use crate::engine::api::{EngineError, Requester};
use crate::engine::driver::state::shared::{CREDENTIAL_LOOKUPS_MAX, EngineState};
use crate::ledger::{Command, Reply, TOKEN};
use crate::model::Token;

/// Maximum number of tokens and sessions.
const TOKENS_MAX: usize = 10_000;
/// Maximum number of sessions for each person or token. A new session replaces the oldest, so that nobody can use up `TOKENS_MAX`.
const SESSIONS_EACH_MAX: usize = 20;
/// How long an expired token is shown. After that, the next new token replaces it. Expired sessions are deleted at once.
const SHOWN_MS: i64 = 7 * 86_400_000;
/// Maximum number of tokens to delete at once.
const FORGOTTEN_MAX: usize = 50;

impl EngineState {
    /// Fails if there is no leader: a token may have been revoked, and this controller could not know.
    pub fn needs_leader(&self) -> Result<(), EngineError> {
        match self.shared.status().leader {
            Some(_) => Ok(()),
            None => Err(EngineError::NoLeader("can't check tokens now".into())),
        }
    }

    pub async fn token(&self, id: &str) -> Result<Option<Token>, EngineError> {
        self.needs_leader()?;
        let known = self.shared.ledger().token(id);
        if known.is_some() {
            return Ok(known);
        }
        // Another controller may have just created it. Limited, because anybody can send an unknown token.
        let Ok(_place) = self.reads.credential_lookups.try_acquire() else {
            return Err(EngineError::Busy(format!("{CREDENTIAL_LOOKUPS_MAX} unknown tokens are already being checked")));
        };
        self.catch_up().await;
        Ok(self.shared.ledger().token(id))
    }

    pub async fn put_token(&self, id: &str, token: Option<Token>, requester: Requester) -> Result<(), EngineError> {
        let mut commands = vec![self.put(TOKEN, id, token.as_ref(), &requester)?];
        let Some(token) = token else {
            let name = self.shared.ledger().token(id).map_or(String::new(), |token| token.name.into());
            commands.extend(self.audited(&requester, "revoke_token", format!("{id} {name}")));
            return self.keep(commands).await;
        };
        commands.extend(self.audited(
            &requester,
            if token.is_session() { "sign_in" } else { "make_token" },
            format!("{id} {}", token.name),
        ));
        let (forgotten, count) = self.forgotten(&token);
        if count >= TOKENS_MAX {
            return Err(EngineError::Conflict(format!("there are already {TOKENS_MAX} tokens, which is the limit. Revoke some")));
        }
        for id in forgotten {
            commands.push(self.put(TOKEN, &id, None::<&Token>, &Requester::default())?);
        }
        self.keep(commands).await
    }

    /// Sets or deletes a setting at a user's request. The audit has only its key, because the value may have secrets.
    pub async fn change_setting(
        &self,
        kind: &str,
        key: &str,
        value: Option<&impl Serialize>,
        action: &str,
        requester: Requester,
    ) -> Result<(), EngineError> {
        let put = self.put(kind, key, value, &requester)?;
        self.keep([put].into_iter().chain(self.audited(&requester, action, key.to_owned())).collect()).await
    }

    pub fn put(&self, kind: &str, key: &str, value: Option<&impl Serialize>, requester: &Requester) -> Result<Command, EngineError> {
        let value = value.map(serde_json::to_string).transpose();
        let value = value.map_err(|error| EngineError::Conflict(format!("can't save it: {error}")))?;
        Ok(Command::Put { request: self.request(requester), kind: kind.into(), key: key.into(), value: value.map(Into::into) })
    }

    pub async fn keep(&self, commands: Vec<Command>) -> Result<(), EngineError> {
        match self.propose_all(commands).await? {
            Reply::Full => {
                Err(EngineError::Busy("all jobs together have reached their size limit. Delete some, or make them smaller".into()))
            }
            _ => Ok(()),
        }
    }

    /// The tokens to delete for this new one, and the number of the others.
    fn forgotten(&self, made: &Token) -> (Vec<String>, usize) {
        let ledger = self.shared.ledger();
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
