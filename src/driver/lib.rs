//! The driver of the engine: one loop that connects the ledger, the core, the workers and the database. Each arm of its select calls one
//! synchronous handler.
//!
//! All changes of the ledger go through this loop, one proposal at a time. Callers (HTTP, recorder, workers) send commands and wait for the
//! replies, and the core adds its decisions. So no decision misses a change of a job (PROTOCOL B2), and nothing is planned twice.
//!
//! Only a leader with a licence proposes (PROTOCOL B1). It sends only orders that are applied in its own term.
//!
//! - `run_loop` is the loop, and starts the other tasks. `turns` has its handlers, and `orders` brings their results to the workers.
//! - `requests` serves the API and the workers. `recorder` copies the ledger into the database. `monitor` watches the cluster.
//! - `backfills` releases their instants. `secrets` seals and lists stored secrets.
//! - `notify` sends notifications and traces. `hooks` receives the calls of other services.
//! - `step_rules` tells both teams if the rule of a step refuses the values of another folder.
//! - `state`: what these tasks share. `volatile`: the part of it that is not in the ledger.
//! - `occurrences` reads the work of each due time from the ledger and the history.
//!
//! This crate is internal, and promises nothing. Other programs use `chrono_flow`.

mod backfills;
mod hooks;
mod monitor;
pub mod notify;
mod occurrences;
mod orders;
mod recorder;
mod requests;
mod run_loop;
mod secrets;
mod state;
mod step_rules;
mod turns;
mod volatile;

pub use monitor::late_runs::displaced_fires;
pub use orders::delivery::{Call, CallResult, Delivery, LinkEvent, OrderBatch};
pub use recorder::rescue::rescue;
pub use run_loop::{Parts, Surroundings, assemble, start};
pub use state::machine::{Machine, SharedLedger, Update};
pub use state::members::IN_PROCESS;
pub use state::outputs::Spools;
pub use state::peers::{NobodyElse, Peers, secret_keys};
pub use state::queue::Request;
pub use state::shared::{EngineConfig, EngineHandle, HistoryLimits};
pub use turns::{Todo, Turns};
pub use volatile::clocks::reading;
