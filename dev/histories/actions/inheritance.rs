//! Tells a ledger about the time before it: the troubles in the history, and the work that a lost ledger had open.

use chrono_flow_ledger::{Command, Gap, Ledger, LostWork, OccurrenceCommand, PastTimer, Skip};
use chrono_flow_model::{Cause, JobHealth, Move, OccurrenceResult, Reason, RunState, Times, Undone, Verdict};

use crate::world::{MINUTE_MS, World, job_ids};

/// The ledger takes it after a loss, and after its rise to level 7.
pub fn recall(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    if world.lost.is_none() && world.dice.chance(50) {
        return;
    }
    let mut jobs = Vec::new();
    for job in world.dice.some_of(50, job_ids(ledger)) {
        let mut health = JobHealth::default();
        for row in world.rows.iter().filter(|row| row.job_id == job) {
            let verdict = Verdict { step: world.dice.pick(&[0, 0, 0, 1]), ..Verdict::of_run(row) };
            if verdict.is_success() {
                health.succeed(row.scheduled_at, false);
            } else if verdict.result.is_undone() {
                health.fail(Undone { times: Times::one(row.scheduled_at), verdict, run: row.id, is_partial: false });
            }
        }
        jobs.push((job, health));
    }
    entry.push(Command::Occurrence(OccurrenceCommand::Recall { jobs, is_last: world.dice.chance(50) }));
}

pub fn lost_work(world: &mut World, _: &Ledger, entry: &mut Vec<Command>) {
    let Some(lost) = &world.lost else { return };
    let mut work = Vec::new();
    for open in world.dice.some_of(40, lost.open_runs()) {
        let mut run = open.to_run(lost);
        run.state = RunState::Skipped;
        run.reason = Some(Reason::Unknown);
        let verdict = world.dice.pick(&[Verdict::of_run(&run), Verdict::NO_RECORD, Verdict::new(OccurrenceResult::Failed, Cause::Failed)]);
        work.push(LostWork {
            run,
            verdict,
            is_manual: open.is_by_hand,
            is_partial: world.dice.chance(10),
            is_overtaken: world.dice.chance(20),
        });
    }
    entry.push(Command::Occurrence(OccurrenceCommand::Lost { at: world.now, work, is_last: world.dice.chance(20) }));
}

pub fn gaps(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let Some(lost_at) = world.lost.as_ref().map(Ledger::watermark) else { return };
    let job = world.root(ledger);
    let from = lost_at + world.dice.pick(&[1_000, 2_000, 3_000]);
    let count = world.dice.pick(&[1, 1, 3]);
    let fires = Skip { job, from, to: from + (count as i64 - 1) * 1_000, count, reason: Reason::Unknown };
    let gap = match world.dice.within(0..=3) {
        0 => Gap::LeftOut(Skip { reason: Reason::Calendar, ..fires }, "a holiday".into()),
        1 => {
            let to = world.dice.pick(&[lost_at + 5_000, lost_at + 5_000, ledger.watermark(), ledger.watermark() + MINUTE_MS]);
            Gap::Moved(Move { job_id: job, job_name: "moved".into(), from, to, cause: "a holiday".into() })
        }
        _ => Gap::Unknown { fires, revision: 1, newest_done: world.dice.maybe(30, &[world.now]) },
    };
    entry.push(Command::Occurrence(OccurrenceCommand::Gaps { at: world.now, gaps: vec![gap] }));
}

pub fn recall_timers(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    if world.lost.is_none() {
        return;
    }
    let Some(run) = world.recent_row(|row| row.key.is_some() && row.state != RunState::Succeeded) else { return };
    let key = run.key.clone().unwrap();
    let root = ledger.parents_of(run.job_id).next().unwrap_or(run.job_id);
    let up_to = (root, run.scheduled_at, key.clone());
    let timers = vec![PastTimer { root, key, verdict: Verdict::of_run(&run), run }];
    entry.push(Command::Occurrence(OccurrenceCommand::RecallTimers { up_to, timers }));
}
