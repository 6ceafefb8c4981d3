//! Reaches the limits of the ledger in one entry. That makes all later snapshots large, so few histories do it, and only near their end.

use chrono_flow_ledger::{CalendarCommand, Command, Ledger, NotificationUpdate};
use chrono_flow_model::settings::ANNOUNCEMENTS;
use chrono_flow_model::{Announcements, BackfillAction, Notify, SkipOrder, UnixMs, limits};

use super::{Action, alarms, calendars, settings};
use crate::world::{DAY_MS, TARGETS, World};

pub const FLOODS: [Action; 7] = [messages, messages, messages, messages, backfills, skips, many_calendars];

/// A target is full with 2,000 messages. Each trouble makes two: at its beginning, and at its end.
const TROUBLES: usize = 1_100;

fn messages(world: &mut World, _: &Ledger, entry: &mut Vec<Command>) {
    // Jobs must fail and recover while the target is full.
    world.style.failures = 50;
    let at = world.now;
    let targets = vec![world.dice.pick(&["chat", "pager"]).into()];
    let notify = Notify { to: Some(TARGETS.map(Into::into).to_vec()), ..Notify::default() };
    let announcements = Announcements { notify, cluster_to: targets, heartbeat_url: None };
    entry.push(settings::set(world, ANNOUNCEMENTS.name, "", &announcements));
    // With twice as many, all folders share the message that counts the others.
    for _ in 0..world.dice.pick(&[1, 1, 1, 2]) {
        let troubles = (0..TROUBLES).map(|number| alarms::trouble(number.to_string(), at)).collect();
        entry.push(Command::Tell(NotificationUpdate::Cluster { at, troubles }));
        entry.push(Command::Tell(NotificationUpdate::Cluster { at, troubles: Vec::new() }));
    }
}

/// Starts more backfills than may be open, and cancels them, until more have ended than are kept.
fn backfills(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    for _ in 0..=limits::ENDED_BACKFILLS_MAX / limits::OPEN_BACKFILLS_MAX {
        let mut cancellations = Vec::new();
        for number in 0..limits::OPEN_BACKFILLS_MAX as i64 + 5 {
            let Some(job) = world.job(ledger).map(|job| job.head()) else { return };
            let backfill = Box::new(calendars::new_backfill(world, &job, UnixMs(number), UnixMs(number + 1)));
            cancellations.push(Command::Calendar(CalendarCommand::Steer {
                request: world.dice.request(),
                at: world.now,
                backfill: backfill.id,
                action: BackfillAction::Cancel,
                cause: None,
            }));
            let request = world.dice.request();
            entry.push(Command::Calendar(CalendarCommand::StartBackfill { request, backfill, revision: job.revision, took_ms: 0 }));
        }
        entry.extend(cancellations);
    }
}

fn skips(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let job_id = world.root(ledger);
    for number in 0..=limits::SKIPS_MAX as i64 {
        let order = SkipOrder { job_id, at: world.now + DAY_MS + number, moved_from: None, author: "ann".into() };
        entry.push(Command::Calendar(CalendarCommand::Skip { request: world.dice.request(), order, is_undone: false }));
    }
}

fn many_calendars(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    // The last folders still have their reserves.
    let names = (0..limits::CALENDARS_MAX).map(|number| format!("a/{number}")).chain(["a/more".into(), "c/first".into()]);
    for name in names {
        entry.push(Command::Calendar(CalendarCommand::Write {
            request: world.dice.request(),
            beyond: ledger.watermark(),
            author: "ann".into(),
            name,
            expected: None,
            calendar: Some(Box::default()),
        }));
    }
}
