//! PostgreSQL: a server for one section, and the bench's own queries.

use anyhow::Result;
use chrono_flow_model::UnixMs;
use tokio::runtime::Runtime;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, NoTls, Statement};

use crate::postgres::Postgres;
use crate::support::bare;
use crate::support::figures::{Cpu, children_of};

/// A server with default settings. So an acknowledged commit is on disk.
pub fn server() -> Postgres {
    Postgres::start_with(&["shared_buffers=128MB", "max_connections=100"])
}

/// The processor time of the server and all its processes, including ended ones, in milliseconds.
pub fn cpu_ms(server: &Postgres) -> Result<f64> {
    let text = std::fs::read_to_string(server.data().join("postmaster.pid"))?;
    let pid: u32 = text.lines().next().unwrap_or_default().parse()?;
    let server = Cpu::of(pid)?;
    let backends = children_of(pid)?.into_iter().filter_map(|pid| Cpu::of(pid).ok());
    Ok(server.own_ms + server.children_ms + backends.map(|cpu| cpu.own_ms).sum::<f64>())
}

pub struct Database {
    runtime: Runtime,
    client: Client,
}

impl Database {
    pub fn open(url: &str) -> Result<Database> {
        let runtime = bare::runtime()?;
        let (client, connection) = runtime.block_on(tokio_postgres::connect(url, NoTls))?;
        runtime.spawn(connection);
        Ok(Database { runtime, client })
    }

    /// For jobs whose names begin with `names`: the number of successful runs, and the first start.
    pub fn history(&self, names: &str) -> Result<(usize, Option<UnixMs>)> {
        let sql = "SELECT count(*), min(started_at) FROM runs WHERE state = 'succeeded' AND job_name LIKE $1 || ' %'";
        let row = self.runtime.block_on(self.client.query_one(sql, &[&names]))?;
        Ok((row.get::<_, i64>(0) as usize, row.get::<_, Option<i64>>(1).map(UnixMs)))
    }

    /// The number of runs in the history. Cheap enough to ask during a measurement.
    pub fn recorded(&self) -> Result<usize> {
        Ok(self.number("SELECT coalesce(sum(runs), 0)::bigint FROM run_days")? as usize)
    }

    pub fn number(&self, sql: &str) -> Result<i64> {
        Ok(self.runtime.block_on(self.client.query_typed(sql, &[]))?[0].get(0))
    }

    pub fn count(&self, table: &str) -> Result<i64> {
        self.number(&format!("SELECT count(*) FROM {table}"))
    }

    pub fn execute(&self, sql: &str, values: &[&(dyn ToSql + Sync)]) -> Result<u64> {
        Ok(self.runtime.block_on(self.client.execute(sql, values))?)
    }

    pub fn prepare(&self, sql: &str) -> Result<Statement> {
        Ok(self.runtime.block_on(self.client.prepare(sql))?)
    }

    pub fn execute_prepared(&self, statement: &Statement, values: &[&(dyn ToSql + Sync)]) -> Result<u64> {
        Ok(self.runtime.block_on(self.client.execute(statement, values))?)
    }
}
