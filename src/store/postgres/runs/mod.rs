//! The SQL of runs: writes batches in one transaction, and reads lists from indexes. `columns` is the form of a batch, and
//! `last` combines lookups.

mod columns;
pub(super) mod last;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use foldhash::HashSet;
use tokio_postgres::{Client, Row};
use uuid::Uuid;

use crate::aside::Aside;
use crate::codec::encode_page;
use crate::counts::{Counts, Replaced};
use crate::position::signed;
use crate::reader::{FLOW_RUNS_MAX, final_states};
use crate::run_columns::{RunColumns, of_runs};
use crate::{OutputRecord, RecordBatch, Recorded, RunCursor, RunFilter, Step};
use chrono_flow_model::limits::TIMERS_AT_TIME_MAX;
use chrono_flow_model::{JobId, Run, RunId, RunState, Trigger, UnixMs};

use super::claim::Lane;
use super::connection::connect::Session;
use super::connection::error::{Fault, Outcome};
use super::connection::statement::{Values, execute, query};
use super::connection::text::unescape;
use super::counts;
use super::days::{self, Table, UNDATED};
use super::output::{self, Page};
use super::sift::{Sifted, set_aside, sift, undo_if_refused};
use super::sql::sql;

use columns::{Columns, RunRow, fits};

/// How often to retry a batch because the partition of a day was missing or dropped.
const DAYS_TRIES_MAX: u32 = 4;
/// Many flows are read by up to this many statements, each for at least this many.
const FLOW_READS_MAX: usize = 8;
const FLOWS_AT_ONCE_MIN: usize = 5;

/// A batch in the form of the tables: each row once, in a fixed order, which prevents deadlocks between two writers.
#[derive(Default)]
struct Work<'a> {
    runs: Vec<RunRow<'a>>,
    pages: Vec<Page>,
    aside: Vec<Aside>,
}

