//! The things that users, workers and the leader do. Each action reads the ledger, and adds its commands to an entry.
//!
//! The actions are bolder than a real leader: they invent due times and results, and leave it to the ledger to refuse them.
//!
//! - `founding` begins a ledger, and `inheritance` gives it the work of a lost one.
//! - `jobs` writes the jobs that `specs` invents. `settings` and `rights` write the other configuration.
//! - `workers` opens and ends sessions. `fires` decides, `starts` brings runs to workers, and `ends` closes and records them.
//! - `repairs`, `calendars` and `timers` open work for other times. `alarms` does the leader's part of the notifications.
//! - `themes` gives a history much more of some actions. `floods` reaches the limits of the ledger.

mod alarms;
mod calendars;
mod ends;
mod fires;
mod floods;
pub mod founding;
mod inheritance;
mod jobs;
mod repairs;
mod rights;
mod settings;
mod specs;
mod starts;
mod themes;
mod timers;
mod workers;

use chrono_flow_ledger::{Command, Ledger};

use crate::world::World;

pub use floods::FLOODS;

pub type Action = fn(&mut World, &Ledger, &mut Vec<Command>);

pub const FIRST_STEPS: [Action; 13] = [
    settings::all_targets,
    settings::announcements,
    settings::all_locks,
    calendars::write,
    workers::open_session,
    workers::open_session,
    workers::open_session,
    jobs::create,
    jobs::create,
    jobs::create,
    jobs::create,
    jobs::create,
    alarms::deadlines,
];

pub const AFTER_A_LOSS: [Action; 7] = [
    workers::open_session,
    workers::open_session,
    workers::open_session,
    timers::settle,
    timers::release,
    inheritance::recall,
    inheritance::lost_work,
];

/// The actions that keep work going, with their weights. Every history has them.
const USUAL: &[(u64, Action)] = &[
    (110, fires::decide),
    (50, fires::resolve),
    (30, fires::forgive),
    (30, fires::end_hold),
    (200, starts::place),
    (30, starts::meet_needs),
    (180, ends::close),
    (30, ends::record),
    (20, workers::open_session),
    (25, alarms::deliver),
    (40, calendars::release_instants),
    (35, timers::release),
    (15, timers::settle),
    (10, inheritance::recall),
    (10, inheritance::lost_work),
    (10, inheritance::gaps),
    (10, inheritance::recall_timers),
];

/// Each history leaves some of these out, and has much more of some others.
const OPTIONAL: &[(u64, Action)] = &[
    (8, jobs::create),
    (4, jobs::create_join),
    (14, jobs::edit),
    (10, jobs::pause_or_resume),
    (4, jobs::rename),
    (3, jobs::delete),
    (3, settings::target),
    (3, settings::announcements),
    (8, settings::folder),
    (2, settings::lock),
    (4, settings::policy),
    (3, settings::of_worker),
    (2, settings::secret),
    (4, rights::invite),
    (3, rights::token),
    (2, rights::access_rule),
    (2, rights::audit_alone),
    (1, workers::open_two_sessions),
    (8, workers::end_session),
    (4, workers::forget),
    (15, workers::give_back),
    (1, fires::rewind),
    (15, starts::trigger),
    (8, ends::give_up),
    (12, ends::cancel),
    (25, ends::report_late),
    (30, repairs::repair_kept),
    (14, repairs::repair_past),
    (6, repairs::newest_done),
    (14, alarms::slow_runs),
    (4, alarms::cluster),
    (14, alarms::remind),
    (6, alarms::overdue_steps),
    (25, alarms::deadlines),
    (3, calendars::write),
    (4, calendars::skip),
    (2, calendars::forget),
    (3, calendars::covered),
    (7, calendars::start_backfill),
    (5, calendars::steer),
    (22, timers::change),
    (3, timers::tidy),
    (3, timers::dismiss),
];

/// Chooses the actions of one history, with their weights. A theme also changes its style.
pub fn mix(world: &mut World) -> Vec<(u64, Action)> {
    let mut actions = USUAL.to_vec();
    for (weight, action) in OPTIONAL {
        actions.push((weight * world.dice.pick(&[0, 0, 1, 1, 1, 4]), *action));
    }
    if let Some(theme) = world.dice.maybe(50, &themes::THEMES) {
        actions.extend(theme(&mut world.style));
    }
    actions
}
