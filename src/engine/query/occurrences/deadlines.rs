//! The instants of `notify.finish_by`, and the state of each deadline in words (PROTOCOL K6). Pure.

use chrono_flow_ledger::Ledger;
use chrono_flow_ledger::deadline::{Day, DeadlineUpdate, DueWork, Judged, Watch};
use chrono_flow_model::jobs::folder::{lies_in, split};
use chrono_flow_model::rights::grant::covers;
use chrono_flow_model::schedule::{LocalClock, Schedule};
use chrono_flow_model::time::HOUR_MS;
use chrono_flow_model::{Deadline, DeadlineState, JobId, OccurrenceResult, TimeOfDay, UnixMs};

use crate::query::search;

/// The report of work that has ended in time may be under way for this long.
const REPORT_MS: i64 = 1_000;
/// A deadline that has passed is shown for this long.
const SHOWN_MS: i64 = 12 * HOUR_MS;
/// No two deadlines are further apart, even where a zone skips a date.
const DAY_MS_MAX: i64 = 50 * HOUR_MS;

/// The day that has this instant. When the clocks change, a deadline comes once, like a daily job.
pub fn day_at(watch: &Watch, at: UnixMs) -> Option<Day> {
    let daily = Schedule::parse(&watch.time.daily(), Some(&watch.zone), 0, at).ok()?;
    Some(Day { since: daily.last_between(at - DAY_MS_MAX, at, 1).pop()?, deadline: daily.next_after(at)? })
}

/// The first day of a rule. It has passed if the scheduler was down since the rule was set.
fn first_day(watch: &Watch, now: UnixMs) -> Option<Day> {
    let today = day_at(watch, now)?;
    if watch.set_at.is_some_and(|at| at < today.since) { day_at(watch, today.since - 1) } else { Some(today) }
}

/// The news for the ledger at this time.
pub fn updates(ledger: &Ledger, now: UnixMs) -> impl Iterator<Item = (JobId, u64, DeadlineUpdate)> {
    ledger.watches().iter().filter_map(move |(job, watch)| Some((job, watch.version, update(ledger, job, watch, now)?)))
}

fn update(ledger: &Ledger, job: JobId, watch: &Watch, now: UnixMs) -> Option<DeadlineUpdate> {
    let day = match watch.day {
        None => return first_day(watch, now).map(DeadlineUpdate::Begin),
        // A clock was far ahead.
        Some(day) if now + HOUR_MS < day.since => return day_at(watch, now).map(DeadlineUpdate::Begin),
        Some(day) if now < day.deadline + REPORT_MS => return None,
        Some(day) => day,
    };
    let today = day_at(watch, now)?;
    // The further days of a long outage are judged as one.
    let is_behind = today.since > day.deadline;
    if !is_behind && ledger.occurrences().lacks_results(job, day) {
        return None;
    }
    let next = Day { since: day.deadline, deadline: if is_behind { today.since } else { today.deadline } };
    Some(DeadlineUpdate::Judge { next, undecided: undecided(ledger, job, day) })
}

/// The first fire of this day that has no fate yet.
fn undecided(ledger: &Ledger, job: JobId, day: Day) -> Option<UnixMs> {
    let root = ledger.graph().root_of(job);
    let decided =
        Some(ledger.decided_up_to(root)).filter(|decided| *decided < day.deadline && !ledger.occurrences().is_for_failure(job))?;
    let root = search::as_it_fires(ledger, ledger.packed_job(root)?);
    search::next_run(ledger, &root, decided.max(day.since - 1)).filter(|due| day.contains(*due))
}

#[derive(Clone, PartialEq, Debug, Default)]
pub struct DeadlineQuery {
    pub folder: Option<String>,
    /// The folders that the caller may see. None for all.
    pub within: Option<Vec<String>>,
    pub limit: usize,
}

/// Those that are overdue come first, then the others by their time.
pub fn list(ledger: &Ledger, query: &DeadlineQuery, now: UnixMs) -> Vec<Deadline> {
    let is_wanted = |job: JobId| {
        let is_in = |folder: &String| ledger.packed_job(job).is_some_and(|job| covers(folder, job.head().name));
        query.folder.iter().all(is_in) && query.within.as_ref().is_none_or(|folders| folders.iter().any(is_in))
    };
    let place = |(job, watch): (JobId, &Watch)| {
        let day = recent(watch, now).map(|last| last.day).or(watch.day);
        (!watch.is_overdue(), day.map_or(UnixMs::MAX, |day| day.deadline), job)
    };
    let mut places = Vec::from_iter(ledger.watches().iter().filter(|(job, _)| is_wanted(*job)).map(place));
    if places.len() > query.limit {
        places.select_nth_unstable(query.limit);
        places.truncate(query.limit);
    }
    places.sort_unstable();
    places.into_iter().filter_map(|(.., job)| of_job(ledger, job, now)).collect()
}

