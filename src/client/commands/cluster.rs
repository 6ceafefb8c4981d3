//! `chrono-flow cluster …`

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, sleep};
use std::time::Duration;

use serde::de::IgnoredAny;
use serde_json::json;
use uuid::Uuid;

use crate::api::{Api, ApiResponse, Ask};
use crate::cli::{ClusterCommand, Format};
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, Waiting, note, or_empty};
use chrono_flow_api::views::cluster::{ClockWaitView, ForgiveClock, NewMember, Resumed, Transfer};
use chrono_flow_api::views::summaries::{ClusterSummary, DatabaseSummary, MemberSummary, RunSummary, TroubleSummary};
use chrono_flow_model::ErrorCode;
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::trouble::{SINGLES_MAX, and_others, for_each, groups};
use chrono_flow_model::version::with_commit;

/// The pause between checks of a new member, and between repeated requests.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

pub fn run(api: &Api, screen: &Screen, command: ClusterCommand) -> Outcome {
    match command {
        ClusterCommand::Status => api.get("/cluster")?.show(screen, |cluster| show(screen, cluster)),
        ClusterCommand::Add { id, address } => add(api, screen, id, &address),
        ClusterCommand::Remove { id } => {
            remove(api, id)?;
            if !screen.is_json() {
                screen.line(format_args!("controller {id} is removed. Stop its process if it still runs"))?;
            }
            Ok(0)
        }
        ClusterCommand::Replace { id, address } => replace(api, screen, id, address),
        ClusterCommand::Resume => api.call(&Ask::send("POST", "/cluster/resume", None))?.show(screen, |Resumed { effective_from }| {
            screen.line(format_args!("the hold has ended. Jobs run after {}", screen.when(effective_from)))
        }),
        ClusterCommand::ForgiveClock { dry_run, yes } => forgive_clock(api, screen, dry_run, yes),
        ClusterCommand::Transfer { id } => {
            let ask = Ask::send("POST", "/cluster/transfer", Some(json!(Transfer { to: id })));
            // With an id, the request is idempotent.
            let answer = api.call(&if id.is_some() { ask.repeatable() } else { ask })?;
            answer.show(screen, |cluster: ClusterSummary| match cluster.leader {
                Some(leader) => screen.line(format_args!("the new leader is controller {leader}")),
                None => screen.line("the new leader is not elected yet"),
            })
        }
    }
}

fn show(screen: &Screen, cluster: ClusterSummary) -> Result<(), Failure> {
    if screen.format != Format::Name {
        if let Some(troubles) = cluster.troubles {
            verdict(screen, troubles)?;
        }
        screen.details(&[
            ("cluster", cluster.cluster_id),
            ("leader", cluster.leader.map_or("unknown".to_owned(), |leader| leader.to_string())),
            ("term", cluster.term.to_string()),
            ("committed", cluster.commit.to_string()),
            ("applied", cluster.applied.to_string()),
            ("level", or_empty(cluster.level)),
            ("database", or_empty(cluster.database.map(database))),
        ])?;
        screen.line("")?;
    }
    let row = |MemberSummary { id, address, role, reachable, applied, level, time_zone_data, version, git_commit }| {
        let reachable = if reachable { "yes" } else { "no" }.to_owned();
        let version = with_commit(version.as_deref(), git_commit.as_deref());
        vec![id.to_string(), address, role, reachable, or_empty(applied), or_empty(level), or_empty(time_zone_data), version]
    };
    let heading = ["#ID", "ADDRESS", "ROLE", "REACHABLE", "#APPLIED", "#LEVEL", "TIME ZONES", "VERSION"];
    screen.table(&heading, cluster.members.into_iter().map(row).collect())
}

fn database(DatabaseSummary { kind, version, place, reachable, unrecorded_runs, unrecorded_changes_bytes }: DatabaseSummary) -> String {
    let (version, state) = (or_empty(version.map(|version| format!(" {version}"))), if reachable { "reachable" } else { "unreachable" });
    let kib = unrecorded_changes_bytes.div_ceil(1_024);
    format!("{kind}{version} at {place}, {state}\nnot written yet: {unrecorded_runs} runs, {kib} KiB of changes")
}

/// Prints the troubles with their time, effect and advice.
fn verdict(screen: &Screen, troubles: Vec<TroubleSummary>) -> Result<(), Failure> {
    let groups = groups(troubles, |trouble| &trouble.code, SINGLES_MAX);
    match groups.len() {
        0 => screen.line("All is well.")?,
        1 => screen.line("One thing needs attention:")?,
        count => screen.line(format_args!("{count} things need attention:"))?,
    }
    for mut group in groups {
        let TroubleSummary { summary, since, impact, action, .. } = group.remove(0);
        let since = group.iter().map(|other| other.since).fold(since, Ord::min);
        let others = Vec::from_iter(group.into_iter().filter_map(|other| other.subject));
        let (summary, action) =
            if others.is_empty() { (summary, action) } else { (and_others(&summary, &others) + ".", for_each(&action)) };
        screen.line("")?;
        screen.details(&[("wrong", summary), ("since", screen.when(since)), ("means", impact), ("do", action)])?;
    }
    screen.line("")
}

