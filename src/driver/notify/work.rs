//! The occurrence behind a run in a message: its day, its result, and the work that is left. Pure.

use serde::Serialize;

use chrono_flow_engine::query::occurrences::deadlines;
use chrono_flow_ledger::{Detail, Ledger, Remark, TimerCount};
use chrono_flow_model::occurrences::advice::{self, Advice};
use chrono_flow_model::schedule::{Due, LocalClock};
use chrono_flow_model::text::cut;
use chrono_flow_model::{Cause, Date, JobSpec, OccurrenceResult, Run, RunState, Times, Trigger, UnixMs};

/// The text has this many characters of each parameter, and of the description. Webhooks get all.
const VALUE_CHARS_MAX: usize = 100;
const DESCRIPTION_CHARS_MAX: usize = 1_000;
const LOST: &str = " But the record of its other steps or parts is lost, so they don't go on.";

#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Work {
    pub job_name: String,
    pub due_at: UnixMs,
    /// The values of `CHRONO_FLOW_DATE` and `CHRONO_FLOW_TIME_ZONE`.
    pub date: Date,
    pub time_zone: &'static str,
    pub result: OccurrenceResult,
    pub cause: Option<Cause>,
    pub description: Option<String>,
    /// In a recovery, and in the report of a backfill: the times that are not done.
    pub not_done: Vec<Times>,
    /// The deadline of `finish_by` that the message is about.
    pub deadline: Option<UnixMs>,
    /// In a digest: all timers and deliveries of the job that are not done.
    pub timers: Option<TimerCount>,
    #[serde(skip)]
    pub(super) remark: Option<Remark>,
    /// The command that gets the work done, if any is left.
    #[serde(skip)]
    pub(super) advice: Option<Advice>,
    /// The day and the parameters, as sentences. Each begins with a blank. For a deadline, the whole text.
    #[serde(skip)]
    facts: String,
    #[serde(skip)]
    reminder: String,
}

impl Work {
    pub(super) fn of(ledger: &Ledger, run: &Run, detail: &Detail) -> Work {
        let root = ledger.packed_job(ledger.graph().root_of(run.job_id));
        let due = Due { at: run.scheduled_at, moved_from: detail.moved_from };
        let origin = root.map_or(due.at, |root| ledger.days().origin_of(root, due, detail.found_by));
        let clock = root.map_or_else(|| LocalClock::of(&JobSpec::default()), |root| ledger.days().clock_of(root, due.at, detail.found_by));
        let not_done = match &detail.remark {
            // A message can wait for longer than a repair takes.
            Some(Remark::Left(left)) => Vec::from_iter(
                left.iter().copied().filter(|it| it.first != it.last || !ledger.occurrences().is_repaired(run.job_id, it.last)),
            ),
            Some(Remark::Backfill { times, .. }) => times.iter().copied().map(Times::one).collect(),
            _ => Vec::new(),
        };

        let mut facts = format!(" It is the work for {} ({}).", clock.date_and_time(origin), clock.zone_name());
        if let Some(first) = run.skipped_from {
            facts = format!(
                " They are the work for {} to {} ({}).",
                clock.date_and_time(first),
                clock.date_and_time(origin),
                clock.zone_name()
            );
        }
        if detail.verdict.cause == Some(Cause::NoRecord) && run.state == RunState::Succeeded {
            facts.insert_str(0, LOST);
        }
        facts.extend(detail.key.as_deref().map(|key| format!(" Key: {}.", quoted(key))));
        let parameters = Vec::from_iter(detail.parameters.iter().map(|(name, value)| format!("{name}={}", quoted(value))));
        if !parameters.is_empty() {
            facts += &format!(" Parameters: {}.", parameters.join(", "));
        }
        facts += &remark_in_words(detail.remark.as_ref(), &not_done, clock);
        let judged = if let Some(Remark::Deadline(judged)) = &detail.remark { Some(judged) } else { None };
        Work {
            job_name: run.job_name.clone(),
            due_at: due.at,
            date: clock.date(origin),
            time_zone: clock.zone_name(),
            result: detail.verdict.result,
            cause: detail.verdict.cause,
            description: ledger.job(run.job_id).and_then(|job| job.spec.description).map(String::from),
            not_done,
            deadline: judged.map(|judged| judged.day.deadline),
            timers: if let Some(Remark::Timers(_, count)) = &detail.remark { Some(count.clone()) } else { None },
            remark: detail.remark.clone(),
            advice: advise(ledger, run, detail, clock.date(origin)),
            facts: judged.map_or(facts, |judged| deadlines::in_words(ledger, judged, clock)),
            reminder: reminder(detail, clock).unwrap_or_default(),
        }
    }

    /// The text for a message that is about no real run.
    pub(super) fn without_run(&self) -> Option<&'static str> {
        match self.remark.as_ref()? {
            Remark::CutOff => Some("A job before it in another folder was paused or deleted. It gets no runs while that lasts."),
            Remark::Inherited => Some("This began before an upgrade or a restore, and the job has not recovered."),
            Remark::TimersDone => Some("All its timers and deliveries that were not done have been repeated, or marked as done."),
            Remark::TimersDismissed(_) => Some("Somebody has given up its timers and deliveries that were not done. They stay undone."),
            Remark::Backfill { times, .. } if times.is_empty() => Some("They failed before an upgrade. `job history` lists them."),
            Remark::Left(_) | Remark::Overtaken | Remark::Backfill { .. } | Remark::Deadline(_) | Remark::Timers(..) => None,
            Remark::BesideDueTime | Remark::Displaced => None,
        }
    }

    /// Completes the text about the run.
    pub(super) fn text(&self, of_run: String) -> String {
        let of_run = match self.remark {
            Some(Remark::Deadline(_)) => String::new(),
            Some(Remark::Displaced) => "`overlap` skipped or stopped it for a manual run, a timer or a delivery.".to_owned(),
            _ => of_run,
        };
        let digest = self.timers.as_ref().map(digest_in_words).unwrap_or_default();
        self.without_run().map_or(digest + &of_run + &self.facts, str::to_owned) + &self.reminder
    }

    /// Whether its run is only an example: in a digest of timers, and in the report of a backfill that has left several times undone.
    pub(super) fn is_about_several(&self) -> bool {
        matches!(self.remark, Some(Remark::Timers(..) | Remark::Backfill { count: 2.., .. }))
    }

    pub(super) fn is_displaced(&self) -> bool {
        self.remark == Some(Remark::Displaced)
    }

    pub(super) fn is_notice(&self) -> bool {
        self.remark.as_ref().is_some_and(Remark::is_notice)
    }

    /// The description, as a last paragraph.
    pub(super) fn paragraph(&self) -> Option<String> {
        Some(format!("\n\n{}", cut(self.description.as_ref()?, DESCRIPTION_CHARS_MAX)))
    }
}

