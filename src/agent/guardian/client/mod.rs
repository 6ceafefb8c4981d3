//! The agent's side of the guardian.
//!
//! - `launch` starts the process, `handle` takes the agent's orders, and `connection` carries them.

pub(crate) mod connection;
pub(crate) mod handle;
pub(crate) mod launch;
