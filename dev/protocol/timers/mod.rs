//! Timers and the deliveries of hooks (PROTOCOL M).
//!
//! - `changes`: one key is set, replaced and deleted while its run starts, and requests arrive twice (M1 to M3, M5).
//! - `queue`: the timers of one job meet a pause, a limit, an edit and a deletion (M4, M6, M7).

mod changes;
mod queue;
