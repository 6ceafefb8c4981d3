//! `chrono-flow worker …`

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use crate::api::{Api, Ask};
use crate::cli::WorkerCommand;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, listed, note, or_empty, pairs, warn};
use crate::times;
use chrono_flow_api::parameters::KEEP_INVITATION;
use chrono_flow_api::views::cluster::{InvitationView, ListedInvitation, NewInvitation};
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::summaries::WorkerSummary;
use chrono_flow_model::rights::invitation;
use chrono_flow_model::version::with_commit;
use chrono_flow_model::worker::{LabelChange, Stay};
use chrono_flow_model::{ErrorCode, WorkerState};

use super::drain;

pub fn run(api: &Api, screen: &Screen, command: WorkerCommand) -> Outcome {
    let (name, said) = match command {
        WorkerCommand::List => return list(api, screen),
        WorkerCommand::Drain { name, undo: false, no_wait } => return drain::start(api, screen, &name, no_wait),
        WorkerCommand::Drain { name, undo: true, .. } => return drain::undo(api, screen, &name),
        WorkerCommand::Invite { name, folders, labels, uses, expires, permanent, temporary } => {
            let expires_at = expires.map(|text| times::ahead(&text, screen.now)).transpose()?;
            let wish = NewInvitation {
                folders: folders.into_iter().map(Into::into).collect(),
                labels: labels.into_iter().collect(),
                uses: Some(uses),
                expires_at,
                stay: permanent.then_some(Stay::Permanent).or(temporary.then_some(Stay::Temporary)),
            };
            let answer = api.call(&Ask::send("POST", format!("/workers/{}/invitation", encode(&name)), Some(json!(wish))))?;
            warn(too_long_for_some(api, &answer.read()?).as_slice());
            return answer.show(screen, |invitation| invited(screen, &invitation, &wish.labels));
        }
        WorkerCommand::Label { name, labels, remove, reset } => {
            let change = LabelChange { set: labels.into_iter().collect(), remove, reset };
            warn(&doubts(api, &name, &change)?);
            let answer = api.call(&Ask::send("POST", format!("/workers/{}/labels", encode(&name)), Some(json!(change))).repeatable())?;
            return answer.show(screen, |WorkerSummary { labels, .. }| match labels.is_empty() {
                true => screen.line(format_args!("worker {name} has no labels")),
                false => screen.line(format_args!("worker {name} has the labels {}", pairs(&labels))),
            });
        }
        WorkerCommand::Invitations => return invitations(api, screen),
        WorkerCommand::Revoke { name, keep_invitation } => {
            revoke(api, &name, keep_invitation)?;
            (name, "is removed from the cluster")
        }
        WorkerCommand::Forget { name, yes } if name.ends_with('*') => return forget_all(api, screen, name.trim_end_matches('*'), yes),
        WorkerCommand::Forget { name, yes } => {
            let question = format!("Is the machine of worker {name} gone for good? Its open runs will count as lost.");
            if !yes && screen.can_ask() && !screen.ask(&question) {
                return Ok(0);
            }
            api.delete(format!("/workers/{}", encode(&name)), ErrorCode::NoSuchWorker)?;
            (name, "is forgotten")
        }
    };
    if !screen.is_json() {
        screen.line(format_args!("worker {name} {said}"))?;
    }
    Ok(0)
}

/// Says what else the revocation ends.
fn revoke(api: &Api, worker: &str, keep_invitation: bool) -> Result<(), Failure> {
    let invitations: Vec<ListedInvitation> = api.get("/invitations").and_then(|answer| answer.read()).unwrap_or_default();
    let query = if keep_invitation { format!("?{KEEP_INVITATION}=true") } else { String::new() };
    api.delete(format!("/workers/{}/invitation{query}", encode(worker)), ErrorCode::NoSuchWorker)?;
    let Some(ListedInvitation { worker: names, .. }) = invitations.iter().find(|it| it.is_shared_by(worker)) else { return Ok(()) };
    if keep_invitation {
        note(format_args!("The invitation for `{names}` stays open. Whoever has it can still join under another name."));
    } else {
        let advice = "Invite them again. Next time, --keep-invitation keeps it";
        warn(&[format!("the invitation for `{names}` is revoked too, so no new machine can join by it. {advice}")]);
    }
    Ok(())
}