/// `date` is the day that the work is for.
fn advise(ledger: &Ledger, run: &Run, detail: &Detail, date: Date) -> Option<Advice> {
    let name = ledger.packed_job(run.job_id)?.head().name;
    let root = ledger.job(ledger.graph().root_of(run.job_id))?;
    match &detail.remark {
        Some(Remark::Timers(..)) => {
            let health = ledger.occurrences().whole_health(run.job_id).unwrap_or_default();
            return Some(Advice::repair(name, advice::Work::all(health.left())));
        }
        Some(Remark::Backfill { count: count @ 2.., times }) => {
            let undone = Times { first: *times.iter().min()?, last: *times.iter().max()?, count: *count };
            return Some(Advice::repair(name, advice::Work::all([undone])));
        }
        // The run of such a message is a stand-in, which the history does not have.
        Some(Remark::Deadline(judged)) if judged.work.run.is_none() => return None,
        _ => {}
    }

    let verdict = detail.verdict;
    if verdict.result == OccurrenceResult::Open || !verdict.has_work_left() {
        return None;
    }
    match run.skipped_from {
        // A backfill takes unknown times only with `--only all`, which would run them again for a second reader.
        Some(_) if verdict.result == OccurrenceResult::Unknown => return Some(Advice::repair(name, advice::Work::Run(run.id))),
        Some(first) => return Some(Advice::backfill(root.id, first, run.scheduled_at)),
        None => {}
    }
    let is_of_schedule = detail.key.is_none() && run.trigger != Trigger::Manual;
    if is_of_schedule && advice::is_only_fire_of_day(&root, detail.moved_from.unwrap_or(run.scheduled_at)) {
        return Some(Advice::repair(name, advice::Work::Day(date)));
    }
    Some(Advice::repair(name, advice::Work::Run(run.id)))
}

fn digest_in_words(TimerCount { count, new, keys }: &TimerCount) -> String {
    let named = Vec::from_iter(keys.iter().map(|key| quoted(key))).join(", ");
    let more = if *count > keys.len() as u64 { ", and more" } else { "" };
    let keys = if keys.is_empty() { String::new() } else { format!(" Keys: {named}{more}.") };
    // The ledger has one count for both, and work with an unknown result may be done.
    format!("Not done, or result unknown: {}, {new} of them new.{keys} The last problem: ", timers_in_words(*count))
}

pub(super) fn timers_in_words(count: u64) -> String {
    if count == 1 { "1 timer or delivery".to_owned() } else { format!("{count} timers or deliveries") }
}

fn reminder(detail: &Detail, clock: LocalClock) -> Option<String> {
    let since = clock.date_and_time(detail.alarm_since?);
    let is_open = detail.verdict.result == OccurrenceResult::Open && !matches!(detail.remark, Some(Remark::Deadline(_)));
    let doubt = if is_open { " That run may have ended since. The alarm ends when work is done in time." } else { "" };
    Some(format!(" This is a reminder. The alarm has been open since {since}.{doubt}"))
}

fn remark_in_words(remark: Option<&Remark>, not_done: &[Times], clock: LocalClock) -> String {
    let name = |times: &Times| match times.count {
        _ if times.first == times.last => clock.date_and_time(times.last),
        count => format!("{count} of the times from {} to {}", clock.date_and_time(times.first), clock.date_and_time(times.last)),
    };
    let named = Vec::from_iter(not_done.iter().map(name)).join(", ");
    match remark {
        Some(Remark::Left(_)) if !not_done.is_empty() => format!(" Still not done, or unknown: {named}."),
        Some(Remark::Overtaken) => " A later time is done, so no recovery will follow.".into(),
        Some(Remark::BesideDueTime) => " It was a manual run with other parameters than the schedule's, so no recovery will follow.".into(),
        Some(Remark::Displaced) => " That work is not done. This opens no alarm, so no recovery will follow.".into(),
        Some(Remark::Backfill { count, times }) => {
            let more = if *count > times.len() as u64 { ", and more" } else { "" };
            format!(" The backfill has ended. Not done: {named}{more}.")
        }
        Some(Remark::Left(_) | Remark::CutOff | Remark::Inherited | Remark::Deadline(_)) | None => String::new(),
        Some(Remark::Timers(..) | Remark::TimersDone | Remark::TimersDismissed(_)) => String::new(),
    }
}

/// A value on one line. `{:?}` would also escape the combining marks of many scripts.
fn quoted(value: &str) -> String {
    let escaped = |c: char| if c.is_control() || c == '"' { c.escape_default().to_string() } else { c.to_string() };
    format!("\"{}\"", String::from_iter(cut(value, VALUE_CHARS_MAX).chars().map(escaped)))
}
