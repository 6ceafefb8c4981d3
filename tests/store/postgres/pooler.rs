//! Tests with PgBouncer between program and server, in transaction mode: each transaction may use another connection, and others use the
//! same ones.

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use chrono_flow_model::{JobId, Run, RunState};
use chrono_flow_store::postgres::{PostgresConfig, PostgresStore};
use chrono_flow_store::{HistoryReader, HistoryWriter, Retention};
use tempfile::TempDir;

use crate::port::reserve_port;
use crate::postgres_server::{PASSWORD, Postgres, USER, as_unprivileged};
use crate::suite::{LEDGER, NOON, all_jobs, change, job, record, run, spec};

/// Fewer connections to the server than to the pooler.
const SERVER_CONNECTIONS: usize = 3;
const START_S_MAX: u64 = 20;
const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

/// A server behind a pooler. Dropping it stops both.
struct Pooled {
    url: String,
    server: Postgres,
    pooler: Child,
    _folder: TempDir,
}

impl Drop for Pooled {
    fn drop(&mut self) {
        self.pooler.kill().ok();
        self.pooler.wait().ok();
    }
}

/// The path of PgBouncer.
fn program() -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = std::env::split_paths(&path).chain([PathBuf::from("/usr/sbin")]);
    let found = folders.map(|folder| folder.join("pgbouncer")).find(|program| program.exists());
    found.expect("PgBouncer is missing: install the package `pgbouncer`")
}

impl Pooled {
    fn start(program: PathBuf) -> Pooled {
        let server = Postgres::start();
        let folder = tempfile::Builder::new().prefix("chrono-flow-pgbouncer-").tempdir().unwrap();
        fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let reserved = reserve_port("127.0.0.1");
        let port = reserved.local_addr().unwrap().port();
        let write = |name: &str, text: String| {
            let path = folder.path().join(name);
            fs::write(&path, text).unwrap();
            path
        };
        let users = write("users", format!("\"{USER}\" \"{PASSWORD}\"\n"));
        let settings = write(
            "pgbouncer.ini",
            format!(
                "[databases]\n* = host=127.0.0.1 port={}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\n\
                 unix_socket_dir =\nauth_type = plain\nauth_file = {}\npool_mode = transaction\n\
                 default_pool_size = {SERVER_CONNECTIONS}\n",
                server.port(),
                users.display()
            ),
        );
        let mut pooler = as_unprivileged(program).arg(&settings).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let deadline = Instant::now() + Duration::from_secs(START_S_MAX);
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            assert!(Instant::now() < deadline && pooler.try_wait().unwrap().is_none(), "PgBouncer did not start");
            std::thread::sleep(Duration::from_millis(10));
        }
        let url = server.url().replace(&format!(":{}/", server.port()), &format!(":{port}/"));
        Pooled { url, server, pooler, _folder: folder }
    }

    fn open(&self) -> Arc<PostgresStore> {
        Arc::new(PostgresStore::open(&PostgresConfig::new(&self.url)).unwrap())
    }
}

/// Two controllers do everything at the same time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn everything_works_behind_a_pooler_that_shares_connections() {
    let pooled = Pooled::start(program());
    let stores = [pooled.open(), pooled.open()]; // There is no schema yet.
    let claims = stores.iter().map(|store| store.claim(LEDGER));
    futures::future::join_all(claims).await.into_iter().for_each(|claim| assert!(claim.is_ok(), "{claim:?}"));
    let tasks = (0..12u64).map(|task| {
        let store = stores[task as usize % 2].clone();
        tokio::spawn(async move {
            for round in 0..10u64 {
                let number = task * 10 + round;
                let runs: Vec<Run> =
                    (0..20).map(|n| run(number * 20 + n, JobId(1), NOON + (n as i64 % 4) * DAY_MS, RunState::Succeeded)).collect();
                record(&*store, 1, &runs).await;
                change(&*store, 1, &[job(number as i64 + 1, 1, &spec("job"))]).await;
                assert_eq!(store.run(runs[7].id).await.unwrap().as_ref(), Some(&runs[7]));
                assert_eq!(store.last_runs(&[JobId(1)]).await.unwrap().len(), 1);
                assert_eq!(store.check().await, Ok(()));
            }
        })
    });
    for task in tasks.collect::<Vec<_>>() {
        task.await.unwrap();
    }
    assert_eq!(stores[0].runs(&Default::default(), None, 10_000).await.unwrap().len(), 2_400);
    assert_eq!(all_jobs(&*stores[1]).await.len(), 120);
    let retention = Retention { older_than: Some(NOON + 3 * DAY_MS), runs_max: None, batch_max: 10_000 };
    assert_eq!(stores[0].prune_runs(retention).await, Ok(1_800));

    // Transactions leave nothing on the connections of the pooler.
    for _ in 0..2 * SERVER_CONNECTIONS {
        let other = pooled.server.client(&pooled.url).await;
        let rows = other.simple_query("BEGIN; SHOW statement_timeout; SELECT count(*) FROM pg_prepared_statements; COMMIT").await.unwrap();
        let values: Vec<&str> = rows
            .iter()
            .filter_map(|message| match message {
                tokio_postgres::SimpleQueryMessage::Row(row) => row.get(0),
                _ => None,
            })
            .collect();
        assert_eq!(values, ["0", "0"]);
    }
}
