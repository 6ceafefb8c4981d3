//! The agent's side of the guardian.
//!
//! - `launch` starts the process, `handle` takes the agent's orders, and `connection` carries them.

mod connection;
pub(super) mod handle;
pub(super) mod launch;
