//! Writes invitations, tokens, access rules and the audit.

use chrono_flow_ledger::{Audit, Command, Ledger};
use chrono_flow_model::level::STAYS;
use chrono_flow_model::rights::invitation::Stay;
use chrono_flow_model::settings::{ACCESS, INVITATION, INVITED_WORKER, TOKEN};
use chrono_flow_model::{AccessRule, Grant, Invitation, InvitedWorker, Role, Sponsor, Token, WorkerId};

use super::settings::{set, set_or_delete};
use crate::world::{DAY_MS, WORKERS, World};

const INVITATIONS: [&str; 2] = ["hash-1", "hash-2"];
const TOKENS: [&str; 3] = ["token-1", "token-2", "token-3"];
const RULES: [&str; 2] = ["admins", "team"];

/// Creates an invitation, lets a worker join by one, or revokes a worker.
pub fn invite(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let hash = world.dice.pick(&INVITATIONS);
    let worker = WorkerId(world.dice.pick(&WORKERS).into());
    if ledger.invitation(hash).is_none() || world.dice.chance(20) {
        let invitation = invent_invitation(world, ledger, &worker);
        entry.push(set_or_delete(world, INVITATION.name, hash, &invitation));
    }
    if let Some(invited) = ledger.invited_worker(&worker)
        && world.dice.chance(30)
    {
        entry.push(set(world, INVITED_WORKER.name, &worker.0, &InvitedWorker { key: None, ..invited }));
    }
    entry.push(Command::Join { at: world.now, invitation: hash.into(), worker, key: world.dice.pick(&["aa", "bb"]).into() });
}

fn invent_invitation(world: &mut World, ledger: &Ledger, worker: &WorkerId) -> Invitation {
    let mut invitation = Invitation {
        worker: world.dice.pick(&["w-*", "w-*", &worker.0]).into(),
        uses_left: world.dice.pick(&[1, 3]),
        expires_at: world.now + world.dice.pick(&[10_000, DAY_MS]),
        ..Invitation::default()
    };
    invitation.limits.folders = world.dice.some_of(20, ["a".into()]);
    invitation.limits.labels.extend(world.dice.some_of(50, [("zone".into(), "east".into())]));
    if ledger.level() >= STAYS {
        invitation.stay = world.dice.maybe(70, &[Stay::Permanent, Stay::Temporary]);
    }
    invitation
}

pub fn token(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let id = world.dice.pick(&TOKENS);
    let sponsor = match world.dice.within(0..=3) {
        0 => Some(Sponsor::Token(world.dice.pick(&TOKENS).into())),
        1 => world.dice.one_of(ledger.access_rules()).map(Sponsor::Rule),
        2 => Some(Sponsor::Identity { name: "ann".into(), subject: "1".into() }),
        _ => None,
    };
    let token = Token {
        name: id.into(),
        hash: "00".into(),
        grants: grants(world, ledger),
        created_at: world.now,
        expires_at: world.now + DAY_MS,
        made_by: "ann".into(),
        session_of: None,
        subject: None,
        makers: None,
        sponsors: Vec::from_iter(sponsor),
    };
    entry.push(set_or_delete(world, TOKEN.name, id, &token));
}

pub fn access_rule(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let name = world.dice.pick(&RULES);
    let rule = AccessRule {
        name: name.into(),
        group: Some(world.dice.pick(&RULES).into()),
        person: None,
        claims: Default::default(),
        issuer: None,
        grants: grants(world, ledger),
    };
    entry.push(set_or_delete(world, ACCESS.name, name, &rule));
}

fn grants(world: &mut World, ledger: &Ledger) -> Vec<Grant> {
    let mut grants = world.dice.some_of(50, [Grant::on_folder(Role::Owner, Some("a"))]);
    for job in world.dice.some_of(40, ledger.all_jobs().values()) {
        grants.push(Grant::on_job(Role::Runner, job.head().id, job.head().name));
    }
    grants
}

/// Sometimes names the user of the last command.
pub fn maybe_audit(world: &mut World, entry: &mut Vec<Command>) {
    if world.dice.chance(25) {
        entry.push(audit(world));
    }
}

pub fn audit_alone(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    if world.dice.chance(40) {
        entry.push(audit(world));
    } else {
        entry.push(Command::ForgetAudit { up_to: ledger.audit_newest().0.saturating_sub(world.dice.pick(&[0, 1])) });
    }
}

fn audit(world: &mut World) -> Command {
    Command::Audit(Box::new(Audit {
        request: world.dice.request(),
        at: world.now,
        actor: "ann".into(),
        address: "192.0.2.1".into(),
        action: "change".into(),
        object: "".into(),
    }))
}
