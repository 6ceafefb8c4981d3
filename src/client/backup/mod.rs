//! The commands for backups: `save` fetches one from a server, and `restore` needs no server. `summary` describes one for both.

pub mod restore;
pub mod save;
mod summary;