fn remove(api: &Api, id: u64) -> Result<(), Failure> {
    api.delete(format!("/cluster/members/{id}"), ErrorCode::NoSuchMember).map(drop)
}

fn add(api: &Api, screen: &Screen, id: u64, address: &str) -> Outcome {
    let answer = add_until_it_votes(api, id, address)?;
    answer.show(screen, |_: IgnoredAny| screen.line(format_args!("controller {id} at {address} is a voting member now")))
}

/// Adds a member, waits until it is a voter, and shows the progress. A repeated call continues.
fn add_until_it_votes(api: &Api, id: u64, address: &str) -> Result<ApiResponse, Failure> {
    let ask = Ask::send("POST", "/cluster/members", Some(json!(NewMember { id, address: address.to_owned() }))).repeatable();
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
    let mut waiting = Waiting::default();
    loop {
        thread::park_timeout(LOOK_AGAIN);
        if is_done.load(Ordering::Relaxed) {
            return;
        }
        let Ok(cluster) = api.call(&Ask::get("/cluster").impatient()).and_then(|answer| answer.read::<ClusterSummary>()) else { continue };
        let now = match member(&cluster, id) {
            Some(MemberSummary { role, applied, reachable, .. }) => {
                let (applied, silent) = (applied.unwrap_or(0), if *reachable { "" } else { "; it is unreachable" });
                format!("waiting: controller {id} is a {role}, and has {applied} of {} entries{silent}", cluster.commit)
            }
            None => format!("waiting: controller {id} is not a member yet"),
        };
        waiting.say(now);
    }
}

fn member(cluster: &ClusterSummary, id: u64) -> Option<&MemberSummary> {
    cluster.members.iter().find(|member| member.id == id)
}

/// Removes the old member, alive or not, and adds the new one. If an earlier attempt was interrupted, the list of members shows where to
/// continue.
fn replace(api: &Api, screen: &Screen, id: u64, address: Option<String>) -> Outcome {
    let cluster = api.get("/cluster")?.read()?;
    let known = member(&cluster, id);
    let address = address.or_else(|| known.map(|member| member.address.clone()));
    let address = address.ok_or_else(|| {
        Failure::Usage(format!(
            "controller {id} is not a member now. Add the address of the new one: chrono-flow cluster replace {id} HOST:PORT"
        ))
    })?;
    match known {
        Some(member) if member.role == "learner" && member.address == address => {
            note(format_args!("controller {id} is already a new one; continuing"));
        }
        Some(member) => {
            if member.reachable && screen.can_ask() && !screen.ask(&format!("Controller {id} still responds. Replace it anyway?")) {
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
    note(format_args!(
        "  3. Wait until it has caught up. You can repeat this command: chrono-flow cluster replace {id} {}",
        operand(&address)
    ));
    add(api, screen, id, &address)
}

fn forgive_clock(api: &Api, screen: &Screen, is_dry_run: bool, yes: bool) -> Outcome {
    let answer = api.get("/cluster/clock-wait")?;
    let wait: ClockWaitView<RunSummary> = answer.read()?;
    if screen.is_json() {
        screen.json(&answer.text)?;
    } else {
        show_wait(screen, &wait)?;
    }
    screen.flush()?;
    let Some(until) = wait.until.filter(|_| !is_dry_run) else { return Ok(0) };
    if !yes && !screen.can_ask() {
        return Err(Failure::Usage("nothing was changed. To lift the wait without a question, add --yes".to_owned()));
    }
    if !yes && !screen.ask("Lift the wait?") {
        return Err(Failure::Failed("nothing was changed".to_owned()));
    }
    let ask = Ask::send("POST", "/cluster/forgive-clock", Some(json!(ForgiveClock { until })));
    api.call(&ask.header("idempotency-key", Uuid::new_v4().to_string()).repeatable())?;
    note("the wait is lifted; the jobs run again by their schedules");
    Ok(0)
}

fn show_wait(screen: &Screen, wait: &ClockWaitView<RunSummary>) -> Result<(), Failure> {
    let Some(until) = wait.until else { return screen.line("No job waits because of a clock.") };
    screen.line(format_args!("The clock was ahead. Jobs that wait until {}: {}.", screen.when(until), wait.jobs))?;
    screen.line("Their times from now until then are already decided. If you lift the wait, each of them runs again, with a new id.")?;
    if !wait.runs.is_empty() {
        screen.line("These have run, or may have, and will run a second time:")?;
        let row = |run: &RunSummary| vec![run.job_name.clone(), screen.when(run.scheduled_at), run.state.to_string(), run.id.to_string()];
        screen.table(&["JOB", "SCHEDULED", "STATE", "RUN"], wait.runs.iter().map(row).collect())?;
    }
    screen.line(match (wait.is_complete, wait.runs.is_empty()) {
        (false, _) => "The list is not complete: there are more runs, or the database is down.",
        (true, true) => "None of them has run: all were skipped.",
        (true, false) => "All others were skipped.",
    })
}
