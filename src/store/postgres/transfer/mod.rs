//! Reads all rows for a backup, and writes them into an empty database. Each is one transaction on a connection of its own.
//!
//! `cell` converts the values.

mod cell;

use std::collections::BTreeSet;
use std::pin::pin;

use async_trait::async_trait;
use futures::TryStreamExt;
use tokio_postgres::Client;
use tokio_postgres::binary_copy::BinaryCopyInWriter;
use tokio_postgres::types::Type;
use uuid::Uuid;

use crate::transfer::{Batch, Cell, Dump, Load, META, OUTPUT, RUNS, SqlCell, TABLES, Table};
use crate::{Result, StoreError};
use chrono_flow_model::{RunId, UnixMs};

use super::connection::config::PostgresConfig;
use super::connection::connect::{BEGIN, Connection};
use super::connection::error::{Fault, Outcome};
use super::connection::hosts::Connector;
use super::connection::statement::one;
use super::sql::sql;
use super::{days, rights, schema};

/// A transfer takes as long as it needs. If its process hangs, the transaction still ends.
const PATIENT: &str = "SET LOCAL statement_timeout = 0; SET LOCAL idle_in_transaction_session_timeout = '5min'";
/// The lock comes before the snapshot, so that retention drops no day that the snapshot has.
const SNAPSHOT: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL lock_timeout = '1min';
    LOCK TABLE runs, run_output IN ACCESS SHARE MODE";

pub(super) async fn dump(connector: &Connector, mut dump: Dump) -> Outcome<()> {
    // A backup that is given up must not go on reading a table.
    let (client, _closes) = connector.open().await?.closing_at_once();
    client.batch_execute(&format!("{SNAPSHOT}; {PATIENT}")).await?;
    for table in dump.tables() {
        let select = if *table == META { sql!("meta_dump").to_owned() } else { table.select() };
        let mut rows = pin!(client.query_typed_raw(&select, Vec::<(i64, Type)>::new()).await?);
        while let Some(row) = rows.try_next().await? {
            let cells = (0..row.len()).map(|at| Ok(row.try_get::<_, SqlCell>(at)?.0)).collect::<Outcome<_>>()?;
            dump.add(table, cells).await?;
        }
        dump.flush(table).await?;
    }
    Ok(client.batch_execute("COMMIT").await?)
}

pub struct PostgresLoad {
    client: Connection,
    /// The partitions so far.
    days: BTreeSet<(&'static str, i32)>,
}

impl PostgresLoad {
    /// Refuses a database with data. Changes nothing, so it must come before `begin`, which updates the schema. Returns the location.
    pub async fn check(settings: &PostgresConfig) -> Result<String> {
        let connector = Connector::new(settings)?;
        require_empty(&*connector.open().await?, connector.place()).await?;
        Ok(connector.place().to_owned())
    }

    pub async fn begin(settings: &PostgresConfig) -> Result<PostgresLoad> {
        let connector = Connector::new(settings)?;
        let begin = async {
            schema::prepare(&connector).await?;
            let client = connector.open().await?;
            // Controllers and other restores write `meta` first, so they can't begin meanwhile.
            client.batch_execute(&format!("{BEGIN}; {PATIENT}; LOCK TABLE meta IN EXCLUSIVE MODE")).await?;
            require_empty(&client, connector.place()).await?;
            Ok(PostgresLoad { client, days: BTreeSet::new() })
        };
        match begin.await {
            Ok(load) => Ok(load),
            Err(fault) => Err(rights::explain(&connector, fault).await),
        }
    }

