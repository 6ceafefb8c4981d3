//! The likely mistakes in the `notify.finish_by` of a job. That of a folder may well cover jobs to which it means nothing.

use chrono_flow_model::schedule::{LocalClock, Schedule};
use chrono_flow_model::time::{HOUR_MS, secs_to_ms};
use chrono_flow_model::{Code, Event, Job, TimeOfDay, UnixMs, Warning};

use super::ties::{Around, root};

/// The deadline is compared with this many coming runs.
const RUNS_READ: usize = 4;
/// Runs that are further apart belong to different days.
const DAY_MS_MIN: i64 = 22 * HOUR_MS;

pub fn warning(job: &Job, around: &dyn Around, now: UnixMs) -> Option<Warning> {
    let time = job.spec.notify.finish_by?;
    let root = job.spec.after.first().map_or_else(|| Some(job.clone()), |edge| root(&edge.job, around));
    let of_root =
        root.filter(|root| root.spec.after.is_empty()).and_then(|root| unscheduled(&root).or_else(|| early(&root, time, around, now)));
    Some(of_root.or_else(|| untold(job))?.at("notify.finish_by"))
}

fn unscheduled(root: &Job) -> Option<Warning> {
    let text =
        format!("`finish_by` is never judged, because `{}` has no schedule, and manual runs and timers don't count.", root.spec.name);
    (root.spec.schedule.is_none() && root.spec.at.is_none())
        .then(|| Code::DeadlineUnused.warn(text, "Add a schedule, or use `notify.overdue_after_s`."))
}

fn untold(job: &Job) -> Option<Warning> {
    let text = "Nobody hears of a missed `finish_by`, because `notify.on` lacks `overdue`.";
    (!job.spec.notify.on.as_ref()?.contains(&Event::Overdue)).then(|| Code::DeadlineUnused.warn(text, "Add `overdue` to `notify.on`."))
}

/// For a job that runs at most once a day.
fn early(root: &Job, time: TimeOfDay, around: &dyn Around, now: UnixMs) -> Option<Warning> {
    let daily = Schedule::parse(&time.daily(), Some(LocalClock::of(&root.spec).zone_name()), 0, now).ok()?;
    let runs = Vec::from_iter(around.agenda(root)?.without_skips().runs(now, now).map(|due| due.at).take(RUNS_READ));
    if runs.windows(2).any(|pair| pair[1].since(pair[0]) < DAY_MS_MIN) {
        return None;
    }
    let text = match runs.iter().filter_map(|due| Some(daily.next_after(*due - 1)?.since(*due))).max()? {
        0 => format!("The work is due at {time}, so it can't be done by then. It counts for the deadline of the next day."),
        room_ms if room_ms <= secs_to_ms(root.spec.jitter_s) => format!("`jitter_s` can delay the start beyond {time}."),
        _ => return None,
    };
    Some(Code::DeadlineTooEarly.warn(text, "Start earlier, or set a later `finish_by`."))
}
