//! `save` fetches a backup from a server. `summary` describes one, also for `chrono-flow restore`.

pub mod save;
pub mod summary;