    async fn write(&mut self, Batch { table, mut rows }: Batch) -> Outcome<()> {
        if table.is_single() {
            let put = if *table == META { sql!("meta_load").to_owned() } else { table.put() };
            for row in rows {
                self.client.execute_raw(&put, row.into_iter().map(SqlCell)).await?;
            }
            return Ok(());
        }
        let (name, columns) = (table.name, table.listed() + self.add_days(table, &mut rows).await?);
        let described = self.client.prepare(&format!("SELECT {columns} FROM {name}")).await?;
        let types: Vec<Type> = described.columns().iter().map(|column| column.type_().clone()).collect();
        let sink = self.client.copy_in(&format!("COPY {name} ({columns}) FROM STDIN (FORMAT binary)")).await?;
        let mut writer = pin!(BinaryCopyInWriter::new(sink, &types));
        for row in rows {
            writer.as_mut().write_raw(row.into_iter().map(SqlCell)).await?;
        }
        Ok(writer.finish().await.map(drop)?)
    }

    /// Adds their days to rows of the history, and creates the partitions. Returns the added columns.
    async fn add_days(&mut self, table: &'static Table, rows: &mut [Vec<Cell>]) -> Outcome<&'static str> {
        let (parted, id, due, columns) = match *table {
            RUNS => (days::Table::Runs, RUNS.at("id"), Some(RUNS.at("scheduled_at")), ", output_day, day"),
            OUTPUT => (days::Table::Output, OUTPUT.at("run_id"), None, ", day"),
            _ => return Ok(""),
        };
        // The runs come before their output.
        let of_pages = rows.iter().filter(|_| due.is_none()).flat_map(|row| Uuid::from_slice(row[id].bytes())).collect();
        let (of_backfills, backfill) = (days::of_backfills(&self.client, of_pages).await?, RUNS.at("backfill_id"));
        for row in rows {
            let run = RunId(Uuid::from_slice(row[id].bytes()).map_err(|error| Fault::Row(format!("the id of a run: {error}")))?);
            let is_backfill = of_backfills.contains(&run) || due.is_some() && row[backfill] != Cell::Null;
            let mut day = if is_backfill { days::UNDATED } else { days::of_output(run) };
            if let Some(due) = due {
                row.push(Cell::Integer(day.into()));
                let of_run = if is_backfill { Some(day) } else { row[due].integer().map(UnixMs).and_then(days::of) };
                day = of_run.ok_or_else(|| Fault::Row(format!("the time of run {run} is outside of the calendar")))?;
            }
            row.push(Cell::Integer(day.into()));
            if self.days.insert((table.name, day)) {
                parted.create_in(&self.client, &[day]).await?;
            }
        }
        Ok(columns)
    }
}

#[async_trait]
impl Load for PostgresLoad {
    async fn add(&mut self, batch: Batch) -> Result<()> {
        Ok(self.write(batch).await?)
    }

    async fn commit(self: Box<Self>) -> Result<()> {
        // Without statistics, the first lists would read whole tables.
        let names: Vec<&str> = TABLES.iter().map(|table| table.name).collect();
        self.client.batch_execute(&format!("{}; ANALYZE {}", sql!("days_count"), names.join(", "))).await.map_err(Fault::from)?;
        Ok(self.client.batch_execute("COMMIT").await.map_err(Fault::from)?)
    }
}

/// Works with the schema of any version, and without one.
async fn require_empty(client: &Client, place: &str) -> Outcome<()> {
    for table in TABLES.iter().filter(|table| **table == META || !table.is_single()) {
        let name = table.name;
        let (condition, finding) = match *table {
            META => ("to_jsonb(meta) ->> 'cluster_id' IS NOT NULL", "it belongs to a cluster".to_owned()),
            _ => ("true", format!("its table `{name}` has rows")),
        };
        let exists: bool = one(client, "SELECT to_regclass($1) IS NOT NULL", &[&name]).await?.try_get(0)?;
        if exists && one(client, &format!("SELECT EXISTS (SELECT FROM {name} WHERE {condition})"), &[]).await?.try_get(0)? {
            let advice = "A restore never overwrites data. Create a new database, and start its controllers after the restore";
            return Err(StoreError::Refused(format!("the database {place} is not empty: {finding}. {advice}")).into());
        }
    }
    Ok(())
}
