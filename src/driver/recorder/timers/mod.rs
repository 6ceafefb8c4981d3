//! Timers and deliveries in the database (PROTOCOL F9).
//!
//! - `lane` writes their changes. `import` gives them to a new ledger. Both cut their lists into `batches`.

mod batches;
pub mod import;
pub mod lane;
