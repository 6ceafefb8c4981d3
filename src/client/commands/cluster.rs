//! `chrono-flow cluster …` and `chrono-flow worker …`

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, sleep};
use std::time::Duration;

use serde_json::{Value, json};

use crate::cli::client::{ClusterCommand, Format, WorkerCommand};
use crate::client::api::{Api, ApiResponse, Ask, encode};
use crate::client::failure::Failure;
use crate::client::screen::{Screen, note, text};
use crate::client::{Outcome, times};

use super::clock;

/// The pause between checks of a new member, and between repeated requests.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

pub fn run(api: &Api, screen: &Screen, command: ClusterCommand) -> Outcome {
    match command {
        ClusterCommand::Status => show(screen, &api.get("/cluster")?),
        ClusterCommand::Add { id, address } => add(api, screen, id, &address),
        ClusterCommand::Remove { id } => {
            remove(api, id)?;
            if !screen.is_json() {
                screen.line(format_args!("controller {id} is removed. Stop its process if it still runs"))?;
            }
            Ok(0)
        }
        ClusterCommand::Replace { id, address } => replace(api, screen, id, address),
        ClusterCommand::ForgiveClock { dry_run, yes } => clock::forgive(api, screen, dry_run, yes),
        ClusterCommand::Transfer { id } => {
            let ask = Ask::send("POST", "/cluster/transfer", Some(id.map_or(json!({}), |id| json!({"to": id}))));
            // With an id, the request is idempotent.
            let answer = api.call(&if id.is_some() { ask.repeatable() } else { ask })?;
            if screen.is_json() {
                screen.json(&answer.text)?;
            } else {
                let leader = answer.json()?["leader"].clone();
                let leader = if leader.is_null() { "not elected yet".to_owned() } else { format!("controller {leader}") };
                screen.line(format_args!("the new leader is {leader}"))?;
            }
            Ok(0)
        }
    }
}

pub fn worker(api: &Api, screen: &Screen, command: WorkerCommand) -> Outcome {
    let (name, said) = match command {
        WorkerCommand::List => return workers(api, screen),
        WorkerCommand::Drain { name, undo: false, no_wait } => {
            api.call(&Ask::send("POST", format!("/workers/{}/drain", encode(&name)), None).repeatable())?;
            if no_wait {
                (name, "takes no new runs. Its running commands continue")
            } else {
                wait_until_idle(api, &name)?;
                (name, "has no runs left, and takes no new ones")
            }
        }
        WorkerCommand::Drain { name, undo: true, .. } => {
            api.delete(format!("/workers/{}/drain", encode(&name)), "no_such_worker")?;
            (name, "takes new runs again")
        }
        WorkerCommand::Invite { name, folders, labels, uses, expires } => {
            let expires_at = expires.map(|text| times::ahead(&text, screen.now)).transpose()?;
            let labels: BTreeMap<String, String> = labels.into_iter().collect();
            let wish = json!({"folders": folders, "labels": labels, "uses": uses, "expires_at": expires_at});
            let answer = api.call(&Ask::send("POST", format!("/workers/{}/invitation", encode(&name)), Some(wish)))?;
            return invited(screen, &answer, &name, &labels);
        }
        WorkerCommand::Invitations => return invitations(api, screen),
        WorkerCommand::Revoke { name } => {
            api.delete(format!("/workers/{}/invitation", encode(&name)), "no_such_worker")?;
            (name, "is removed from the cluster")
        }
        WorkerCommand::Forget { name, yes } => {
            let question = format!("Is the machine of worker {name} gone for good? Its open runs will count as lost.");
            if !yes && screen.can_ask() && !screen.ask(&question) {
                return Ok(0);
            }
            api.delete(format!("/workers/{}", encode(&name)), "no_such_worker")?;
            (name, "is forgotten")
        }
    };
    if !screen.is_json() {
        screen.line(format_args!("worker {name} {said}"))?;
    }
    Ok(0)
}

/// Prints only the invitation on standard output, so that scripts can use it. The instructions go to standard error.
fn invited(screen: &Screen, answer: &ApiResponse, name: &str, labels: &BTreeMap<String, String>) -> Outcome {
    if screen.is_json() {
        screen.json(&answer.text)?;
        return Ok(0);
    }
    let invitation = answer.json()?;
    screen.line(text(&invitation["invitation"]))?;
    screen.flush()?;
    let controllers: Vec<String> = invitation["controllers"].as_array().into_iter().flatten().map(text).collect();
    let labels: String = labels.iter().map(|(name, value)| format!(" --label {name}={value}")).collect();
    note(format_args!("This invitation is shown only once. It expires at {}.", screen.when(&invitation["expires_at"])));
    note("On the worker, put it into CHRONO_FLOW_INVITATION, and run:");
    note(format_args!(
        "chrono-flow --role worker --node-id {name} --controllers {} --rpc-listen 0.0.0.0:50051 --rpc-advertise HOST:50051{labels}",
        controllers.join(",")
    ));
    Ok(0)
}