impl<'a> Work<'a> {
    fn of(batch: &'a RecordBatch) -> Work<'a> {
        let mut work = Work::default();
        for record in &batch.runs {
            match RunRow::of(record) {
                Ok(row) => work.runs.push(row),
                Err(error) => work.aside.push(Aside::of_run(&record.run, error)),
            }
        }
        // Of several rows for one run, the one with the highest index counts. If the indexes are equal, the first one (PROTOCOL F1).
        work.runs.sort_by_key(|row| (row.day, row.run.id, std::cmp::Reverse(row.ledger_index)));
        work.runs.dedup_by_key(|row| (row.day, row.run.id));
        for record in &batch.output {
            match page_of(record) {
                Ok(page) => work.pages.push(page),
                Err(error) => work.aside.push(Aside::of_output(record.run, record.offset, error)),
            }
        }
        // If a page occurs several times, the last one counts.
        work.pages.reverse();
        work.pages.sort_by_key(|page| (page.day, page.run, page.offset));
        work.pages.dedup_by_key(|page| (page.day, page.run, page.offset));
        work
    }

    /// Moves the runs of backfills and their output to their partitions. A correction or a page may come without naming its backfill.
    async fn place_backfills(&mut self, client: &Client, batch: &RecordBatch) -> Outcome<()> {
        let runs = || batch.runs.iter().map(|record| &record.run);
        let is_clear = |run: &&Run| {
            run.backfill_id.is_some() || run.key.is_some() || matches!(run.trigger, Trigger::Schedule | Trigger::CatchUp | Trigger::Manual)
        };
        let mut unclear: HashSet<RunId> = runs().filter(|run| !is_clear(run)).map(|run| run.id).collect();
        unclear.extend(self.pages.iter().map(|page| page.run));
        for run in runs().filter(is_clear) {
            unclear.remove(&run.id);
        }
        let mut found = days::of_backfills(client, unclear.into_iter().map(|id| id.0).collect()).await?;
        found.extend(runs().filter(|run| run.backfill_id.is_some()).map(|run| run.id));
        self.runs.iter_mut().filter(|row| found.contains(&row.run.id)).for_each(|row| (row.day, row.output_day) = (UNDATED, UNDATED));
        self.pages.iter_mut().filter(|page| found.contains(&page.run)).for_each(|page| page.day = UNDATED);
        Ok(())
    }

    fn run_days(&self) -> Vec<i32> {
        self.runs.iter().map(|row| row.day).collect::<BTreeSet<i32>>().into_iter().collect()
    }

    fn output_days(&self) -> Vec<i32> {
        self.pages.iter().map(|page| page.day).collect::<BTreeSet<i32>>().into_iter().filter(|day| *day != UNDATED).collect()
    }
}

fn page_of(record: &OutputRecord) -> Result<Page, String> {
    let offset = fits(record.offset, "offset")?;
    Ok(Page { day: days::of_output(record.run), run: record.run, offset, parts: encode_page(record)? })
}

pub(super) async fn record(session: &mut Session, step: Step, batch: &RecordBatch) -> Outcome<Recorded> {
    for _ in 0..DAYS_TRIES_MAX {
        let mut work = Work::of(batch);
        match attempt(session, step, batch, &mut work).await {
            Err(Fault::NoPartition) => {
                Table::Runs.create(session, &work.run_days()).await?;
                Table::Output.create(session, &work.output_days()).await?;
            }
            done => return done,
        }
    }
    Err(Fault::NoPartition)
}

async fn attempt(session: &mut Session, step: Step, batch: &RecordBatch, work: &mut Work<'_>) -> Outcome<Recorded> {
    let lost_after = Lane::Runs.step(session, step).await?.lost_after(step)?;
    work.place_backfills(session, batch).await?;
    let (ledger, run_days, output_days) = (signed(step.ledger)?, work.run_days(), work.output_days());
    let (of_runs, of_output) = (Table::Runs.lock(session, &run_days), Table::Output.lock(session, &output_days));
    let (has_runs, has_output, columns) = futures::join!(of_runs, of_output, meanwhile(|| Columns::of(&work.runs).shortened()));
    has_runs.and(has_output)?;
    // Nearly always, all rows are new and valid.
    // COPY would be faster, but PgBouncer loses a connection if it fails, and row-level security forbids it.
    let values = columns.values(&ledger);
    let insert = undo_if_refused(session, execute(session, sql!("run_insert"), &values));
    let (inserted, as_new) = futures::join!(insert, meanwhile(|| count(work.runs.iter().map(|row| (row, None)))));
    let ((added, counted), refused) = match inserted {
        Ok(_) => (as_new, Vec::new()),
        Err(Fault::Row(_)) => {
            let Sifted { written, aside } = sift(session, &work.runs, |runs| write_runs(session, ledger, runs)).await?;
            (count(written.into_iter().flatten()), aside)
        }
        Err(other) => return Err(other),
    };
    let pages = sift(session, &work.pages, |pages| output::write(session, pages)).await?;
    counts::add(session, &counted, &added).await?;
    if !batch.last_successes.is_empty() {
        let (jobs, due): (Vec<i64>, Vec<i64>) = batch.last_successes.iter().map(|(job, due)| (job.0, due.0)).unzip();
        execute(session, sql!("last_successes_put"), &[&jobs, &due, &ledger, &signed(step.to)?]).await?;
    }
    let mut aside = std::mem::take(&mut work.aside);
    aside.extend(refused.into_iter().map(|(row, error)| Aside::of_run(row.run, error)));
    aside.extend(pages.aside.into_iter().map(|(page, error)| Aside::of_output(page.run, page.offset, error)));
    for row in &aside {
        set_aside(session, row).await?;
    }
    if lost_after.is_some() {
        Lane::Runs.move_on(session, step.to).await?;
    }
    session.commit().await?;
    Ok(Recorded { aside: aside.into_iter().map(Aside::report).collect(), lost_after })
}

/// Calculates while the server works: it lets the connection send the statements that come before it in a `join!`.
async fn meanwhile<T>(calculate: impl FnOnce() -> T) -> T {
    tokio::task::yield_now().await;
    calculate()
}

/// Returns the number of new rows by day, and the changes of the counts. Each row comes with the one that it has replaced.
fn count<'r>(written: impl Iterator<Item = (&'r RunRow<'r>, Option<Replaced>)>) -> (BTreeMap<i32, i64>, Counts) {
    let (mut added, mut counted): (BTreeMap<i32, i64>, Counts) = Default::default();
    for (row, before) in written {
        if before.is_none() {
            *added.entry(row.day).or_default() += 1;
        }
        counted.add(row.record, before.as_ref());
    }
    (added, counted)
}

