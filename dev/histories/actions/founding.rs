//! Begins a ledger. After a loss, it imports the configuration and the timers of the ledger before it.

use chrono_flow_ledger::{Begin, Command, Definition, Import, Imported, Ledger, TimerCommand};
use chrono_flow_model::settings::{INVITED_WORKER, RESTORED};
use chrono_flow_model::{ClusterId, JobId, Timer};
use serde_json::json;
use uuid::Uuid;

use super::{Action, calendars, jobs, starts, timers};
use crate::world::{MINUTE_MS, WORKERS, World};

pub const IMPORT: [Action; 6] = [renumber, import_settings, import_first_jobs, ask_too_early, import_timers, import_other_jobs];

pub fn found(world: &mut World, level: u32) -> Vec<Command> {
    world.now = world.now + world.dice.within(1..=5 * MINUTE_MS);
    // The number of a ledger is the time of its founding.
    vec![Command::Found { cluster: ClusterId(Uuid::from_u128(1)), number: world.now.0 as u64 }, Command::Raise { level }]
}

fn renumber(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    if world.dice.chance(10) {
        // Only the first founding counts.
        entry.push(Command::Found { cluster: ClusterId(world.dice.uuid()), number: 1 });
        entry.push(Command::Renumber { number: ledger.number() + world.dice.pick(&[0, 1]) });
    }
}

fn import_settings(world: &mut World, _: &Ledger, entry: &mut Vec<Command>) {
    let Some(lost) = &world.lost else { return };
    let mut settings = Vec::from_iter(world.settings.iter().map(|((kind, key), value)| (kind.clone(), key.clone(), value.clone())));
    // No command has these values, because the ledger writes them itself.
    for worker in WORKERS {
        if let Some(invited) = lost.setting(INVITED_WORKER.name, worker) {
            settings.push((INVITED_WORKER.name.into(), worker.into(), invited.to_string().into()));
        }
    }
    if world.dice.chance(30) {
        let restored = json!({"backup_at": world.now - MINUTE_MS, "resumed_after": null});
        settings.push((RESTORED.name.into(), "".into(), restored.to_string().into()));
    }
    entry.push(Command::ImportSettings(settings));
}

fn import_first_jobs(world: &mut World, _: &Ledger, entry: &mut Vec<Command>) {
    let Some(lost) = &world.lost else { return };
    let up_to = JobId(world.dice.within(0..=12));
    let mut jobs = jobs_after(lost, JobId(0));
    jobs.retain(|job| job.id <= up_to);
    entry.push(Command::Import(Import { after: JobId(0), up_to, jobs, begin: None }));
}

fn ask_too_early(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    if let Some(action) = world.dice.maybe::<Action>(20, &[jobs::create, starts::trigger, calendars::write, timers::change]) {
        action(world, ledger, entry);
    }
}

/// It comes after the first jobs, so the timers of the others are dropped.
fn import_timers(world: &mut World, _: &Ledger, entry: &mut Vec<Command>) {
    let Some(lost) = &world.lost else { return };
    let mut timers = Vec::from_iter(lost.timers().all());
    timers.sort_by_key(|timer| timer.number);
    if let Some(last) = timers.last().cloned()
        && world.dice.chance(30)
    {
        // The database has a timer twice, and its replacement too.
        let replacement = Timer { number: last.number + 1, at: last.at + 1_000, ..last.clone() };
        timers.extend([last, replacement]);
    }
    let spent = world.dice.some_of(20, world.timers.iter().cloned());
    entry.push(Command::Timer(TimerCommand::Import { timers, spent }));
}

fn import_other_jobs(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let lost = world.lost.clone().unwrap_or_default();
    let mut next_job = 1;
    while lost.job_existed(JobId(next_job)) {
        next_job += 1;
    }
    let after = ledger.imported();
    let begin = Some(Begin { next_job, watermark: world.now });
    entry.push(Command::Import(Import { after, up_to: JobId(next_job - 1), jobs: jobs_after(&lost, after), begin }));
}

fn jobs_after(lost: &Ledger, after: JobId) -> Vec<Imported> {
    let mut jobs = Vec::new();
    for job in lost.jobs_after(after) {
        let head = job.head();
        jobs.push(Imported {
            id: head.id,
            revision: head.revision,
            created_at: head.created_at,
            updated_at: head.updated_at,
            effective_from: head.effective_from,
            definition: Definition::read(job.text()).unwrap(),
        });
    }
    jobs
}
