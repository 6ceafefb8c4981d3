//! The roles of a process. Each connects the other parts, runs until a signal comes, and stops them in order.
//!
//! - `standalone`, `controller`, `worker`: the three roles.
//! - `setup`: the steps that they share. `self_check`: troubles of the process itself, such as its certificates and its disk.
//! - `own_secret`: the cluster secret of a server without `--role`. `program_pages`: unmaps the code of the start.
//! - `compose`: the credentials that the containers of compose.yaml share.
//! - `greeting`: the address of the pages, and a first example.
//! - `system_zones`: notices that the system has newer time zone data.
//! - `supervisor`: the main process of the systemd units, which restarts a server. `reload`: gives it new settings.
//! - `healthcheck`: the command that asks a running node for its health. `recover`: the one for a cluster without a majority.

pub(crate) mod compose;
pub mod controller;
mod greeting;
pub mod healthcheck;
mod own_secret;
mod program_pages;
pub(crate) mod recover;
pub(crate) mod reload;
pub mod self_check;
pub mod setup;
pub mod standalone;
pub(crate) mod supervisor;
mod system_zones;
pub mod worker;