/// The last deadline, if it matters more than the next.
fn recent(watch: &Watch, now: UnixMs) -> Option<Judged> {
    let is_of_rule = |last: &Judged| watch.day.is_some_and(|day| day.since == last.day.deadline);
    watch.last.filter(|last| watch.is_overdue() || is_of_rule(last) && now.since(last.day.deadline) < SHOWN_MS)
}

pub fn of_job(ledger: &Ledger, job: JobId, now: UnixMs) -> Option<Deadline> {
    let watch = ledger.watches().of(job)?;
    let clock = LocalClock::named(&watch.zone)?;
    let (day, state, work) = match recent(watch, now) {
        Some(last) => (last.day, state_of(&last), Some(last.work)),
        None => {
            let day = watch.day.or_else(|| first_day(watch, now))?;
            let work = ledger.occurrences().deciding_work(job, day);
            let state = match work {
                _ if watch.day.is_none() || ledger.occurrences().lacks_results(job, day) || undecided(ledger, job, day).is_some() => {
                    DeadlineState::Pending
                }
                Some(work) if work.done_at().is_some_and(|done| done <= day.deadline) => DeadlineState::Met,
                Some(_) => DeadlineState::Pending,
                None => DeadlineState::NotDue,
            };
            (day, state, work)
        }
    };
    Some(Deadline {
        job_id: job,
        job_name: ledger.packed_job(job)?.head().name.to_owned(),
        finish_by: watch.time,
        time_zone: watch.zone.to_string(),
        since: day.since,
        at: day.deadline,
        state,
        text: text(ledger, state, day, work, clock),
        due_at: work.map(|work| work.due_in(day)),
        run_id: work.and_then(|work| work.run),
        done_at: work.and_then(|work| work.done_at()),
        usual_end: usual_end(watch, clock),
    })
}

fn state_of(judged: &Judged) -> DeadlineState {
    match judged.work.done_at() {
        _ if judged.is_met => DeadlineState::Met,
        Some(_) => DeadlineState::Late,
        None => DeadlineState::Overdue,
    }
}

/// The end that is nearest to all others. Unlike a plain median, that also works around midnight.
fn usual_end(watch: &Watch, clock: LocalClock) -> Option<TimeOfDay> {
    let ends = Vec::from_iter(watch.ends.iter().rev().map(|end| clock.time(*end)));
    let median = ends.iter().min_by_key(|one| ends.iter().map(|other| one.distance_s(*other)).sum::<u32>())?;
    Some(median.as_exact_as(watch.time))
}

/// The text of a message.
pub fn in_words(ledger: &Ledger, judged: &Judged, clock: LocalClock) -> String {
    text(ledger, state_of(judged), judged.day, Some(judged.work), clock)
}

fn text(ledger: &Ledger, state: DeadlineState, day: Day, work: Option<DueWork>, clock: LocalClock) -> String {
    let start = match state {
        DeadlineState::Pending => "It must be done by",
        DeadlineState::Met => "It has met its deadline of",
        DeadlineState::Overdue | DeadlineState::Late => "It was not done by",
        DeadlineState::NotDue => "No work is due for its deadline of",
    };
    let cause = work.map_or(String::new(), |work| format!(" {}", cause(ledger, work, day, clock)));
    format!("{start} {} ({}).{cause}", clock.date_and_time(day.deadline), clock.zone_name())
}

fn cause(ledger: &Ledger, work: DueWork, day: Day, clock: LocalClock) -> String {
    let due = clock.date_and_time(work.due_in(day));
    match (work.done_at(), work.verdict.result) {
        (Some(done), _) => format!("The work due at {due} was done at {}.", clock.date_and_time(done)),
        _ if work.verdict.is_idle() && work.verdict.step > 0 => format!("A later step had nothing to do, last at {due}."),
        _ if work.verdict.is_idle() => format!("There was nothing to do, last at {due}."),
        _ if work.run.is_none() => format!("The scheduler has not started the work that was due at {due}."),
        (_, OccurrenceResult::Open) => format!("The work due at {due} has not ended."),
        (_, OccurrenceResult::Unknown) => format!("The work due at {due} may not be done. {}", sentence(ledger, work)),
        _ => format!("The work due at {due} is not done. {}", sentence(ledger, work)),
    }
}

/// Names the step with the cause, while the ledger keeps its flow.
fn sentence(ledger: &Ledger, work: DueWork) -> String {
    let step = || {
        let flow = ledger.group(ledger.flow_of(work.run?)?)?;
        let name = ledger.packed_job(flow.members.get(work.verdict.step as usize)?.job)?.head().name;
        // The readers of the root may have no rights outside its folder.
        let folder = split(ledger.packed_job(flow.job())?.head().name).0;
        (folder.is_empty() || lies_in(name, folder)).then_some(name)
    };
    work.verdict.sentence((work.verdict.step > 0).then(step).flatten())
}
