//! Gives a new ledger the timers of the database. Those that another ledger may have started don't run, and are listed as unknown.

use std::collections::BTreeSet;

use crate::occurrences::reader::Reader;
use crate::state::binding;
use crate::state::shared::EngineState;
use chrono_flow_ledger::{Command, Ledger, Reply, TimerCommand};
use chrono_flow_model::limits::DELIVERY_KEPT_MS;
use chrono_flow_model::runs::timer::past_ms;
use chrono_flow_model::{Cause, JobId, Outcome, Reason, Run, RunState, Timer, TimerName, Trigger, UnixMs};
use chrono_flow_store::{RecordBatch, RunCursor, RunFilter, RunRecord, Step};

use super::batches::next_batch;

/// Maximum number of rows in one read.
const ROWS_MAX: u32 = 4_000;

/// Goes on from where the import stopped. The jobs must be there.
pub async fn read(inner: &EngineState) -> anyhow::Result<()> {
    let mut after = inner.shared.current().timers().last_number();
    let mut left_out = 0;
    loop {
        let rows = inner.volatile.database.note(inner.store.timers_to_import(after, ROWS_MAX).await)?;
        let Some((last, _)) = rows.last() else { break };
        after = *last;
        left_out += rows.iter().filter(|(_, timer)| timer.as_ref().is_none_or(|it| !inner.shared.current().has_job(it.job))).count();
        let mut readable = Vec::from_iter(rows.into_iter().filter_map(|(_, timer)| timer)).into_iter();
        while let Some(timers) = next_batch(&mut readable) {
            propose(inner, TimerCommand::Import { timers, spent: Vec::new() }).await?;
        }
    }
    if left_out > 0 {
        log::error!("{left_out} timers in the database are left out, because their rows can't be read, or their jobs are missing");
    }
    if inner.volatile.database.note(inner.store.has_keys().await)? {
        remember_ended(inner, Trigger::Timer, None, past_ms()).await?;
        for job in jobs_of_hooks(&inner.shared.ledger()) {
            remember_ended(inner, Trigger::Hook, Some(job), DELIVERY_KEPT_MS).await?;
        }
    }
    Ok(())
}

fn jobs_of_hooks(ledger: &Ledger) -> BTreeSet<JobId> {
    binding::names(ledger).filter_map(|name| binding::info(ledger, name, &|_| true)?.job_id).collect()
}

/// A sender may still repeat its request for a timer or a delivery that has run (PROTOCOL M3).
async fn remember_ended(inner: &EngineState, trigger: Trigger, job: Option<JobId>, kept_ms: i64) -> anyhow::Result<()> {
    let filter = RunFilter { job, since: Some(inner.good_now()? - kept_ms - inner.settings.skew_ms_max), ..RunFilter::default() };
    let mut after = None;
    loop {
        let mut runs = inner.volatile.database.note(inner.store.runs(&filter, after, ROWS_MAX).await)?;
        let Some(last) = runs.last() else { return Ok(()) };
        after = Some(RunCursor::of(last));
        // A timer that was deleted can be set again.
        let is_deleted = |run: &Run| trigger == Trigger::Timer && run.state == RunState::Skipped && run.reason != Some(Reason::Unknown);
        runs.retain(|run| run.trigger == trigger && !is_deleted(run));
        let timer = |Run { id, job_id: job, scheduled_at: at, trigger, key, parameters, .. }| {
            Some(Timer { job, at, number: Timer::place_of(job, id).1, trigger, key: key?, owner: String::new(), parameters })
        };
        let mut ended = Vec::from_iter(runs.into_iter().filter_map(timer)).into_iter();
        while let Some(spent) = next_batch(&mut ended) {
            propose(inner, TimerCommand::Import { timers: Vec::new(), spent }).await?;
        }
    }
}

/// Takes out the imported timers that are due up to `until`. With `is_last`, the others may then start.
pub async fn settle(inner: &EngineState, until: UnixMs, is_last: bool) -> anyhow::Result<()> {
    let ledger = inner.shared.ledger();
    let Some(last_number) = ledger.timers().unsettled_up_to() else { return Ok(()) };
    let mut due = imported_up_to(&ledger, until, last_number);
    let mut unknown = 0;
    while let Some(timers) = next_batch(&mut due) {
        let runs = Vec::from_iter(timers.iter().map(|timer| (timer.job, timer.run_id())));
        unknown += record_unknown(inner, timers).await?;
        propose(inner, TimerCommand::Settle { runs, is_last: false }).await?;
    }
    if unknown > 0 {
        log::warn!("{unknown} timers and deliveries were due by {until}, and may have run. `chrono-flow repair JOB --all` lists them");
    }
    if is_last { propose(inner, TimerCommand::Settle { runs: Vec::new(), is_last }).await } else { Ok(()) }
}

fn imported_up_to(ledger: &Ledger, until: UnixMs, last_number: u64) -> impl Iterator<Item = Timer> + Send {
    let of_job = move |job| ledger.timers().of(job, None).take_while(move |timer| timer.at <= until);
    ledger.timers().jobs().flat_map(of_job).filter(move |timer| timer.number <= last_number)
}

/// Gives a row to each timer that has none. It has the lowest index, so the report of a worker replaces it. Returns their number.
async fn record_unknown(inner: &EngineState, timers: Vec<Timer>) -> anyhow::Result<usize> {
    let mut reader = Reader::strict(inner);
    let names = Vec::from_iter(timers.iter().map(|it| TimerName { job: it.job, due: it.at, key: it.key.clone() }));
    let families = reader.families_of(names).await?;
    let known = BTreeSet::from_iter(families.iter().flat_map(|family| &family.runs).map(|run| run.id));
    let without_row = timers.into_iter().filter(|timer| !known.contains(&timer.run_id()));
    let mut rows = Vec::from_iter(without_row.filter_map(|timer| unknown_row(&reader.ledger, timer, inner.clock.wall())));
    // A flow that has lost its later steps may have only successes. This reason lets a search find it.
    for family in &families {
        let root = family.occurrences.first().filter(|it| it.cause == Some(Cause::NoRecord)).and_then(|it| family.run(it.run_id));
        let root = root.filter(|run| run.state == RunState::Succeeded && run.reason.is_none());
        rows.extend(root.map(|run| Run { reason: Some(Reason::FlowLost), ..run.clone() }));
    }
    let count = rows.len();
    let batch = RecordBatch { runs: rows.into_iter().map(|run| RunRecord::new(0, run)).collect(), ..RecordBatch::default() };
    inner.volatile.database.stepped(inner.store.record_runs(Step { ledger: reader.ledger.number(), from: 0, to: 0 }, batch).await)?;
    Ok(count)
}

fn unknown_row(ledger: &Ledger, timer: Timer, now: UnixMs) -> Option<Run> {
    let job = ledger.packed_job(timer.job)?.head();
    let mut run = Run::blank(timer.run_id(), timer.job, timer.trigger, timer.at, RunState::Skipped);
    run.close(&Outcome::unstarted(RunState::Skipped, Some(Reason::Unknown), now));
    Some(Run { job_name: job.name.to_owned(), job_revision: job.revision, key: Some(timer.key), parameters: timer.parameters, ..run })
}

async fn propose(inner: &EngineState, command: TimerCommand) -> anyhow::Result<()> {
    let applied = inner.proposer.propose(vec![Command::Timer(command)]).await?;
    anyhow::ensure!(applied.replies.first() != Some(&Reply::Refused), "the ledger takes no timers from the database");
    Ok(())
}
