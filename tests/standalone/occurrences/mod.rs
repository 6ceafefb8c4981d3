//! Tests of occurrences. They compare results with the work that commands really did, and with the messages that arrived.
//!
//! `site` is their server. The topics are `alarms`, `cautions`, `days`, `deadlines`, `fan_outs`, `flows`, `late`, `lists`, `marks`,
//! `needs`, `parameters`, `repair`, `repairs`, `restarts`, `restored_repairs`, `steering`, `timers` and `unknown`.
//! `advice` pastes the advised commands. `other_work` has manual runs and timers beside due times. `promises` has a random history.
//! `roll_backs` has `undoes`, and the flows that a pause stops.

mod advice;
mod alarms;
mod cautions;
mod days;
mod deadlines;
mod defaults;
mod fan_outs;
mod flows;
mod late;
mod lists;
mod marks;
mod needs;
mod other_work;
mod parameters;
mod promises;
mod redone;
mod repair;
mod repairs;
mod restarts;
mod restored_repairs;
mod roll_backs;
mod site;
mod steering;
mod timers;
mod unknown;
