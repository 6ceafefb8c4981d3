//! Calendars and backfills (PROTOCOL J).
//!
//! - `moves`: one fire under edits of its calendar and requests to skip it (J1 to J3).
//! - `backfill`: a cursor under two leaders, beside a live fire (J4, J5). `coverage`: the last success (J6).

mod backfill;
mod coverage;
mod moves;
