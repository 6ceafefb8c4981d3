//! Runs the suite with PostgreSQL. Additional tests: an unavailable server (`away`), several controllers (`shared`), other users
//! of the server (`neighbours`), and connections (`urls`, `reach`, `oracle`, `hosts`, `pooler`).

mod away;
mod history;
mod hosts;
mod jobs;
mod neighbours;
mod oracle;
mod pooler;
mod reach;
mod shared;
mod urls;

use std::sync::Arc;
use std::time::Duration;

use chrono_flow_store::postgres::{PostgresConfig, PostgresStore};

use crate::postgres_server::Postgres;
use crate::suite::Harness;

pub struct OnPostgres {
    url: String,
    /// Dropped with the harness, if it was created for it.
    server: Option<Postgres>,
}

impl Harness for OnPostgres {
    type Store = PostgresStore;

    fn fresh() -> OnPostgres {
        let server = Postgres::start();
        OnPostgres { url: server.url(), server: Some(server) }
    }

    fn at(location: &str) -> OnPostgres {
        OnPostgres { url: location.into(), server: None }
    }

    fn location(&self) -> String {
        self.url.clone()
    }

    async fn open(&self) -> Arc<PostgresStore> {
        Arc::new(PostgresStore::open(&self.config()).unwrap())
    }

    async fn close(&self, store: Arc<PostgresStore>) {
        store.close();
    }

    async fn tamper(&self, sql: &str) {
        self.raw().await.batch_execute(sql).await.unwrap();
    }
}

impl OnPostgres {
    fn config(&self) -> PostgresConfig {
        PostgresConfig::new(&self.url)
    }

    fn server(&mut self) -> &mut Postgres {
        self.server.as_mut().unwrap()
    }

    /// A direct connection to the database, to change its data.
    async fn raw(&self) -> tokio_postgres::Client {
        self.server.as_ref().unwrap().client(&self.url).await
    }
}

/// Waits until a condition is true. Panics if that takes too long.
async fn until<F: Future<Output = bool>>(what: &str, mut is_so: impl FnMut() -> F) {
    for _ in 0..1_000 {
        if is_so().await {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("never: {what}");
}

mod promises {
    use super::OnPostgres;
    crate::suite::promises!(
        #[ignore = "needs PostgreSQL"]
        OnPostgres
    );
}
