//! The agent's side of the guardian.
//!
//! - `launch` starts the process, `handle` takes the agent's orders, and `connection` carries them.
//! - `predecessors` finds the earlier guardians that keep runs, and talks to them.

mod connection;
pub(super) mod handle;
pub(super) mod launch;
pub(super) mod predecessors;
