//! Rows of runs as columns for `unnest`.

use std::borrow::Cow;

use uuid::Uuid;

use crate::RunRecord;
use crate::codec::{encode_figure, encode_flow, encode_parameters};
use crate::postgres::connection::statement::Value;
use crate::postgres::connection::text::escape;
use crate::postgres::days;
use chrono_flow_model::{Reason, Run};

/// A run in the form of the table.
pub(super) struct RunRow<'a> {
    pub day: i32,
    pub output_day: i32,
    pub ledger_index: i64,
    pub record: &'a RunRecord,
    pub run: &'a Run,
}

pub(super) fn fits(value: u64, what: &str) -> Result<i64, String> {
    i64::try_from(value).map_err(|_| format!("{what} {value} is too large for its column"))
}

impl<'a> RunRow<'a> {
    pub(super) fn of(record: &'a RunRecord) -> Result<RunRow<'a>, String> {
        let run = &record.run;
        fits(run.job_revision, "job_revision")?;
        fits(run.output_bytes, "output_bytes")?;
        fits(run.skipped_count.unwrap_or(0), "skipped_count")?;
        let day = days::of(run.scheduled_at).ok_or_else(|| format!("scheduled_at {} is outside of the calendar", run.scheduled_at.0))?;
        Ok(RunRow { day, output_day: days::of_output(run.id), ledger_index: fits(record.ledger_index, "ledger_index")?, record, run })
    }
}

/// `unnest` fills up a short array with NULL, and most columns have nothing else.
fn put<T>(column: &mut Vec<Option<T>>, place: usize, value: Option<T>) {
    if value.is_some() {
        column.resize_with(place, || None);
        column.push(value);
    }
}

fn shorten<T: PartialEq>(column: &mut Vec<T>) {
    if column.windows(2).all(|pair| pair[0] == pair[1]) {
        column.truncate(1);
    }
}

#[derive(Default)]
pub(super) struct Columns<'a> {
    day: Vec<i32>,
    id: Vec<Uuid>,
    output_day: Vec<i32>,
    job_id: Vec<i64>,
    job_name: Vec<Cow<'a, str>>,
    job_revision: Vec<i64>,
    trigger: Vec<&'static str>,
    retry_of: Vec<Option<Uuid>>,
    scheduled_at: Vec<i64>,
    attempt: Vec<i64>,
    state: Vec<&'static str>,
    reason: Vec<Option<&'static str>>,
    worker_id: Vec<Option<Cow<'a, str>>>,
    started_at: Vec<Option<i64>>,
    finished_at: Vec<Option<i64>>,
    exit_code: Vec<Option<i32>>,
    signal: Vec<Option<i32>>,
    error: Vec<Option<Cow<'a, str>>>,
    output_bytes: Vec<i64>,
    output_truncated: Vec<bool>,
    output_missing: Vec<Option<Cow<'a, str>>>,
    skipped_from: Vec<Option<i64>>,
    skipped_count: Vec<Option<i64>>,
    ledger_index: Vec<i64>,
    decided_at: Vec<Option<i64>>,
    staged_at: Vec<Option<i64>>,
    parameters: Vec<Option<String>>,
    cpu_ms: Vec<Option<i64>>,
    memory_peak_bytes: Vec<Option<i64>>,
    flow: Vec<Option<String>>,
    flow_id: Vec<Option<Uuid>>,
    part: Vec<Option<i64>>,
    moved_from: Vec<Option<i64>>,
    backfill_id: Vec<Option<Uuid>>,
    key: Vec<Option<Cow<'a, str>>>,
}

