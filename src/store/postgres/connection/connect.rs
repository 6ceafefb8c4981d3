//! The pool of connections, and transactions.

use std::cell::Cell;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use deadpool_postgres::{Connect, Manager, ManagerConfig, Object, Pool, PoolError, RecyclingMethod, Runtime};
use futures::future::BoxFuture;
use tokio::task::JoinHandle;

use chrono_flow_platform::os::threads::{is_for_requests, off_requests};
use tokio_postgres::{Client, Config, Row};

use super::error::{Fault, Outcome};
use super::hosts::Connector;
pub use super::login::Connection;
use super::places::{ConnectionPermit, Places};
use super::statement::{Values, query};
use crate::{Result, StoreError};

/// How long a caller waits for a free connection.
const POOL_WAIT_MS_MAX: u64 = 4_000;

/// The beginning of each transaction. It contains all settings, because a pooler may use another connection for the next transaction:
/// - Timeouts: a statement ends before its caller gives up, waiting for a lock is limited, and an idle transaction releases its locks.
/// - Committed data is on disk (PROTOCOL F2), whatever the server's default is.
/// - No `jit`: for lists over many partitions, compiling would take longer than the query.
pub(crate) const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL statement_timeout = '20s'; SET LOCAL lock_timeout = '5s'; SET LOCAL idle_in_transaction_session_timeout = '10s';
    SET LOCAL client_min_messages = warning; SET LOCAL jit = off;
    SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'";

tokio::task_local! {
    /// The reason why a login has failed. The pool passes on only errors of tokio-postgres, but it logs in on the task of its caller.
    static LOGIN_FAILURE: Cell<Option<StoreError>>;
}

/// The pool has no timeout for new connections, because each login has its own.
pub(crate) fn pool(connector: Arc<Connector>, connections_max: usize) -> Result<Pool> {
    let manager = Manager::from_connect(Config::new(), Logins(connector), ManagerConfig { recycling_method: RecyclingMethod::Fast });
    let pool = Pool::builder(manager).max_size(connections_max.max(1)).wait_timeout(Some(Duration::from_millis(POOL_WAIT_MS_MAX)));
    pool.runtime(Runtime::Tokio1).build().map_err(|error| StoreError::Internal(format!("the pool can't be built: {error}")))
}

fn all_busy() -> StoreError {
    StoreError::Unavailable(format!("all connections were busy for {POOL_WAIT_MS_MAX} ms"))
}

struct Logins(Arc<Connector>);

impl Connect for Logins {
    fn connect(&self, _: &Config) -> BoxFuture<'_, std::result::Result<(Client, JoinHandle<()>), tokio_postgres::Error>> {
        Box::pin(async {
            let connector = self.0.clone();
            off_requests(async move { connector.open().await }).await.map(|Connection { client, task, .. }| (client, task)).map_err(
                |failure| {
                    LOGIN_FAILURE.with(|slot| slot.set(Some(failure)));
                    // Only tokio-postgres can make its errors.
                    "port=none".parse::<Config>().expect_err("a port is a number")
                },
            )
        })
    }
}

/// A connection from the pool, in use. Only `finish` returns it to the pool. If the caller gives up, the connection is closed, because an
/// answer may still be pending.
pub struct Session {
    object: Option<Object>,
    is_in_transaction: bool,
    /// The place of a request among those that may use the pool.
    place: Option<ConnectionPermit>,
}

impl Session {
    pub async fn of(pool: &Pool) -> Outcome<Session> {
        let explained = |error| match error {
            PoolError::Timeout(_) => all_busy(),
            error => LOGIN_FAILURE.with(Cell::take).unwrap_or_else(|| StoreError::Unavailable(error.to_string())),
        };
        let object = LOGIN_FAILURE.scope(Cell::new(None), async { pool.get().await.map_err(explained) }).await?;
        Ok(Session { object: Some(object), is_in_transaction: false, place: None })
    }

    /// Like `of`, but a request first needs one of these places. So readers leave connections to the engine.
    pub(crate) async fn in_turn(pool: &Pool, places: &Places) -> Outcome<Session> {
        if !is_for_requests() {
            return Session::of(pool).await;
        }
        let place = tokio::time::timeout(Duration::from_millis(POOL_WAIT_MS_MAX), places.take()).await;
        let place = place.ok().flatten().ok_or_else(all_busy)?;
        let mut session = Session::of(pool).await?;
        session.place = Some(place);
        Ok(session)
    }

    /// Begins a transaction. Rolls back an earlier one that was not committed.
    pub async fn begin(&mut self) -> Outcome<()> {
        self.roll_back().await?;
        self.is_in_transaction = true;
        Ok(self.batch_execute(BEGIN).await?)
    }

    /// Begins a transaction together with its first statement, in one round trip. This works because each future sends its message at its
    /// first poll, in order.
    pub async fn begin_with(&mut self, text: &str, values: Values<'_>) -> Outcome<Vec<Row>> {
        self.roll_back().await?;
        self.is_in_transaction = true;
        let (began, rows) = futures::join!(self.batch_execute(BEGIN), query(self, text, values));
        began?;
        rows
    }

    pub async fn commit(&mut self) -> Outcome<()> {
        self.batch_execute("COMMIT").await?;
        self.is_in_transaction = false;
        Ok(())
    }

    pub(crate) async fn roll_back(&mut self) -> Outcome<()> {
        if self.is_in_transaction {
            self.batch_execute("ROLLBACK").await?;
            self.is_in_transaction = false;
        }
        Ok(())
    }

    /// Runs one statement in its own transaction, in one round trip.
    pub(crate) async fn alone(&self, text: &str, values: Values<'_>) -> Outcome<Vec<Row>> {
        self.together(query(self, text, values)).await
    }

    /// Like `alone`, for several statements. `work` must send all of them before it waits for the first.
    pub(crate) async fn together<T>(&self, work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
        let (began, rows, ended) = futures::join!(self.batch_execute(BEGIN), work, self.batch_execute("COMMIT"));
        began?;
        let rows = rows?;
        ended?;
        Ok(rows)
    }

    /// Returns the connection to the pool, unless the outcome shows that the connection or its server no longer works.
    pub async fn finish<T>(mut self, outcome: Outcome<T>) -> Outcome<T> {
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
