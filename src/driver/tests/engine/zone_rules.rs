//! A leader with other time zone data takes over between the two instants of one time of day.

use std::collections::BTreeMap;

use chrono_flow_engine::zone_rules;
use chrono_flow_ledger::{CalendarCommand, Command, Decide};
use chrono_flow_model::limits::DAY_MS;
use chrono_flow_model::schedule::{ZoneDataVersion, ZoneRules};
use chrono_flow_model::settings::ZONE_RULES;
use chrono_flow_model::{JobSpec, Reason, RunState, UnixMs};

use crate::notified::{GOOD, put};
use crate::world::{DAY, World};

const ZONE: &str = "Europe/Berlin";
const HOUR_MS: i64 = 3_600_000;

/// The old leader had this offset, and decided up to this minute. By the new data, 09:00 is 08:00 UTC. Returns the fates of two days.
fn fates(schedule: &str, old_offset_h: i64, minute: i64) -> Vec<(i64, RunState, Option<Reason>)> {
    let mut world = World::new(DAY);
    world.apply(vec![Command::Raise { level: 7 }]);
    world.create(JobSpec { time_zone: ZONE.into(), ..JobSpec::new("a", schedule, "true") }, GOOD);
    world.apply(zone_rules::to_store(&world.ledger, DAY));
    assert_eq!(zone_rules::change_over(&world.ledger, DAY), [], "the data is the same");

    let (version, until) = (ZoneDataVersion::read("2020a").unwrap(), DAY + 99 * DAY_MS);
    put(&mut world, ZONE_RULES.name, ZONE, &ZoneRules { version, since: UnixMs(0), offsets: vec![(DAY, old_offset_h * 3_600)], until });
    world.nobody_leads(minute * 60_000);
    let decide = Decide { at: world.now, after: world.ledger.last_change(), to: world.now, ..Decide::default() };
    world.apply(vec![Command::Calendar(CalendarCommand::Decide { decide, moves: Vec::new(), skips: Vec::new() })]);

    world.apply(zone_rules::change_over(&world.ledger, world.now));
    assert_eq!(zone_rules::change_over(&world.ledger, world.now), [], "it is done once");
    world.take_over();
    world.worker_up("w", BTreeMap::new());
    world.run_to(DAY + 2 * DAY_MS - HOUR_MS);
    let mut fates = Vec::from_iter(world.history.values().map(|run| (run.scheduled_at.since(DAY) / HOUR_MS, run.state, run.reason)));
    fates.sort_by_key(|(hour, ..)| *hour);
    fates
}

#[test]
fn a_time_of_day_that_has_passed_by_the_new_rules_is_missed() {
    assert_eq!(fates("0 9 * * *", 0, 8 * 60 + 30), [(8, RunState::Skipped, Some(Reason::Missed)), (32, RunState::Succeeded, None)]);
}

#[test]
fn a_time_of_day_that_comes_again_is_skipped() {
    let states = Vec::from_iter(fates("0 9 * * *", 2, 7 * 60 + 30).into_iter().map(|(hour, state, _)| (hour, state)));
    assert_eq!(states, [(8, RunState::Skipped), (32, RunState::Succeeded)]);
}

#[test]
fn a_takeover_outside_these_hours_changes_nothing() {
    for old_offset_h in [0, 2] {
        assert_eq!(fates("0 9 * * *", old_offset_h, 5 * 60), [(8, RunState::Succeeded, None), (32, RunState::Succeeded, None)]);
    }
}