impl<'a> Columns<'a> {
    pub(super) fn of(rows: &[RunRow<'a>]) -> Columns<'a> {
        let mut columns = Columns::default();
        for row in rows {
            columns.push(row);
        }
        columns
    }

    /// Keeps only one value of the columns that usually have the same in all rows. Only `run_insert` can read the result.
    pub(super) fn shortened(mut self) -> Columns<'a> {
        [&mut self.day, &mut self.output_day].into_iter().for_each(shorten);
        [&mut self.job_revision, &mut self.attempt, &mut self.output_bytes, &mut self.ledger_index].into_iter().for_each(shorten);
        [&mut self.trigger, &mut self.state].into_iter().for_each(shorten);
        shorten(&mut self.output_truncated);
        self
    }

    /// `RunRow::of` has checked that the numbers fit.
    fn push(&mut self, row: &RunRow<'a>) {
        let (run, place) = (row.run, self.id.len());
        self.day.push(row.day);
        self.id.push(run.id.0);
        self.output_day.push(row.output_day);
        self.job_id.push(run.job_id.0);
        self.job_name.push(escape(&run.job_name));
        self.job_revision.push(run.job_revision as i64);
        self.trigger.push(run.trigger.name());
        put(&mut self.retry_of, place, run.retry_of.map(|id| id.0));
        self.scheduled_at.push(run.scheduled_at.0);
        self.attempt.push(i64::from(run.attempt));
        self.state.push(run.state.name());
        put(&mut self.reason, place, run.reason.map(Reason::name));
        put(&mut self.worker_id, place, run.worker_id.as_ref().map(|id| escape(&id.0)));
        put(&mut self.started_at, place, run.started_at.map(|at| at.0));
        put(&mut self.finished_at, place, run.finished_at.map(|at| at.0));
        put(&mut self.exit_code, place, run.exit_code);
        put(&mut self.signal, place, run.signal);
        put(&mut self.error, place, run.error.as_deref().map(escape));
        self.output_bytes.push(run.output_bytes as i64);
        self.output_truncated.push(run.output_truncated);
        put(&mut self.output_missing, place, run.output_missing.as_deref().map(escape));
        put(&mut self.skipped_from, place, run.skipped_from.map(|at| at.0));
        put(&mut self.skipped_count, place, run.skipped_count.map(|count| count as i64));
        self.ledger_index.push(row.ledger_index);
        put(&mut self.decided_at, place, run.decided_at.map(|at| at.0));
        put(&mut self.staged_at, place, run.staged_at.map(|at| at.0));
        put(&mut self.parameters, place, encode_parameters(run));
        put(&mut self.cpu_ms, place, encode_figure(run.cpu_ms));
        put(&mut self.memory_peak_bytes, place, encode_figure(run.memory_peak_bytes));
        put(&mut self.flow, place, run.flow.as_deref().map(encode_flow));
        put(&mut self.flow_id, place, run.flow.as_ref().map(|flow| flow.id.0));
        put(&mut self.part, place, run.flow.as_ref().and_then(|flow| flow.part).map(i64::from));
        put(&mut self.moved_from, place, run.moved_from.map(|at| at.0));
        put(&mut self.backfill_id, place, run.backfill_id.map(|id| id.0));
        put(&mut self.key, place, run.key.as_deref().map(escape));
    }

    pub(super) fn values<'v>(&'v self, ledger: &'v i64) -> [&'v (dyn Value + Sync); 36] {
        [
            &self.day,
            &self.id,
            &self.output_day,
            &self.job_id,
            &self.job_name,
            &self.job_revision,
            &self.trigger,
            &self.retry_of,
            &self.scheduled_at,
            &self.attempt,
            &self.state,
            &self.reason,
            &self.worker_id,
            &self.started_at,
            &self.finished_at,
            &self.exit_code,
            &self.signal,
            &self.error,
            &self.output_bytes,
            &self.output_truncated,
            &self.output_missing,
            &self.skipped_from,
            &self.skipped_count,
            &self.ledger_index,
            &self.decided_at,
            &self.staged_at,
            &self.parameters,
            &self.cpu_ms,
            &self.memory_peak_bytes,
            ledger,
            &self.flow,
            &self.flow_id,
            &self.part,
            &self.moved_from,
            &self.backfill_id,
            &self.key,
        ]
    }
}