fn invitations(api: &Api, screen: &Screen) -> Outcome {
    let answer = api.get("/invitations")?;
    if screen.is_json() {
        screen.json(&answer.text)?;
        return Ok(0);
    }
    let invitations = answer.json()?;
    let all = |names: &Value| names.as_array().into_iter().flatten().map(text).collect::<Vec<_>>().join(", ");
    let row = |invitation: &Value| {
        let [worker, state, uses_left, labels] = ["worker", "state", "uses_left", "labels"].map(|name| text(&invitation[name]));
        let (folders, expires) = (all(&invitation["folders"]), screen.when(&invitation["expires_at"]));
        vec![worker, state, uses_left, expires, folders, labels, all(&invitation["joined"])]
    };
    let heading = ["WORKER", "STATE", "#USES LEFT", "EXPIRES", "FOLDERS", "LABELS", "JOINED"];
    screen.table(&heading, invitations.as_array().into_iter().flatten().map(row).collect())?;
    Ok(0)
}

/// Waits until a worker has no runs, and shows how many are left.
fn wait_until_idle(api: &Api, name: &str) -> Result<(), Failure> {
    let mut told = String::new();
    loop {
        let workers = api.get("/workers")?.json()?;
        let worker = workers.as_array().into_iter().flatten().find(|worker| worker["id"] == name);
        let count = |field: &str| worker.and_then(|worker| worker[field].as_u64()).unwrap_or(0);
        let (running, staged) = (count("running"), count("staged"));
        if running + staged == 0 {
            return Ok(());
        }
        let now = format!("waiting: {running} running, {staged} to return");
        if now != told {
            note(&now);
            told = now;
        }
        sleep(LOOK_AGAIN);
    }
}

fn workers(api: &Api, screen: &Screen) -> Outcome {
    let answer = api.get("/workers")?;
    if screen.is_json() {
        screen.json(&answer.text)?;
        return Ok(0);
    }
    let workers = answer.json()?;
    let row = |worker: &Value| {
        let mut row: Vec<String> =
            ["id", "address", "state", "running", "staged", "slots", "labels"].iter().map(|name| text(&worker[*name])).collect();
        row.push(screen.when(&worker["lease_expires_at"]));
        row
    };
    let heading = ["ID", "ADDRESS", "STATE", "#RUNNING", "#STAGED", "#SLOTS", "LABELS", "LEASE ENDS"];
    screen.table(&heading, workers.as_array().into_iter().flatten().map(row).collect())?;
    Ok(0)
}

fn show(screen: &Screen, answer: &ApiResponse) -> Outcome {
    if screen.is_json() {
        screen.json(&answer.text)?;
        return Ok(0);
    }
    let cluster = answer.json()?;
    // Controllers of the previous version don't have this field.
    if let Some(troubles) = cluster["troubles"].as_array().filter(|_| screen.format != Format::Name) {
        verdict(screen, troubles)?;
    }
    let leader = if cluster["leader"].is_null() { "unknown".to_owned() } else { text(&cluster["leader"]) };
    let details = [
        ("cluster", text(&cluster["cluster_id"])),
        ("leader", leader),
        ("term", text(&cluster["term"])),
        ("committed", text(&cluster["commit"])),
        ("applied", text(&cluster["applied"])),
        ("level", text(&cluster["level"])),
    ];
    if screen.format != Format::Name {
        screen.details(&details)?;
        screen.line("")?;
    }
    let row = |member: &Value| {
        let reachable = if member["reachable"] == true { "yes" } else { "no" };
        let [id, address, role, applied, level] = ["id", "address", "role", "applied", "level"].map(|name| text(&member[name]));
        vec![id, address, role, reachable.to_owned(), applied, level]
    };
    let rows = cluster["members"].as_array().into_iter().flatten().map(row).collect();
    screen.table(&["#ID", "ADDRESS", "ROLE", "REACHABLE", "#APPLIED", "#LEVEL"], rows)?;
    Ok(0)
}

