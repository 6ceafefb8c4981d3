//! The tokens and invitations that are in use and end soon, and the credentials that depend on an old cluster secret.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_ledger::Ledger;
use chrono_flow_model::settings::TOKEN_USED;
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::trouble::{ENDS_SOON_MS, trouble};
use chrono_flow_model::worker::Stay;
use chrono_flow_model::{Invitation, Token, Trouble, TroubleCode, UnixMs};

/// How long before its end a credential with this life is a trouble. One for a day or less is meant to end.
fn warning_ms(began: UnixMs, ends: UnixMs) -> Option<i64> {
    Some(ends.since(began)).filter(|life_ms| *life_ms > DAY_MS).map(|life_ms| ENDS_SOON_MS.min(life_ms / 4))
}

/// Whether a use of this token must be noted.
pub fn ends_soon(token: &Token, now: UnixMs) -> bool {
    !token.is_session() && warning_ms(token.created_at, token.expires_at).is_some_and(|ms| token.expires_at.since(now) < ms)
}

pub fn troubles(ledger: &Ledger, now: UnixMs) -> Vec<Trouble> {
    let mut found = Vec::from_iter(ledger.settings_of(TOKEN_USED.name).filter_map(|(id, _)| of_token(ledger, id, now)));
    found.extend(of_invitations(ledger, now));
    found
}

/// None if the token is revoked, or no longer in use.
pub fn of_token(ledger: &Ledger, id: &str, now: UnixMs) -> Option<Trouble> {
    let (token, used_at) = ledger.token(id).zip(ledger.value(TOKEN_USED, id))?;
    warning_ms(token.created_at, token.expires_at).filter(|ms| now.since(used_at) < *ms)?;
    let found = trouble(TroubleCode::TokenEnds, &format!("the token `{}` is in use, and {}", token.name, end(token.expires_at, now)))
        .about(id)
        .means("From then on, the server refuses its requests.")
        .advise_command("Give its user a new token. Then revoke this one", &format!("token revoke {}", operand(id)));
    Some(found)
}

fn of_invitations(ledger: &Ledger, now: UnixMs) -> Vec<Trouble> {
    // Of the invitations for the same names, only the one that ends last counts.
    let mut last: BTreeMap<Box<str>, (&str, Invitation)> = BTreeMap::new();
    for (hash, invitation) in ledger.invitations().filter(|(_, invitation)| invitation.uses_left > 0) {
        if last.get(&invitation.worker).is_none_or(|(_, known)| known.expires_at < invitation.expires_at) {
            last.insert(invitation.worker.clone(), (hash, invitation));
        }
    }
    let of_one = |(hash, invitation): (&str, Invitation)| {
        let left_ms = Some(invitation.expires_at.since(now).abs()).filter(|ms| *ms < ENDS_SOON_MS)?;
        let joined =
            || ledger.workers().members_by_invitation().filter(|(_, it)| *it.invitation == *hash).map(|(_, it)| it.joined_at).min();
        warning_ms(invitation.first_used_at.or_else(joined)?, invitation.expires_at).filter(|ms| left_ms < *ms)?;
        let names = &invitation.worker;
        let found = trouble(
            TroubleCode::InvitationEnds,
            &format!("the invitation for `{names}` is in use, and {}", end(invitation.expires_at, now)),
        )
        .about(names)
        .means("From then on, no new machine can join by it. Workers that have joined stay.")
        .advise_command("Create a new one for these names. If none is needed", &format!("worker revoke {}", operand(names)));
        Some(found)
    };
    last.into_values().filter_map(of_one).collect()
}

fn end(at: UnixMs, now: UnixMs) -> String {
    if at > now { format!("expires at {at}") } else { format!("has expired at {at}") }
}

/// What has no connection that would show its secret, but stops working with the old one. `authority` is the key of the new secret.
pub fn with_old_secret(ledger: &Ledger, authority: &str, now: UnixMs) -> Vec<String> {
    let is_old = |invitation: &Invitation| invitation.is_open(now) && invitation.authority.as_deref() != Some(authority);
    let invitations = ledger.invitations().filter(|(_, it)| is_old(it)).map(|(_, it)| format!("the open invitation for `{}`", it.worker));
    let has_certificate = |worker| ledger.invited_worker(worker).is_some() && !ledger.is_revoked(worker);
    let ended = ledger.ended_sessions().map(|session| &session.worker);
    let away = ended.filter(|worker| has_certificate(worker) && ledger.workers().stay_of(worker) != Stay::Temporary).cloned();
    let away = BTreeSet::from_iter(away.chain(ledger.workers().never_returned().into_iter().map(|(worker, _)| worker)));
    away.into_iter().map(|worker| format!("worker {worker} (not connected)")).chain(invitations).collect()
}
