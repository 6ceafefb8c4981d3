//! Plans a repair, asks the user, and then starts exactly the occurrences of the plan.

use crate::api::Api;
use crate::cli::Repair;
use crate::commands::find_job::Found;
use crate::commands::runs::find::{Meant, Which, meant};
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note};
use crate::times;
use chrono_flow_model::RunId;
use chrono_flow_model::occurrences::advice::{Advice, Work};
use chrono_flow_model::occurrences::repairs::{RepairJob, RepairState};

use super::request::{self, Entry};
use super::{plan, wait};

pub fn run(api: &Api, screen: &Screen, command: &Repair) -> Outcome {
    if command.force && command.when.is_empty() && command.runs.is_empty() && command.keys.is_empty() {
        return Err(Failure::Usage("--force needs to know which work you mean. Add its day or due time, --run or --key".into()));
    }
    let job = Found::look_up(api, &command.job)?;
    let asked = dry_run(api, screen, command)?;
    let mut entries = request::send(api, &job, &asked)?;
    if !command.all && entries.iter().any(Entry::is_left_out) {
        return plan::stop(screen, &entries);
    }
    plan::show(screen, &job, &entries)?;
    if !asked.all && !asked.names_work() && entries.iter().all(|entry| entry.is(RepairState::Done)) {
        note_older_work(api, &job);
    }

    let earlier_runs = if command.wait { wait::earlier_runs(api, &entries) } else { Default::default() };
    let planned: Vec<RunId> = entries.iter().filter(|entry| entry.is(RepairState::Planned)).map(|entry| entry.plan.run_id).collect();
    if !planned.is_empty() && !command.dry_run {
        if !command.yes && screen.asks_terminal() && !screen.ask_terminal("Start?") {
            note("nothing was started");
            return Ok(0);
        }
        // The ids name what the user has seen. By now, the same words could select more.
        let exact = RepairJob { run: planned, from: asked.from, again: asked.again, force: asked.force, ..RepairJob::default() };
        let answered = request::send(api, &job, &exact)?;
        if answered.iter().any(Entry::is_left_out) {
            return plan::stop(screen, &answered);
        }
        plan::show_start(screen, &answered)?;
        entries.retain(|entry| !entry.is(RepairState::Planned));
        entries.extend(answered);
        entries.sort_by_key(|entry| entry.plan.due_at);
    }
    plan::show_to_programs(screen, &entries)?;

    let is_done = if command.wait { wait::for_all(api, screen, &job, &entries, earlier_runs)? } else { true };
    match entries.iter().filter(|entry| entry.is_left_out()).count() {
        0 => Ok(u8::from(!is_done)),
        count => Err(Failure::Failed(format!("the repair leaves out {count} of {} occurrences", entries.len()))),
    }
}

/// "No work is left" is about the newest time only. An error just leaves out this note.
fn note_older_work(api: &Api, job: &Found) {
    let older = request::send(api, job, &RepairJob { all: true, dry_run: true, ..RepairJob::default() }).unwrap_or_default();
    if older.iter().any(|entry| !entry.is(RepairState::Open)) {
        note(format_args!("Other work of this job is not done. {}", Advice::repair(&job.job.spec.name, Work::All)));
    }
}

/// The server reads WHEN, because it knows the zone of the job.
fn dry_run(api: &Api, screen: &Screen, command: &Repair) -> Result<RepairJob, Failure> {
    let mut asked = RepairJob {
        when: command.when.clone(),
        key: command.keys.clone(),
        all: command.all,
        again: command.again,
        force: command.force,
        dry_run: true,
        ..RepairJob::default()
    };
    for typed in &command.runs {
        asked.run.push(run_id(api, typed)?);
    }
    if let Some(typed) = &command.since {
        asked.since = Some(times::instant(typed, screen.now)?);
    }
    if let Some(typed) = &command.from {
        asked.from = Some(Found::look_up(api, typed)?.job.spec.name);
    }
    Ok(asked)
}

fn run_id(api: &Api, typed: &str) -> Result<RunId, Failure> {
    if let Meant::Run(id) = meant(api, typed, Which::InFlow)?
        && let Ok(id) = id.parse()
    {
        return Ok(RunId(id));
    }
    Err(Failure::Usage(format!("--run is `{typed}`, which is a job; allowed: the id of a run, or its first characters")))
}
