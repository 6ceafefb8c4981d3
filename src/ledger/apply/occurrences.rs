//! Applies the commands for repairs, health and `needs` (PROTOCOL K).

use crate::apply::{calendars, decide, health, repair, requests, runs};
use crate::command::{Effect, Gap, OccurrenceCommand, Reply, Request};
use crate::groups::{GroupId, MemberId};
use crate::occurrences::Awaited;
use crate::state::{Ledger, RequestResult};
use chrono_flow_model::{JobId, Reason, RunId, RunState, UnixMs, level};

use super::turn::Turn;

pub(super) fn apply_occurrence(ledger: &mut Ledger, turn: &mut Turn, command: OccurrenceCommand) -> Reply {
    if ledger.level() < level::OCCURRENCES {
        return Reply::Refused;
    }
    match command {
        OccurrenceCommand::Repair(asked) => return repair::repair(ledger, turn, *asked, None),
        OccurrenceCommand::QueueRepair(_) if ledger.level() < level::QUEUED_REPAIRS => return Reply::Refused,
        OccurrenceCommand::QueueRepair(asked) => return repair::repair(ledger, turn, asked.repair, Some(asked.terms)),
        OccurrenceCommand::CancelFlow { at, request, flow } => return cancel_flow(ledger, turn, at, &request, flow),
        OccurrenceCommand::DismissTimers { at, request, job } => return health::dismiss_timers(ledger, at, &request, job),
        OccurrenceCommand::Await(runs) => {
            for (run, job, awaited) in runs {
                await_need(ledger, turn, run, job, awaited);
            }
        }
        OccurrenceCommand::Remind { at, jobs } => {
            for job in jobs {
                health::tell_due_messages(ledger, at, job);
            }
        }
        OccurrenceCommand::Overdue { at, steps } => {
            for (flow, step) in steps {
                health::tell_pending_step(ledger, at, MemberId::of_step(flow, step));
            }
        }
        OccurrenceCommand::Displaced { at, fires } => {
            for (job, due, is_rare) in fires {
                health::tell_displaced(ledger, at, job, due, is_rare);
            }
        }
        OccurrenceCommand::NewestDone(jobs) => {
            for (job, done) in jobs {
                health::note_newest_done(ledger, turn, job, done);
            }
        }
        OccurrenceCommand::Recall { jobs, is_last } => health::recall_troubles(ledger, jobs, is_last),
        OccurrenceCommand::RecallTimers { up_to, timers } => health::recall_timers(ledger, up_to, timers),
        OccurrenceCommand::Lost { at, work, is_last } => health::judge_lost_work(ledger, turn, at, work, is_last),
        OccurrenceCommand::Gaps { at, gaps } => fill_gaps(ledger, turn, at, gaps),
    }
    Reply::Done
}

/// The second cancellation of a flow also stops its final steps. So a request that arrives twice must count once (PROTOCOL I10).
fn cancel_flow(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, request: &Request, id: RunId) -> Reply {
    if let Some(result) = requests::result_of(ledger, request) {
        return result.reply();
    }
    requests::remember(ledger, request, RequestResult::Done);
    if ledger.flows.is_open(GroupId::of_flow(id)) {
        ledger.flows.note_cancellation(id);
        runs::stop_group(ledger, turn, at, GroupId::of_flow(id), RunState::Cancelled, Reason::Requested);
    }
    Reply::Done
}

fn await_need(ledger: &mut Ledger, turn: &mut Turn, run: RunId, job: JobId, awaited: Awaited) {
    if let Some(waiting) = ledger.open_run(run) {
        turn.touch(Effect::Waiting(waiting.job));
        ledger.needed.wait(run, job, awaited);
    }
}

/// Gives each fire from before this ledger the fate that a decision would have given it, except that none starts (PROTOCOL A5).
fn fill_gaps(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, gaps: Vec<Gap>) {
    if !ledger.health.is_replacing_ledger() {
        return;
    }
    for gap in gaps {
        match gap {
            Gap::Unknown { fires, revision, newest_done } => {
                // A gap before a success is no trouble.
                if let Some(done) = newest_done {
                    for job in ledger.later_steps(fires.job).into_iter().chain([fires.job]) {
                        ledger.health.remember_success(job, done, None);
                    }
                }
                decide::leave_skip(ledger, turn, &fires, at, |row| row.job_revision = revision);
            }
            Gap::LeftOut(fires, cause) => calendars::leave_out(ledger, turn, &fires, cause, at),
            Gap::Moved(moved) => calendars::move_late(ledger, turn, &moved, at),
        }
    }
}