/// Forgets the absent workers whose names have this beginning, also those that are no longer listed.
fn forget_all(api: &Api, screen: &Screen, beginning: &str, yes: bool) -> Outcome {
    let workers: Vec<WorkerSummary> = api.get("/workers")?.read()?;
    let invitations: Vec<ListedInvitation> = api.get("/invitations")?.read()?;
    let (absent, present): (Vec<_>, Vec<_>) = workers.into_iter().partition(|worker| worker.state == WorkerState::Unreachable);
    let known = invitations.into_iter().flat_map(|invitation| invitation.joined).chain(absent.into_iter().map(|worker| worker.id));
    let names = BTreeSet::from_iter(known.filter(|id| id.0.starts_with(beginning) && present.iter().all(|worker| worker.id != *id)));
    if names.is_empty() {
        return Err(Failure::Failed(format!("no absent worker has a name that starts with `{beginning}`")));
    }
    let question = format!("Are the machines of these {} workers gone for good? Their open runs will count as lost.", names.len());
    if !yes && screen.can_ask() && !screen.ask(&question) {
        return Ok(0);
    }
    for name in names {
        api.delete(format!("/workers/{}", encode(&name.0)), ErrorCode::NoSuchWorker)?;
        if !screen.is_json() {
            screen.line(format_args!("worker {name} is forgotten"))?;
        }
    }
    Ok(0)
}

/// The parts of a change that may be typing errors.
fn doubts(api: &Api, worker: &str, change: &LabelChange) -> Result<Vec<String>, Failure> {
    let workers: Vec<WorkerSummary> = api.get("/workers")?.read()?;
    let is_missing = |name: &&String| workers.iter().any(|known| known.id.0 == worker && !known.labels.contains_key(*name));
    let missing = change.remove.iter().filter(is_missing).map(|name| format!("worker {worker} has no label `{name}`"));
    let joined = change.set.iter().filter(|(_, value)| value.split_whitespace().skip(1).any(|word| word.contains('=')));
    Ok(missing.chain(joined.map(|(name, value)| format!("`{value}` is one value of `{name}`. Separate labels by commas"))).collect())
}

/// A fleet that still has workers of release 2 may get more of them. They name no version, and read only the short form.
fn too_long_for_some(api: &Api, made: &InvitationView) -> Option<String> {
    let chars = Some(invitation::short(&made.invitation).len()).filter(|chars| *chars < made.invitation.len())?;
    let workers: Vec<WorkerSummary> = api.call(&Ask::get("/workers").impatient()).ok()?.read().ok()?;
    let old = workers.iter().find(|worker| worker.state == WorkerState::Ready && worker.version.is_none() && !worker.address.is_empty())?;
    Some(format!("worker {} has an older version. If the new worker has that too, give it only the first {chars} characters", old.id))
}

/// Prints only the invitation on standard output, so that scripts can use it. The instructions go to standard error.
fn invited(screen: &Screen, invitation: &InvitationView, labels: &BTreeMap<String, String>) -> Result<(), Failure> {
    screen.line(&invitation.invitation)?;
    screen.flush()?;
    note(format_args!("This invitation is shown only once. It expires at {}.", screen.when(invitation.expires_at)));
    note(format_args!("The worker will connect to {}.", invitation.controllers.join(", ")));
    note("On the worker, put it into CHRONO_FLOW_INVITATION, and run:");
    note(invitation.command(labels));
    Ok(())
}

fn invitations(api: &Api, screen: &Screen) -> Outcome {
    let row = |ListedInvitation { worker, state, uses_left, expires_at, folders, labels, joined, stay }| {
        vec![
            worker.into(),
            state.to_string(),
            uses_left.to_string(),
            screen.when(expires_at),
            listed(folders),
            pairs(&labels),
            listed(joined),
            stay.name().into(),
        ]
    };
    api.get("/invitations")?.show_table(screen, &["WORKER", "STATE", "#USES LEFT", "EXPIRES", "FOLDERS", "LABELS", "JOINED", "STAY"], row)
}

fn list(api: &Api, screen: &Screen) -> Outcome {
    let row = |worker: WorkerSummary| {
        let WorkerSummary { id, address, state, labels, .. } = worker;
        let [running, staged, slots] = [worker.running, worker.staged, worker.slots].map(|count| count.to_string());
        let refused = if state == WorkerState::Ready { "another worker is refused: " } else { "" };
        let trouble = worker.refusal.map(|refusal| format!("{refused}{}", refusal.reason)).or(worker.trouble).unwrap_or_default();
        let lease = screen.when(worker.lease_expires_at);
        let version = with_commit(worker.version.as_deref(), worker.git_commit.as_deref());
        let address = if address.is_empty() { "dials-out".into() } else { address };
        let containers = or_empty(worker.containers) + if worker.only_containers { " only" } else { "" };
        vec![id.0, address, state.to_string(), running, staged, slots, pairs(&labels), lease, version, trouble, containers]
    };
    api.get("/workers")?.show(screen, |workers: Vec<WorkerSummary>| {
        let mut heading = vec!["ID", "ADDRESS", "STATE", "#RUNNING", "#STAGED", "#SLOTS", "LABELS", "LEASE ENDS", "VERSION", "TROUBLE"];
        heading.extend(workers.iter().any(|worker| worker.containers.is_some()).then_some("CONTAINERS"));
        screen.table(&heading, workers.into_iter().map(row).collect())
    })
}
