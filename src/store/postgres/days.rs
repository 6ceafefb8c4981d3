//! Partitions of the history: `runs` and `run_output` have one for each day. It is created with the first row of the day, and later dropped
//! as a whole.
//!
//! A table lists the existing days. A writer first locks the rows of its days there. To drop a day, its row is deleted first. So a day
//! can't disappear during a write. An advisory lock ensures that only one partition is created or dropped at a time.
//!
//! To drop a partition, PostgreSQL locks the whole table, and everybody queues behind that lock. So a day stays while a long reader such as
//! pg_dump is at work.
//!
//! A backfill can span thousands of days, and its runs are as old as their ends. So they and their output are in the day `UNDATED`, which
//! is never dropped. The runs that retention spares move there too. The first such run creates that partition of `runs`.

use std::collections::HashSet;
use std::time::Duration;

use jiff::SignedDuration;
use jiff::civil::Date;
use tokio::time::sleep;
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;
use uuid::Uuid;

use crate::StoreError;
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{RunId, UnixMs};

use super::connection::connect::Session;
use super::connection::error::{Fault, Outcome};
use super::connection::statement::{Values, execute, query};
use super::sql::sql;

/// The day for runs of backfills and their output, and for output if the run's id contains no time. Queries have it as a number.
pub(super) const UNDATED: i32 = i32::MIN;
/// The advisory lock for creating and dropping partitions: "CrFl" and 2.
const PARTITIONS_LOCK: i64 = 0x4372_466C_0000_0002;
/// How many days a list reads first.
const SPAN_DAYS_MIN: usize = 3;
/// How often, and at which interval, the readers of a table are listed before one of them counts as long.
const READERS_LOOKS_MAX: u32 = 10;
const READERS_LOOK_MS: u64 = 100;
/// How long the lock for a drop may hold up others, if a long transaction begins just before it.
const DROP_WAIT_MS_MAX: u64 = 2_000;
const EPOCH: Date = Date::constant(1970, 1, 1);

/// Days since 1970. None for an instant outside the calendar.
pub(super) fn of(instant: UnixMs) -> Option<i32> {
    let day = i32::try_from(instant.0.div_euclid(DAY_MS)).ok()?;
    date(day).map(|_| day)
}

/// Like `of`, for bounds: uses the nearest day if the instant is outside the calendar.
pub(super) fn bound(instant: UnixMs) -> i32 {
    instant.0.div_euclid(DAY_MS).clamp(i64::from(i32::MIN), i64::from(i32::MAX)) as i32
}

/// The day of a run's output, from the time in its id (version 7).
pub(super) fn of_output(run: RunId) -> i32 {
    if run.0.get_version_num() != 7 {
        return UNDATED;
    }
    let ms = (run.0.as_u128() >> 80) as i64; // The upper 48 bits.
    of(UnixMs(ms)).unwrap_or(UNDATED)
}

/// Whether the whole day is before the instant.
pub(super) fn is_past(day: i32, instant: UnixMs) -> bool {
    end(day) <= instant.0
}

/// The first instant after the day.
pub(super) fn end(day: i32) -> i64 {
    if day == UNDATED { i64::MAX } else { (i64::from(day) + 1) * DAY_MS }
}

/// Those of these runs that are stored as runs of backfills.
pub(super) async fn of_backfills(client: &Client, runs: Vec<Uuid>) -> Outcome<HashSet<RunId>> {
    if runs.is_empty() {
        return Ok(HashSet::new());
    }
    query(client, sql!("run_ids_of_backfills"), &[&runs]).await?.iter().map(|row| Ok(RunId(row.try_get(0)?))).collect()
}

/// The days with runs from `newest` back to `oldest`, in groups. The first groups are small, because most lists end there, and a query for
/// few partitions is planned quickly. Also returns whether `UNDATED` exists.
pub(super) async fn spans(session: &Session, newest: i32, oldest: i32) -> Outcome<(Vec<(i32, i32)>, bool)> {
    let rows = session.alone(sql!("days_between"), &[&newest, &oldest]).await?;
    let mut days: Vec<i32> = rows.iter().map(|row| Ok(row.try_get(0)?)).collect::<Outcome<_>>()?;
    let has_undated = days.pop_if(|day| *day == UNDATED).is_some();
    let (mut spans, mut rest, mut length) = (Vec::new(), &days[..], SPAN_DAYS_MIN);
    while !rest.is_empty() {
        let (span, behind) = rest.split_at(length.min(rest.len()));
        spans.push((span[0], span[span.len() - 1]));
        (rest, length) = (behind, length * 10);
    }
    Ok((spans, has_undated))
}

fn date(day: i32) -> Option<Date> {
    EPOCH.checked_add(SignedDuration::from_hours(i64::from(day) * 24)).ok()
}

/// One of the two tables with a partition for each day.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Table {
    Runs,
    Output,
}

