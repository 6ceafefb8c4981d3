//! Pages of occurrences with a long history in SQLite.

use anyhow::Result;

use crate::server::{self, Server};
use crate::support::occurrences::{self, DAY_MS, JOBS};
use crate::support::{Effort, directory, now};

const SLOTS: u32 = 16;
/// Retention deletes nothing of this.
const SPAN_MS: i64 = 29 * DAY_MS;
/// One run in 40 fails. `?1` is their number, `?2` the first instant, `?3` the time span, `?4` the number of jobs. The ids are those of
/// `RunId::at`.
const RUNS: &str = "WITH RECURSIVE numbers (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers LIMIT ?1)
    INSERT INTO runs (id, job_id, job_name, job_revision, trigger, scheduled_at, attempt, state, worker_id, started_at, finished_at,
        exit_code, output_bytes, output_truncated, ledger, ledger_index)
    SELECT unhex(printf('%012x70008000%012x', at, n)), 1 + n % ?4, 'team/job number ' || (n % ?4), 1, 'schedule', at, 1,
        iif(n % 40 = 3, 'failed', 'succeeded'), 'worker-1', at + 2, at + 400, n % 40 = 3, 0, 0, 1, 1
    FROM (SELECT n, ?2 + (n - iif(2 * n < ?1, 0, n % ?4)) * ?3 / ?1 AS at FROM numbers)";

pub fn run(effort: Effort) -> Result<()> {
    let dir = directory()?;
    server::populate(dir.path(), occurrences::jobs())?;
    let database = rusqlite::Connection::open(server::database(dir.path()))?;
    database.execute_batch("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA cache_size = -200000")?;
    database.execute(RUNS, [occurrences::runs(effort), now().0 - SPAN_MS, SPAN_MS, JOBS])?;
    drop(database);

    let server = Server::start(dir.path(), SLOTS)?;
    server.create("extra")?;
    let client = ureq::agent();
    occurrences::compare(effort, "SQLite", |path| Ok(client.get(server.url(path)).call()?.body_mut().read_to_string()?))?;
    server.stop()
}