/// Writes rows with different ids. Returns the written ones, with the previous state of each row.
async fn write_runs<'r, 'a>(client: &Client, ledger: i64, rows: &'r [RunRow<'a>]) -> Outcome<Vec<(&'r RunRow<'a>, Option<Replaced>)>> {
    let columns = Columns::of(rows);
    let by_id: HashMap<Uuid, &RunRow<'a>> = rows.iter().map(|row| (row.run.id.0, row)).collect();
    let mut written = Vec::with_capacity(rows.len());
    let insert_new = concat!(sql!("run_insert"), "ON CONFLICT (id, day) DO NOTHING RETURNING id");
    for row in query(client, insert_new, &columns.values(&ledger)).await? {
        written.extend(by_id.get(&row.try_get::<_, Uuid>(0)?).map(|row| (*row, None)));
    }
    if written.len() < rows.len() {
        for row in query(client, sql!("run_update"), &columns.values(&ledger)).await? {
            let (flow, is_backfill) = (row.try_get(2)?, row.try_get(3)?);
            let before = RunState::from_name(row.try_get(1)?).map(|state| Replaced::new(state, flow, is_backfill));
            written.extend(by_id.get(&row.try_get::<_, Uuid>(0)?).map(|row| (*row, before)));
        }
    }
    Ok(written)
}

/// Searches the day in the id first, and then all others.
pub(super) async fn run(session: &Session, id: RunId) -> Outcome<Option<Run>> {
    let day = days::of_output(id);
    if day != UNDATED {
        let rows = session.alone(of_runs!(sql!("run_by_id_and_day")), &[&id.0, &day]).await?;
        if let Some(row) = rows.first() {
            return read(row).map(Some);
        }
    }
    session.alone(of_runs!(sql!("run_by_id")), &[&id.0]).await?.first().map(read).transpose()
}

pub(super) async fn of_flow(session: &Session, flow: RunId, due: UnixMs, step: Option<JobId>) -> Outcome<Vec<Run>> {
    let (text, value) =
        step.map_or((of_runs!(sql!("run_list_of_flow")), FLOW_RUNS_MAX.into()), |job| (of_runs!(sql!("run_list_of_step")), job.0));
    session.alone(text, &[&flow.0, &value, &days::bound(due)]).await?.iter().map(read).collect()
}

pub(super) async fn at_times(session: &Session, times: &[(JobId, UnixMs)], known: &[RunId]) -> Outcome<Vec<Run>> {
    let (jobs, due): (Vec<i64>, Vec<i64>) = times.iter().map(|(job, due)| (job.0, due.0)).unzip();
    let days = Vec::from_iter(times.iter().map(|(_, due)| days::bound(*due)));
    let known = Vec::from_iter(known.iter().map(|run| run.0));
    let values: Values<'_> = &[&jobs, &due, &days, &partitions(&days), &final_states(), &known, &(TIMERS_AT_TIME_MAX as i64)];
    session.alone(of_runs!(sql!("run_list_at_times")), values).await?.iter().map(read).collect()
}

pub(super) async fn steps_of_flows(session: &Session, flows: &[RunId]) -> Outcome<Vec<Run>> {
    // The server plans and reads the next flows while the rows of the previous ones are decoded here.
    let reads =
        Vec::from_iter(flows.chunks(flows.len().div_ceil(FLOW_READS_MAX).max(FLOWS_AT_ONCE_MIN)).map(|some| steps_of(session, some)));
    Ok(session.together(futures::future::try_join_all(reads)).await?.into_iter().flatten().collect())
}

