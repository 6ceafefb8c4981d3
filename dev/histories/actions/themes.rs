//! Half of the histories dwell on one subject. Some rules apply only after a long chain of events, which an even mix would hardly make.

use super::{Action, alarms, calendars, ends, fires, inheritance, jobs, repairs, rights, settings, starts, timers, workers};
use crate::world::Style;

/// Changes the style of a history, and returns further actions with their weights.
pub type Theme = fn(&mut Style) -> Vec<(u64, Action)>;

pub const THEMES: [Theme; 10] =
    [values, values, late_successes, late_successes, lost_ledger, wrong_clock, backfills, busy_timers, teams, deadlines];

/// Steps hand values to fan-outs, and repairs change these values after some parts have succeeded.
fn values(style: &mut Style) -> Vec<(u64, Action)> {
    *style = Style { steps: 95, fan_outs: 50, parameters: 90, other_edges: 8, failures: 22, losses: 3, retries: 10, gates: 0, ..*style };
    vec![(120, repairs::repair_kept), (80, repairs::repeat_before_parts), (20, jobs::create_join), (100, starts::place), (100, ends::close)]
}

/// Lost runs turn out to be successes while their repairs wait, run, or end without a start.
fn late_successes(style: &mut Style) -> Vec<(u64, Action)> {
    *style = Style { steps: 70, failures: 5, losses: 45, retries: 10, ..*style };
    vec![(130, ends::report_late), (130, repairs::repair_kept), (40, ends::give_up), (30, ends::cancel)]
}

fn lost_ledger(style: &mut Style) -> Vec<(u64, Action)> {
    *style = Style { lost_ledgers: 100, losses: 45, steps: 60, fan_outs: 40, ..*style };
    vec![(120, ends::report_late), (60, timers::change), (40, timers::release), (30, inheritance::gaps), (30, starts::trigger)]
}

fn wrong_clock(_: &mut Style) -> Vec<(u64, Action)> {
    vec![(25, fires::rewind), (80, fires::forgive), (60, timers::change), (40, timers::release), (30, workers::give_back)]
}

fn backfills(_: &mut Style) -> Vec<(u64, Action)> {
    vec![(60, calendars::start_backfill), (60, calendars::release_instants), (40, repairs::repair_past), (20, ends::give_up)]
}

fn busy_timers(_: &mut Style) -> Vec<(u64, Action)> {
    vec![(100, timers::change), (100, timers::release), (50, repairs::repair_past), (40, alarms::remind), (15, jobs::pause_or_resume)]
}

fn teams(style: &mut Style) -> Vec<(u64, Action)> {
    *style = Style { fan_outs: 40, lost_ledgers: 50, ..*style };
    vec![
        (40, settings::policy),
        (40, settings::of_worker),
        (70, rights::invite),
        (20, rights::token),
        (30, workers::end_session),
        (60, workers::open_session),
        (50, jobs::edit),
    ]
}

/// Rules change while jobs have alarms.
fn deadlines(style: &mut Style) -> Vec<(u64, Action)> {
    *style = Style { rules: 90, ..*style };
    vec![(80, alarms::deadlines), (50, alarms::slow_runs), (40, alarms::remind), (25, settings::announcements), (25, settings::folder)]
}
