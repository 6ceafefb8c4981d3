//! Talks to PostgreSQL, without knowledge of the tables.
//!
//! - `config`: the user's settings. `connect`: the pool and transactions. `statement`: statements that work behind a pooler.
//! - `error` and `text` convert errors and texts.

pub mod config;
pub mod connect;
pub mod error;
pub mod statement;
pub mod text;
