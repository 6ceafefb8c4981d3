//! Talks to PostgreSQL, without knowledge of the tables.
//!
//! - `config`: the user's settings. `url` reads the URL, `parameters` lists what it may contain, and `target` gives it a meaning, with
//!   `tls` and `passfile`.
//! - `login` makes one connection, `hosts` chooses its server, and `connect` has the pool and transactions. `places` shares the pool.
//! - `statement`: statements that work behind a pooler. `error` and `text` convert errors and texts.

pub mod config;
pub mod connect;
pub mod error;
pub mod hosts;
mod login;
mod parameters;
mod passfile;
pub mod places;
pub mod statement;
mod target;
pub mod text;
mod tls;
mod url;
