//! Chrono-Flow runs commands and HTTP requests on a schedule, on one machine or on many. Each job runs when it is due, or the history says
//! why it did not.
//!
//! This is the map of the modules. Each imports only from rows below it: the modules that its row lists, and those "for all". A pure module
//! uses no clock, no randomness and no IO. `tests/tidy` reads this table, and checks the code against it.
//!
//! | module | what it is | may import |
//! |---|---|---|
//! | `main` | The executable. | all below |
//! | `program` | Runs the command or the role in the arguments. | all below |
//! | `released` | The public names of earlier releases. | all below |
//! | `client` | The commands that call the API, or need no server. | `restore` `cli` `config` `documents` `views` `backup` |
//! | `restore` | Fills an empty place from a backup. | `node` `backup` `rpc` `engine::query` `store` |
//! | `node` | Starts a role from its parts. | all below |
//! | `cli` | The command line. | `config` `http` `oidc` `engine::driver` `agent` `notify` `rpc` `engine` `store` |
//! | `config` | The settings of the roles. | `http` `oidc` `engine::driver` `agent` `rpc` `store` |
//! | `upgrade` | Opens the data of release 1. | `agent` `consensus` `store` `ledger` |
//! | `http` | Serves the API and the pages. | `ui` `why` `documents` `views` `backup` `oidc` `engine::api` `engine::query` `store` |
//! | `why` | Explains why a job ran, or did not. Pure. | `views` `store` |
//! | `ui` | The HTML of the pages. Pure. | `documents` `engine::api` `engine::query` |
//! | `documents` | Plans, exports and imports of jobs and settings. Pure. | `views` |
//! | `views` | The JSON bodies of the API. Pure. | `engine::api` |
//! | `backup` | The file of a backup. | `store` |
//! | `oidc` | Sign-in at identity providers. | |
//! | `engine::driver` | Carries out decisions. | `notify` `consensus` `rpc` `engine::api` `engine::query` `engine` `store` `ledger` |
//! | `agent` | Runs commands on a worker. | `rpc` |
//! | `peers` | Connects the controllers. | `consensus` `rpc` |
//! | `notify` | Sends notifications. | `ledger` |
//! | `consensus` | The replicated log. | |
//! | `rpc` | Calls between nodes. | |
//! | `engine::api` | The engine, as `http` sees it. | `engine::query` `store` |
//! | `engine::query` | Answers about the ledger. Pure. | `engine` `store` `ledger` |
//! | `engine` | Decides what runs when and where. Pure. | `ledger` |
//! | `store` | The database. | |
//! | `ledger` | The replicated state. Pure. | |
//! | `schedule` | Expressions and their fires. Pure. For all. | |
//! | `net` | Connections to other servers. For all. | |
//! | `tls` | Certificates. For all. | |
//! | `telemetry` | Logs and metrics. For all. | |
//! | `os` | Clocks, signals and private files. For all. | |
//! | `level` | The version of the replicated formats. For all. | |
//! | `model` | Jobs, runs and the other shared types. Pure. For all. | |
//! | `testing` | Hooks for tests. For all. | |
//!
//! So only `engine::driver` joins the database, the log and the network, after `node` has built them.

#[macro_use]
mod released;
#[macro_use]
mod testing;

pub mod agent;
mod backup;
pub mod cli;
pub mod client;
pub mod config;
pub mod consensus;
mod documents;
pub mod engine;
pub mod http;
pub mod ledger;
pub mod level;
pub mod model;
mod net;
mod node;
pub mod notify;
pub mod oidc;
mod os;
pub mod peers;
mod program;
mod restore;
pub mod rpc;
pub mod schedule;
pub mod store;
pub mod telemetry;
pub mod tls;
pub mod ui;
mod upgrade;
mod views;
mod why;

#[doc(hidden)]
pub use {os::memory::Allocator, program::main};

released_paths!(crate);
