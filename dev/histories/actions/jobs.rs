//! Creates, edits, pauses, renames and deletes jobs.

use chrono_flow_ledger::{Change, Command, Definition, Ledger, PackedJob, Skip, TimerCommand, Write};
use chrono_flow_model::level::FLOWS;
use chrono_flow_model::{Edge, JobId, JobSpec, On, Reason, Revision};

use super::{rights, specs};
use crate::world::{World, job_ids};

/// With more jobs, each would get too few runs.
const JOBS_MAX: usize = 9;

pub fn create(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    if ledger.job_count() >= JOBS_MAX {
        return;
    }
    let definition = Definition::of(&specs::invent(world, ledger), None).unwrap();
    let change = match world.dice.chance(80) {
        true => Change::Create(definition),
        false => Change::PutByName { expected: world.dice.maybe(10, &[1]), definition },
    };
    write(world, ledger, entry, change, None);
}

/// Creates a step after two others that don't depend on each other, so that their values can disagree.
pub fn create_join(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let siblings = Vec::from_iter(ledger.children_of(world.root(ledger)).filter_map(|job| ledger.packed_job(job)).take(2));
    if siblings.len() < 2 || ledger.job_count() >= JOBS_MAX {
        return;
    }
    let after = siblings.iter().map(|job| Edge { job: job.head().name.into(), on: On::Success }).collect();
    let definition = Definition::of(&JobSpec { after, ..specs::invent(world, ledger) }, None).unwrap();
    write(world, ledger, entry, Change::Create(definition), None);
}

pub fn edit(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let Some(job) = world.job(ledger) else { return };
    let mut spec = job.unpack().spec;
    for aspect in world.dice.some_of(20, specs::ASPECTS) {
        aspect(world, ledger, &mut spec);
    }
    replace(world, ledger, entry, job, &spec);
}

pub fn pause_or_resume(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    // It prefers paused jobs, or soon half of all jobs would be paused.
    let paused = ledger.all_jobs().values().find(|job| !job.head().is_enabled);
    let job = if paused.is_some() && world.dice.chance(75) { paused } else { world.job(ledger) };
    let Some(job) = job else { return };
    let mut spec = job.unpack().spec;
    spec.is_enabled = !spec.is_enabled;
    replace(world, ledger, entry, job, &spec);
}

pub fn rename(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let Some(job) = world.job(ledger) else { return };
    let mut name = specs::name(world);
    if world.dice.chance(30) {
        let deleted = job_ids(ledger).flat_map(|job| ledger.deleted_links(job));
        name = world.dice.one_of(deleted).unwrap_or(name);
    }
    replace(world, ledger, entry, job, &JobSpec { name: name.into(), ..job.unpack().spec });
}

pub fn delete(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let Some(deleted) = world.job(ledger) else { return };
    let job = deleted.head().id;
    let expected = expected_revision(world, deleted);
    let is_forced = ledger.level() >= FLOWS && world.dice.chance(60);
    let change = if is_forced { Change::ForceDelete { job, expected } } else { Change::Delete { job, expected } };
    write(world, ledger, entry, change, Some(job));
}

fn replace(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>, old: &PackedJob, spec: &JobSpec) {
    let job = old.head().id;
    let definition = Definition::of(spec, Some(&old.text())).unwrap();
    let expected = expected_revision(world, old);
    if world.dice.chance(10) {
        entry.push(Command::Timer(TimerCommand::Checked { jobs: vec![job], up_to: world.dice.pick(&[0, u64::MAX]) }));
    }
    let is_by_name = *spec.name == *old.head().name && world.dice.chance(20);
    let change = if is_by_name { Change::PutByName { expected, definition } } else { Change::Replace { job, expected, definition } };
    write(world, ledger, entry, change, Some(job));
}

fn expected_revision(world: &mut World, job: &PackedJob) -> Option<Revision> {
    let current = job.head().revision;
    world.dice.maybe(30, &[current, current, current, current + 1])
}

fn write(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>, change: Change, job: Option<JobId>) {
    let mut missed = None;
    if let Some(job) = job
        && !change.may_fire()
        && world.dice.chance(25)
    {
        let from = ledger.decided_up_to(job) + 1;
        missed = Some(Skip { job, from, to: from + 1, count: 2, reason: Reason::Missed });
    }
    let beyond = if world.dice.chance(3) { ledger.watermark() + 1 } else { ledger.watermark() };
    entry.push(Command::Write(Write { request: world.dice.request(), author: "ann".into(), at: world.now, beyond, change, missed }));
    rights::maybe_audit(world, entry);
}
