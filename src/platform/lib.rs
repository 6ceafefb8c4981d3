//! The machine and the network, as all other parts use them.
//!
//! - `os`: clocks, signals and private files. `telemetry`: logs and metrics. `commit`: that of this build.
//! - `tls`: certificates. `net`: connections to other servers.
//!
//! This crate is internal, and promises nothing. Other programs use `chrono_flow`.

pub mod commit;
pub mod net;
pub mod os;
#[cfg(target_os = "linux")]
pub mod telemetry;
pub mod tls;
