//! Tests of databases: the promises of all (`suite`), and additional ones of SQLite and PostgreSQL.

mod postgres;
mod sqlite;
mod suite;

use chrono_flow_test_support::{port, postgres as postgres_server, random};
