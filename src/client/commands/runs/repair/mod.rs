//! `chrono-flow repair`. The server selects the work, plans it and has all doubts. The client only shows that, and asks.
//!
//! - `command`: the steps of the command. `request` calls the route. `plan` prints its answer. `wait` follows the repairs.

mod command;
mod plan;
mod request;
mod wait;

pub use command::run;
