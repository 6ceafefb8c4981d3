//! The sentences about calendars.

use chrono_flow_model::WhenClosed::{Next, Previous, Skip};
use chrono_flow_model::schedule::{Entry, days_in_words};
use chrono_flow_model::{Marks, Window};

use super::Case;
use crate::at;

#[test]
fn a_move_or_a_skip_names_its_cause() {
    for (schedule, when_closed, expected) in [
        ("0 9 25 * *", Next, "25 December is Christmas Day in the calendar `de`; the run moved to the 28th"),
        ("0 0 25 * *", Previous, "25 December is Christmas Day in the calendar `de`; the run moved to the 24th"),
        ("0 9 25 * *", Skip, "25 December is Christmas Day in the calendar `de`"),
        ("0 9 26 * *", Skip, "26 December is a Saturday, which is not a working day in the calendar `de`"),
        ("0 9 31 * *", Next, "31 December is closed in the calendar `de`; the run moved to 1 January"),
        ("0 9 22 * *", Previous, "the calendar `de` has a window (upgrade) until 2026-12-22 11:30 (Europe/Berlin); the run moved to 11:30"),
        (
            "0 9 25,28 * *",
            Next,
            "25 December is Christmas Day in the calendar `de`; the run would move to the 28th, where the job has a run already",
        ),
    ] {
        let mut case = Case::new(schedule, "Europe/Berlin", when_closed, at("2026-12-20T00:00:00Z"), 20);
        case.edit().closed = serde_json::from_str(r#"{"2026-12-25": "Christmas Day", "2026-12-31": ""}"#).unwrap();
        case.edit().windows.push(Window { from: at("2026-12-22T06:00:00Z"), until: at("2026-12-22T10:30:00Z"), reason: "upgrade".into() });
        match case.agenda(&Marks::default()).walk(case.after, case.to).next() {
            Some(Entry::Moved(moved)) => assert_eq!(moved.cause, expected),
            Some(Entry::Skipped { cause, .. }) => assert_eq!(cause, expected),
            other => panic!("{schedule}: {other:?}"),
        }
    }
}

#[test]
fn the_days_of_a_job_are_a_clause() {
    assert_eq!(days_in_words(None, Skip, &[]), "");
    assert_eq!(days_in_words(None, Skip, &[-1, 3, -2, 1, 3]), ", only on the 1st, 3rd, 2nd to last and last weekday of the month");
    assert_eq!(days_in_words(Some("de"), Next, &[-1]), ", only on the last working day of the month in the calendar `de`");
    assert_eq!(days_in_words(Some("de"), Next, &[]), ", or on the next working day if the calendar `de` is closed");
}