impl Table {
    fn name(self) -> &'static str {
        match self {
            Table::Runs => "runs",
            Table::Output => "run_output",
        }
    }

    fn register(self) -> &'static str {
        match self {
            Table::Runs => "run_days",
            Table::Output => "output_days",
        }
    }

    /// The quoted name of a day's partition. It contains the date.
    fn partition(self, day: i32) -> Outcome<String> {
        if day == UNDATED {
            return Ok(format!("{}_undated", self.name()));
        }
        let date = date(day).ok_or_else(|| StoreError::Internal(format!("day {day} is outside of the calendar")))?;
        Ok(format!("\"{}_{}\"", self.name(), date.to_string().replace('-', "_")))
    }

    /// Protects these days (in ascending order) from being dropped.
    ///
    /// # Errors
    ///
    /// `NoPartition`: one of them does not exist.
    pub(super) async fn lock(self, client: &Client, days: &[i32]) -> Outcome<()> {
        let days: Vec<i32> = days.iter().copied().filter(|day| self == Table::Runs || *day != UNDATED).collect();
        if days.is_empty() {
            return Ok(());
        }
        let text = if self == Table::Runs { sql!("days_lock_runs") } else { sql!("days_lock_output") };
        let found = query(client, text, &[&days]).await?.len();
        if found == days.len() { Ok(()) } else { Err(Fault::NoPartition) }
    }

    /// Creates the missing partitions for these days.
    pub(super) async fn create(self, session: &mut Session, days: &[i32]) -> Outcome<()> {
        session.begin().await?;
        self.create_in(session, days).await?;
        session.commit().await
    }

    /// Like `create`, in a transaction of the caller.
    pub(super) async fn create_in(self, client: &tokio_postgres::Client, days: &[i32]) -> Outcome<()> {
        execute(client, "SELECT pg_advisory_xact_lock($1)", &[&PARTITIONS_LOCK]).await?;
        let (table, register) = (self.name(), self.register());
        for day in days.iter().copied().filter(|day| self == Table::Runs || *day != UNDATED) {
            let columns = if self == Table::Runs { "(day, runs) VALUES ($1, 0)" } else { "(day) VALUES ($1)" };
            let is_new = execute(client, &format!("INSERT INTO {register} {columns} ON CONFLICT DO NOTHING"), &[&day]).await? == 1;
            if is_new {
                // Creates the table first and attaches it then, so that readers and writers of other days can continue.
                let partition = self.partition(day)?;
                let end = i64::from(day) + 1;
                let make = format!(
                    "CREATE TABLE {partition} (LIKE {table} INCLUDING ALL);
                     ALTER TABLE {table} ATTACH PARTITION {partition} FOR VALUES FROM ({day}) TO ({end})"
                );
                client.batch_execute(&make).await?;
                if day == UNDATED {
                    client.batch_execute("CREATE INDEX ON runs_undated ((coalesce(finished_at, scheduled_at)))").await?;
                }
                log::info!("history: created partition {partition}");
            }
        }
        Ok(())
    }

    /// Drops a day. `before` runs first in the same transaction. Returns the number of its runs: 0 for output, or if the day did not
    /// exist. None if the table is in use, so the day stays for now.
    pub(super) async fn drop_day(self, session: &mut Session, day: i32, before: &[(&str, Values<'_>)]) -> Outcome<Option<i64>> {
        let partition = self.partition(day)?;
        if let Some(process) = self.long_reader(session, &partition).await? {
            log::info!(
                "history: partition {partition} is dropped later, because process {process} of PostgreSQL is reading, as for a backup"
            );
            return Ok(None);
        }
        session.begin().await?;
        execute(session, "SELECT pg_advisory_xact_lock($1)", &[&PARTITIONS_LOCK]).await?;
        let rows = if self == Table::Runs { "runs" } else { "0::bigint" };
        let taken = query(session, &format!("DELETE FROM {} WHERE day = $1 RETURNING {rows}", self.register()), &[&day]).await?;
        let Some(row) = taken.first() else { return session.commit().await.map(|()| Some(0)) };
        let rows: i64 = row.try_get(0)?;
        for (text, values) in before {
            execute(session, text, values).await?;
        }
        match session.batch_execute(&format!("SET LOCAL lock_timeout = {DROP_WAIT_MS_MAX}; DROP TABLE {partition}")).await {
            Err(error) if error.code() == Some(&SqlState::LOCK_NOT_AVAILABLE) => {
                log::info!("history: partition {partition} is dropped later, because another transaction has locked its table");
                return session.roll_back().await.map(|()| None);
            }
            dropped => dropped?,
        }
        session.commit().await?;
        log::info!("history: dropped partition {partition}");
        Ok(Some(rows))
    }

    /// Waits for the transactions that are reading the table, without taking a lock. Returns the process of one that does not end soon.
    async fn long_reader(self, session: &Session, partition: &str) -> Outcome<Option<i32>> {
        let look = || async {
            let rows = session.alone(sql!("days_readers"), &[&self.name(), &partition]).await?;
            rows.iter().map(|row| Ok((row.try_get(0)?, row.try_get(1)?))).collect::<Outcome<Vec<(String, i32)>>>()
        };
        let mut readers = look().await?;
        for _ in 0..READERS_LOOKS_MAX {
            if readers.is_empty() {
                break;
            }
            sleep(Duration::from_millis(READERS_LOOK_MS)).await;
            let still = look().await?;
            readers.retain(|reader| still.contains(reader));
        }
        Ok(readers.first().map(|(_, process)| *process))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_instant_belongs_to_its_day_in_utc() {
        for (ms, day) in [(0, 0), (-1, -1), (DAY_MS - 1, 0), (DAY_MS, 1), (-DAY_MS, -1)] {
            assert_eq!(of(UnixMs(ms)), Some(day), "{ms}");
        }
        assert_eq!(of(UnixMs(i64::MAX)), None);
        assert_eq!(Table::Runs.partition(20_717).unwrap(), "\"runs_2026_09_21\"");
        assert!(is_past(0, UnixMs(DAY_MS)) && !is_past(0, UnixMs(DAY_MS - 1)));
    }

    #[test]
    fn the_partition_of_output_follows_from_the_run_id() {
        assert_eq!(of_output(RunId::at(UnixMs(DAY_MS * 7 + 5), u128::MAX)), 7);
        assert_eq!(of_output(RunId(Uuid::new_v5(&Uuid::nil(), b"key"))), UNDATED);
        assert_eq!(of_output(RunId::at(UnixMs(i64::MAX), 0)), UNDATED, "the year 10889");
    }
}
