//! Drives backfills (PROTOCOL J4). `history` chooses their instants, and `release` hands them to the ledger.

pub mod history;
pub mod release;
