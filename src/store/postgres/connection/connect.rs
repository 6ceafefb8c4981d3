//! Connections, their pool, and transactions.

use std::future::Future;
use std::ops::Deref;
use std::pin::Pin;
use std::time::Duration;

use deadpool_postgres::{Connect, Manager, ManagerConfig, Object, Pool, RecyclingMethod, Runtime, Timeouts};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_postgres::{Client, NoTls, Row};

use super::config::Target;
use super::error::{Fault, Outcome};
use super::statement::{Values, query};
use crate::store::{Result, StoreError};

/// How long a caller waits for a free connection, and for a new one (TCP, TLS and login together).
const POOL_WAIT_MS_MAX: u64 = 4_000;
const OPEN_MS_MAX: u64 = 4_000;

/// The beginning of each transaction. It contains all settings, because a pooler may use another connection for the next transaction:
/// - Timeouts: a statement ends before its caller gives up, waiting for a lock is limited, and an idle transaction releases its locks.
/// - Committed data is on disk (PROTOCOL F2), whatever the server's default is.
/// - No `jit`: for lists over many partitions, compiling would take longer than the query.
pub(crate) const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL statement_timeout = '20s'; SET LOCAL lock_timeout = '5s'; SET LOCAL idle_in_transaction_session_timeout = '10s';
    SET LOCAL client_min_messages = warning; SET LOCAL jit = off;
    SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'";

/// Opens connections.
#[derive(Clone)]
pub(crate) struct Connector(pub(crate) Target);

type Opened = std::result::Result<(Client, JoinHandle<()>), tokio_postgres::Error>;

impl Connector {
    async fn open(target: Target) -> Opened {
        let Target { config, tls, .. } = target;
        match tls {
            Some(tls) => {
                let (client, connection) = config.connect(tls).await?;
                Ok((client, tokio::spawn(drive(connection))))
            }
            None => {
                let (client, connection) = config.connect(NoTls).await?;
                Ok((client, tokio::spawn(drive(connection))))
            }
        }
    }

    /// A connection outside the pool. It closes when the client is dropped.
    pub(crate) async fn alone(&self) -> Outcome<Client> {
        match timeout(Duration::from_millis(OPEN_MS_MAX), Connector::open(self.0.clone())).await {
            Ok(opened) => Ok(opened?.0),
            Err(_) => Err(Fault::Store(StoreError::Unavailable(format!("{} has not responded within {OPEN_MS_MAX} ms", self.0.place)))),
        }
    }

    pub(crate) fn pool(&self, connections_max: usize) -> Result<Pool> {
        let manager = Manager::from_connect(self.0.config.clone(), self.clone(), ManagerConfig { recycling_method: RecyclingMethod::Fast });
        let limit = |ms| Some(Duration::from_millis(ms));
        let timeouts = Timeouts { wait: limit(POOL_WAIT_MS_MAX), create: limit(OPEN_MS_MAX), recycle: limit(OPEN_MS_MAX) };
        let pool = Pool::builder(manager).max_size(connections_max.max(1)).timeouts(timeouts).runtime(Runtime::Tokio1).build();
        pool.map_err(|error| StoreError::Internal(format!("the pool can't be built: {error}")))
    }
}

impl Connect for Connector {
    fn connect(&self, _: &tokio_postgres::Config) -> Pin<Box<dyn Future<Output = Opened> + Send + '_>> {
        Box::pin(Connector::open(self.0.clone()))
    }
}

async fn drive(connection: impl Future<Output = std::result::Result<(), tokio_postgres::Error>>) {
    if let Err(error) = connection.await {
        log::debug!("a connection to PostgreSQL ended: {}", super::error::describe(&error));
    }
}

/// A connection from the pool, in use. Only `finish` returns it to the pool. If the caller gives up, the connection is closed, because an
/// answer may still be pending.
pub(crate) struct Session {
    object: Option<Object>,
    is_in_transaction: bool,
}

impl Session {
    pub(crate) async fn of(pool: &Pool) -> Outcome<Session> {
        Ok(Session { object: Some(pool.get().await?), is_in_transaction: false })
    }

    /// Begins a transaction. Rolls back an earlier one that was not committed.
    pub(crate) async fn begin(&mut self) -> Outcome<()> {
        self.roll_back().await?;
        self.is_in_transaction = true;
        Ok(self.batch_execute(BEGIN).await?)
    }

    /// Begins a transaction together with its first statement, in one round trip. This works because each future sends its message at its
    /// first poll, in order.
    pub(crate) async fn begin_with(&mut self, text: &str, values: Values<'_>) -> Outcome<Vec<Row>> {
        self.roll_back().await?;
        self.is_in_transaction = true;
        let (began, rows) = futures::join!(self.batch_execute(BEGIN), query(self, text, values));
        began?;
        rows
    }

    pub(crate) async fn commit(&mut self) -> Outcome<()> {
        self.batch_execute("COMMIT").await?;
        self.is_in_transaction = false;
        Ok(())
    }

    async fn roll_back(&mut self) -> Outcome<()> {
        if self.is_in_transaction {
            self.batch_execute("ROLLBACK").await?;
            self.is_in_transaction = false;
        }
        Ok(())
    }

    /// Runs one statement in its own transaction, in one round trip.
    pub(crate) async fn alone(&self, text: &str, values: Values<'_>) -> Outcome<Vec<Row>> {
        let (began, rows, ended) = futures::join!(self.batch_execute(BEGIN), query(self, text, values), self.batch_execute("COMMIT"));
        began?;
        let rows = rows?;
        ended?;
        Ok(rows)
    }

    /// Returns the connection to the pool, unless the outcome shows that the connection or its server no longer works.
    pub(crate) async fn finish<T>(mut self, outcome: Outcome<T>) -> Outcome<T> {
        let is_lost = matches!(outcome, Err(Fault::Store(StoreError::Unavailable(_))));
        if !is_lost && self.roll_back().await.is_ok() {
            drop(self.object.take()); // Returns it to the pool.
        }
        outcome
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        if let Some(object) = self.object.take() {
            drop(Object::take(object)); // Removes it from the pool.
        }
    }
}

impl Deref for Session {
    type Target = Client;
    fn deref(&self) -> &Client {
        self.object.as_ref().expect("the connection is there until `finish` or drop, which end the session")
    }
}
