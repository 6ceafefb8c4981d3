//! Tests of several hosts: a primary and its standby.

use chrono_flow_store::postgres::{PostgresConfig, PostgresStore};
use chrono_flow_store::{ClusterBinding, HistoryWriter, StoreError};
use futures::future::join_all;
use tokio::net::TcpListener;

use super::until;
use crate::postgres_server::{PASSWORD, Postgres, USER};

fn open(ports: &[u16], more: &str) -> PostgresStore {
    let hosts: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let url = format!("postgres://{USER}@{}/postgres?{more}", hosts.join(","));
    PostgresStore::open(&PostgresConfig { password: Some(PASSWORD.into()), ..PostgresConfig::new(&url) }).unwrap()
}

async fn connections(server: &Postgres, name: &str) -> i64 {
    let count = "SELECT count(*) FROM pg_stat_activity WHERE application_name = $1";
    server.client(&server.url()).await.query_one(count, &[&name]).await.unwrap().get(0)
}

/// The standby already has the tables.
async fn pair() -> (Postgres, Postgres) {
    let primary = Postgres::start();
    open(&[primary.port()], "").check().await.unwrap();
    let standby = primary.standby();
    (primary, standby)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn the_url_chooses_the_kind_of_server() {
    let (primary, standby) = pair().await;
    let kinds =
        [("any", true), ("read-write", true), ("primary", true), ("read-only", false), ("standby", false), ("prefer-standby", false)];
    for (kind, is_primary) in kinds {
        let ports = if is_primary { [standby.port(), primary.port()] } else { [primary.port(), standby.port()] };
        let store = open(&ports, &format!("target_session_attrs={kind}"));
        assert_eq!(store.cluster().await, Ok(None), "{kind}");
        assert_eq!(store.check().await.is_ok(), is_primary, "{kind}");
    }
    assert_eq!(open(&[primary.port()], "target_session_attrs=prefer-standby").check().await, Ok(()));

    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent = silent.local_addr().unwrap().port();
    let why = open(&[silent, standby.port()], "connect_timeout=1").check().await.unwrap_err().to_string();
    let reasons = [format!("{silent}: no response within 1 s"), standby.port().to_string()];
    assert!(reasons.iter().all(|reason| why.contains(reason)), "{why}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn a_frozen_primary_is_left_for_the_promoted_standby() {
    let (primary, standby) = pair().await;
    let ports = [primary.port(), standby.port()];
    let (busy, quiet) = (open(&ports, "application_name=busy"), open(&ports, "application_name=quiet&connect_timeout=2"));
    busy.check().await.unwrap();
    assert!(join_all((0..4).map(|_| quiet.check())).await.iter().all(Result::is_ok));
    primary.pause();
    standby.promote();
    let with_many_calls = async {
        // The first call takes the open connection. The second finds the standby, and that ends the wait of the first.
        let (first, second) = futures::join!(busy.check(), busy.check());
        assert!(matches!(&first, Err(StoreError::Unavailable(why)) if why.contains("closed")), "{first:?}");
        assert_eq!(second, Ok(()));
    };
    let with_idle_connections = async {
        assert!(quiet.check().await.is_err());
        assert_eq!(quiet.check().await, Ok(()), "only one call waits for the frozen server");
    };
    tokio::join!(with_many_calls, with_idle_connections);

    primary.resume();
    for (store, name) in [(&busy, "busy"), (&quiet, "quiet")] {
        assert!(join_all((0..4).map(|_| store.check())).await.iter().all(Result::is_ok));
        assert!(connections(&standby, name).await > 0);
        until("the old primary has no connection", || async { connections(&primary, name).await == 0 }).await;
    }
}
