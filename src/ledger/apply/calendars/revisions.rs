//! Stores the revisions of calendars. Each counts from the watermark (PROTOCOL J1).

use crate::apply::settings;
use crate::apply::turn::Turn;
use crate::command::{Effect, Reply, Unfit};
use crate::read::calendars::revision_key;
use crate::state::Ledger;
use chrono_flow_model::settings::CALENDAR;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Calendar, CalendarRevision, Revision, UnixMs, limits};

pub(super) fn write_calendar(
    ledger: &mut Ledger,
    turn: &mut Turn,
    beyond: UnixMs,
    author: String,
    name: String,
    expected: Option<Revision>,
    calendar: Option<Box<Calendar>>,
) -> Reply {
    let old = ledger.calendar(&name);
    let current = old.map_or(0, |old| old.revision);
    match &calendar {
        _ if expected.is_some_and(|expected| expected != current) => return Reply::Stale { current },
        _ if old.map(|old| &old.calendar) == calendar.as_deref() => return Reply::Done,
        None if ledger.jobs_with_calendar(&name).next().is_some() => return Unfit::CalendarNamed.into(),
        Some(_) if settings::lacks_room(ledger, 0) => return Reply::Full,
        Some(_)
            if old.is_none() && !ledger.policies().has_room_for(&name, limits::CALENDARS_MAX, ledger.calendars().map(|it| &*it.name)) =>
        {
            return Unfit::TooManyCalendars.into();
        }
        Some(_) if ledger.partial.is_some() || ledger.watermark < beyond => return Reply::NotYet,
        _ => {}
    }
    let new = CalendarRevision {
        revision: ledger.calendar_revisions(&name).next_back().map_or(1, |newest| newest.revision.saturating_add(1)),
        effective_from: ledger.watermark,
        is_deleted: calendar.is_none(),
        calendar: *calendar.unwrap_or_default(),
        author,
        name,
    };
    settings::keep(ledger, CALENDAR.name, &revision_key(&new), serde_json::to_string(&new).ok());
    let mut bytes = 0;
    for old in ledger.calendar_revisions(&new.name).rev().skip(2).map(|old| revision_key(old)).collect::<Vec<_>>() {
        bytes += ledger.setting(CALENDAR.name, &old).map_or(0, |text| text.len());
        if bytes > limits::OLD_CALENDARS_BYTES_MAX {
            settings::keep(ledger, CALENDAR.name, &old, None);
        }
    }
    if !mutation::is(Mutation::CalendarLeavesTimers) {
        turn.touch(Effect::Calendar);
    }
    ledger.last_change = turn.index;
    Reply::Done
}

/// The revisions from the time of a forgiven clock decide the fires after `from` (PROTOCOL H5).
pub(crate) fn bring_calendars_back(ledger: &mut Ledger, from: UnixMs) {
    for early in ledger.calendars.revisions.clone().values().flat_map(|all| all.values()).filter(|it| it.effective_from > from) {
        let revision = CalendarRevision { effective_from: from, ..CalendarRevision::clone(early) };
        settings::keep(ledger, CALENDAR.name, &revision_key(early), serde_json::to_string(&revision).ok());
    }
}