/// Prints the troubles with their time, effect and advice.
fn verdict(screen: &Screen, troubles: &[Value]) -> Result<(), Failure> {
    match troubles.len() {
        0 => screen.line("All is well.")?,
        1 => screen.line("One thing needs attention:")?,
        count => screen.line(format_args!("{count} things need attention:"))?,
    }
    for trouble in troubles {
        screen.line("")?;
        screen.details(&[
            ("wrong", text(&trouble["summary"])),
            ("since", screen.when(&trouble["since"])),
            ("means", text(&trouble["impact"])),
            ("do", text(&trouble["action"])),
        ])?;
    }
    screen.line("")
}

fn remove(api: &Api, id: u64) -> Result<(), Failure> {
    api.delete(format!("/cluster/members/{id}"), "no_such_member").map(drop)
}

fn add(api: &Api, screen: &Screen, id: u64, address: &str) -> Outcome {
    let answer = add_until_it_votes(api, id, address)?;
    if screen.is_json() {
        screen.json(&answer.text)?;
    } else {
        screen.line(format_args!("controller {id} at {address} is a voting member now"))?;
    }
    Ok(0)
}

/// Adds a member, waits until it is a voter, and shows the progress. A repeated call continues.
fn add_until_it_votes(api: &Api, id: u64, address: &str) -> Result<ApiResponse, Failure> {
    let ask = Ask::send("POST", "/cluster/members", Some(json!({"id": id, "address": address}))).repeatable();
    let is_done = AtomicBool::new(false);
    let watching = api.another();
    thread::scope(|scope| {
        let is_done = &is_done;
        let watcher = scope.spawn(move || tell_progress(&watching, id, is_done));
        let outcome = loop {
            match api.call(&ask) {
                // These problems are temporary: the member has not caught up, there is no leader, or another change is in progress.
                Err(Failure::Refused(problem)) if problem.status == 503 => {
                    note(format_args!("waiting: {problem}"));
                    sleep(LOOK_AGAIN);
                }
                outcome => break outcome,
            }
        };
        is_done.store(true, Ordering::Relaxed);
        watcher.thread().unpark();
        outcome
    })
}

fn tell_progress(api: &Api, id: u64, is_done: &AtomicBool) {
    let mut told = String::new();
    loop {
        thread::park_timeout(LOOK_AGAIN);
        if is_done.load(Ordering::Relaxed) {
            return;
        }
        let Ok(cluster) = api.call(&Ask::get("/cluster").impatient()).and_then(|answer| answer.json()) else { continue };
        let now = match member(&cluster, id) {
            Some(member) => {
                let applied = if member["applied"].is_null() { "0".to_owned() } else { text(&member["applied"]) };
                let silent = if member["reachable"] == true { "" } else { "; it is unreachable" };
                format!(
                    "waiting: controller {id} is a {}, and has {applied} of {} entries{silent}",
                    text(&member["role"]),
                    text(&cluster["commit"])
                )
            }
            None => format!("waiting: controller {id} is not a member yet"),
        };
        if now != told {
            note(&now);
            told = now;
        }
    }
}

fn member(cluster: &Value, id: u64) -> Option<&Value> {
    cluster["members"].as_array()?.iter().find(|member| member["id"] == id)
}

/// Removes the old member, alive or not, and adds the new one. If an earlier attempt was interrupted, the list of members shows where to
/// continue.
fn replace(api: &Api, screen: &Screen, id: u64, address: Option<String>) -> Outcome {
    let cluster = api.get("/cluster")?.json()?;
    let known = member(&cluster, id);
    let address = address.or_else(|| known.map(|member| text(&member["address"])));
    let address = address.ok_or_else(|| {
        Failure::Usage(format!(
            "controller {id} is not a member now. Add the address of the new one: chrono-flow cluster replace {id} HOST:PORT"
        ))
    })?;
    match known {
        Some(member) if member["role"] == "learner" && text(&member["address"]) == address => {
            note(format_args!("controller {id} is already a new one; continuing"));
        }
        Some(member) => {
            let is_alive = member["reachable"] == true;
            if is_alive && screen.can_ask() && !screen.ask(&format!("Controller {id} still responds. Replace it anyway?")) {
                return Ok(0);
            }
            remove(api, id)?;
            note(format_args!("controller {id} is removed from the cluster"));
        }
        None => note(format_args!("controller {id} is not a member now; continuing")),
    }
    note("next steps:");
    note(format_args!("  1. Make sure that the old controller {id} is stopped"));
    note(format_args!("  2. Start the new one with the same flags (--node-id {id}) and an empty --data-dir, reachable at {address}"));
    note(format_args!("  3. Wait until it has caught up. You can repeat this command: chrono-flow cluster replace {id} {address}"));
    add(api, screen, id, &address)
}
