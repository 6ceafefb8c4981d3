//! Tests of occurrences. They compare results with the work that commands really did, and with the messages that arrived.
//!
//! `site` is their server. The topics are `alarms`, `days`, `fan_outs`, `flows`, `late`, `lists`, `marks`, `needs`, `repairs`,
//! `restarts` and `unknown`. `promises` has a random history.

mod alarms;
mod days;
mod fan_outs;
mod flows;
mod late;
mod lists;
mod marks;
mod needs;
mod promises;
mod repairs;
mod restarts;
mod site;
mod unknown;
