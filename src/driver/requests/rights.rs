//! Tokens, access rules and the newest audit records. They are in the ledger, so every controller knows them without the database, and a
//! single entry revokes a token.

use std::cmp::Reverse;
use std::collections::HashSet;

use async_trait::async_trait;

use crate::secrets::{advice, users};
use crate::state::shared::{CREDENTIAL_LOOKUPS_MAX, EngineHandle, EngineState};
use chrono_flow_engine::query::recorded::IMPORTING;
use chrono_flow_interface::{AuditEnd, EngineError, JobsApi, Requester, RightsApi, SecretInfo};
use chrono_flow_model::jobs::folder::common_folder;
use chrono_flow_model::level::TEAMS;
use chrono_flow_model::limits::TEAM_TOKENS_MAX;
use chrono_flow_model::rights::audit_object::of_owner;
use chrono_flow_model::settings::{ACCESS, SECRET, TOKEN};
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{AccessRule, AuditObject, Grant, JobSpec, Token, UnixMs, WorkerId};

/// Maximum number of tokens and sessions.
const TOKENS_MAX: usize = 10_000;
/// Maximum number of sessions for each person or token. A new session replaces the oldest, so that nobody can use up `TOKENS_MAX`.
const SESSIONS_EACH_MAX: usize = 20;
/// How long an expired token is shown. After that, the next new token replaces it. Expired sessions are deleted at once.
const SHOWN_MS: i64 = 7 * DAY_MS;
/// Maximum number of tokens to delete at once.
const FORGOTTEN_MAX: usize = 50;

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
            let known = self.inner.shared.current().token(id);
            commands.extend(self.inner.audited(&requester, TOKEN.writer.action(false), audit_object(id, known.as_ref())));
            return self.inner.keep(commands).await;
        };
        self.inner.check_level_of_grants(&token.grants).await?;
        let action = if token.is_session() { "sign_in" } else { TOKEN.writer.action(true) };
        commands.extend(self.inner.audited(&requester, action, audit_object(id, Some(&token))));
        let forgotten = self.inner.make_room(&token)?;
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
        self.inner.check_level_of_grants(rule.as_ref().map_or(&[], |rule| &rule.grants)).await?;
        self.inner.change_setting(ACCESS, name, rule.as_ref(), requester).await
    }

    async fn secrets(&self) -> Vec<SecretInfo> {
        self.inner.look_aside(self.inner.shared.ledger(), users::list).await
    }

    async fn set_secret(&self, path: &str, value: Option<&str>, requester: Requester) -> Result<(), EngineError> {
        let sealed = value.map(|value| self.inner.seal_secret(path, value, &requester.author)).transpose()?;
        self.inner.change_setting(SECRET, path, sealed.as_ref(), requester).await
    }

    async fn workers_exposing(&self, path: String) -> Vec<WorkerId> {
        let folders = self.folders().await.unwrap_or_default();
        self.inner.look_aside(self.inner.shared.ledger(), move |ledger| advice::workers_exposing(ledger, &path, &folders)).await
    }

    fn workers_with_file(&self, path: &str) -> Vec<WorkerId> {
        self.inner.volatile.workers.with_secret_file(path).into_iter().take(advice::NAMED_MAX).collect()
    }

    fn secrets_instead_of(&self, job: &JobSpec, name: &str) -> Option<Vec<String>> {
        advice::instead_of(&self.inner, job, name)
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

    async fn check_level_of_grants(&self, grants: &[Grant]) -> Result<(), EngineError> {
        match grants.iter().find(|grant| grant.is_of_teams()) {
            Some(grant) => self.need_level(&grant.to_string(), TEAMS).await,
            None => Ok(()),
        }
    }

    /// Returns the tokens to delete for this new one. Refuses it at a limit.
    fn make_room(&self, made: &Token) -> Result<Vec<String>, EngineError> {
        let ledger = self.shared.current();
        let now = made.created_at.min(self.volatile.clocks.steady(&self.clock));
        let has_lost_token = |token: &Token| token.session_of.as_deref().is_some_and(|id| ledger.setting(TOKEN.name, id).is_none());
        let is_old = |token: &Token| has_lost_token(token) || now.since(token.expires_at) > if token.is_session() { 0 } else { SHOWN_MS };
        let (old, kept): (Vec<_>, Vec<_>) = ledger.tokens().partition(|(_, token)| is_old(token));
        let is_same = |token: &Token| made.is_session() && (&token.session_of, &token.subject) == (&made.session_of, &made.subject);
        let mut same: Vec<_> = kept.iter().filter(|(_, token)| is_same(token)).collect();
        same.sort_by_key(|(_, token)| Reverse(token.created_at));
        let surplus = same.into_iter().skip(SESSIONS_EACH_MAX - 1);
        check_room(made, &kept, now).map_err(EngineError::Conflict)?;
        Ok(surplus.chain(&old).map(|(id, _)| (*id).to_owned()).take(FORGOTTEN_MAX).collect())
    }
}

/// The tokens of owners count for their top folder. Neither they nor their sessions take room from anybody else.
fn check_room(made: &Token, kept: &[(&str, Token)], now: UnixMs) -> Result<(), String> {
    if let Some(team) = team_of(made) {
        let own = Vec::from_iter(kept.iter().filter(|(_, token)| team_of(token) == Some(team)));
        let expired = own.iter().filter(|(_, token)| token.expires_at <= now).count();
        let why = format!(
            "the owners of `{team}` already have {TEAM_TOKENS_MAX} tokens, which is the limit. Revoke some: {expired} have expired"
        );
        return if own.len() < TEAM_TOKENS_MAX { Ok(()) } else { Err(why) };
    }
    let of_admins: HashSet<&str> = kept.iter().filter(|(_, token)| !token.is_from_owner()).map(|(id, _)| *id).collect();
    let counts = |token: &Token| !token.is_from_owner() && token.session_of.as_deref().is_none_or(|id| of_admins.contains(id));
    if counts(made) && kept.iter().filter(|(_, token)| counts(token)).count() >= TOKENS_MAX {
        return Err(format!("there are already {TOKENS_MAX} tokens, which is the limit. Revoke some"));
    }
    Ok(())
}

fn team_of(token: &Token) -> Option<&str> {
    token.folders().first().filter(|_| token.is_from_owner())?.split('/').next()
}

fn audit_object(id: &str, token: Option<&Token>) -> String {
    let folder = token.filter(|token| token.is_from_owner()).map(|token| common_folder(&token.folders()).unwrap_or_default());
    of_owner(AuditObject::Token { id, name: token.map_or("", |token| &token.name) }, folder)
}