async fn steps_of(client: &Client, flows: &[RunId]) -> Outcome<Vec<Run>> {
    let (ids, days): (Vec<Uuid>, Vec<i32>) = flows.iter().map(|flow| (flow.0, days::bound(flow.instant()))).unzip();
    query(client, of_runs!(sql!("run_list_of_flows")), &[&ids, &days, &partitions(&days)]).await?.iter().map(read).collect()
}

/// The partitions that can have runs for these days, each once.
pub(super) fn partitions(days: &[i32]) -> Vec<i32> {
    Vec::from_iter(BTreeSet::from_iter(days.iter().copied().chain([UNDATED])))
}

pub(super) async fn list(session: &Session, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Outcome<Vec<Run>> {
    let states = filter.state_names();
    let top = RunCursor::top(filter.until, after);
    let (at, attempt, id) = (top.scheduled_at.0, i64::from(top.attempt), top.id.0);
    let since = filter.since.unwrap_or(UnixMs(i64::MIN));
    let mut runs = Vec::new();
    let (spans, has_undated) = days::spans(session, days::bound(top.scheduled_at), days::bound(since)).await?;
    for (newest, oldest) in spans.into_iter().chain(has_undated.then_some((UNDATED, UNDATED))) {
        // Runs of backfills can be anywhere in the list.
        let room = i64::from(limit) - if newest == UNDATED { 0 } else { runs.len() as i64 };
        if room == 0 {
            continue;
        }
        // A run that is older than all of a full page can't get into it.
        let since = runs.last().filter(|_| runs.len() == limit as usize).map_or(since, |last: &Run| last.scheduled_at);
        let rows = match filter.job {
            Some(job) => {
                let values: Values<'_> = &[&states, &at, &id, &since.0, &room, &newest, &oldest, &attempt, &job.0];
                session.alone(of_runs!(sql!("run_list_of_job")), values).await?
            }
            None => session.alone(of_runs!(sql!("run_list")), &[&states, &at, &id, &since.0, &room, &newest, &oldest, &attempt]).await?,
        };
        for row in &rows {
            runs.push(read(row)?);
        }
    }
    runs.sort_by_key(|run| std::cmp::Reverse(RunCursor::of(run)));
    runs.truncate(limit as usize);
    Ok(runs)
}

/// The names of the states, each once.
fn names(states: &[RunState]) -> Vec<&'static str> {
    RunState::ALL.iter().filter(|state| states.contains(state)).map(|state| state.name()).collect()
}

pub(super) async fn last_of_each(session: &Session, jobs: &[JobId], until: UnixMs) -> Outcome<Vec<Run>> {
    let mut jobs: BTreeSet<i64> = jobs.iter().map(|job| job.0).collect();
    let launched = names(&RunState::launched());
    let mut last = Vec::new();
    let (spans, has_undated) = days::spans(session, days::bound(until), i32::MIN).await?;
    // The runs that retention has spared are older than all dated ones.
    for (newest, oldest) in spans.into_iter().chain(has_undated.then_some((UNDATED, UNDATED))) {
        if jobs.is_empty() {
            break;
        }
        let wanted: Vec<i64> = jobs.iter().copied().collect();
        for row in &session.alone(of_runs!(sql!("run_last_of_each")), &[&wanted, &launched, &newest, &oldest, &until.0]).await? {
            let run = read(row)?;
            jobs.remove(&run.job_id.0);
            last.push(run);
        }
    }
    Ok(last)
}

pub(super) async fn last_times(session: &Session, jobs: &[JobId], until: UnixMs, count: u32) -> Outcome<Vec<(JobId, UnixMs)>> {
    let jobs = Vec::from_iter(jobs.iter().map(|job| job.0));
    let rows = session.alone(sql!("run_times_of_each"), &[&jobs, &final_states(), &until.0, &i64::from(count)]).await?;
    rows.iter().map(|row| Ok((JobId(row.try_get(0)?), UnixMs(row.try_get(1)?)))).collect()
}

/// Reads a row that begins with `@run_columns`.
pub(super) fn read(row: &Row) -> Outcome<Run> {
    Ok(RunColumns::of_postgres(row)?.into_run(Ok, unescape)?)
}
