//! The limits that apply to all clients together.
//!
//! - `connections`: their number. `activity`: whether the server or the client keeps one waiting. `budget`: their memory.
//! - `patches`: one at a time for each job. `teams`: the share of each team.

pub mod activity;
pub mod budget;
pub mod connections;
pub mod patches;
pub mod teams;
