//! The notification rules of a job, and the events that they report. Pure. The ledger stores problems and messages.
//!
//! Each kind of problem is reported once for a job, and its end is reported once when a run shows that everything is fine again.

use schemars::JsonSchema;
use serde::ser::SerializeStruct;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::json;
use strum::VariantArray;

use crate::runs::ending;
use crate::time::{DAY_MS, secs_to_ms};
use crate::variants::variants;
use crate::{Reason, Run, RunId, RunState, TimeOfDay, Trigger, UnixMs, limits};

/// A run hangs if this many fires in a row were skipped because of it, and it was due this long ago. Less is an ordinary overlap.
const HUNG_SKIPS_MIN: u64 = 2;
const HUNG_MS_MIN: i64 = 300_000;
/// No run is open for this long: 1,000 years.
const NEVER_MS: i64 = 365_000 * DAY_MS;

/// An event that can send a notification.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize, JsonSchema, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// A run has failed, and has no retries left. With `after_failures`: so many runs in a row.
    Failure,
    /// A run has succeeded after a notification about a problem.
    Recovery,
    /// The job was due, but did not run, because the scheduler was down, no worker was available, or its last run hangs.
    Missed,
    /// A run has not started `late_after_s` after it was due.
    Late,
    /// A run takes longer than `long_running_after_s`.
    LongRunning,
    /// A run has not ended `overdue_after_s` after it was due, or the work of a day is not done at `finish_by`.
    Overdue,
}

impl Event {
    pub const ALL: [Event; Event::VARIANTS.len()] = variants();

    pub fn name(self) -> &'static str {
        match self {
            Event::Failure => "failure",
            Event::Recovery => "recovery",
            Event::Missed => "missed",
            Event::Late => "late",
            Event::LongRunning => "long_running",
            Event::Overdue => "overdue",
        }
    }
}

/// Notification rules. If a field is null, the setting of the folder applies, or of the folders above it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(example = json!({"to": ["ops"], "after_failures": 3}))]
pub struct Notify {
    /// The names of the notification targets. null: the targets of the folder. An empty list: no notifications.
    #[schemars(length(max = limits::NOTIFY_TARGETS_MAX), inner(length(min = 1, max = limits::TARGET_NAME_CHARS_MAX)))]
    pub to: Option<Vec<Box<str>>>,
    /// The events that send a notification. null: `failure`, `recovery`, `missed`, and each event whose time is set below.
    #[schemars(length(max = 6))]
    pub on: Option<Vec<Event>>,
    /// How many occurrences must fail in a row before a `failure` is sent. null: 1.
    #[schemars(range(min = 1, max = limits::AFTER_FAILURES_MAX))]
    pub after_failures: Option<u32>,
    /// A run is `late` if it has not started this many seconds after it was due. null: 60.
    #[schemars(range(min = 1, max = limits::NOTIFY_AFTER_S_MAX))]
    pub late_after_s: Option<u32>,
    /// A run is `long_running` if it takes longer than this, in seconds. null: 3600.
    #[schemars(range(min = 1, max = limits::NOTIFY_AFTER_S_MAX))]
    pub long_running_after_s: Option<u32>,
    /// A run is `overdue` if it has not ended this many seconds after it was due. null: 3600, or never with `finish_by`.
    #[schemars(range(min = 1, max = limits::NOTIFY_AFTER_S_MAX))]
    pub overdue_after_s: Option<u32>,
    /// An alarm that has not ended is sent again after this many seconds. null: never.
    #[schemars(range(min = 1, max = limits::NOTIFY_AFTER_S_MAX))]
    pub remind_after_s: Option<u32>,
    /// The job is `overdue` if its scheduled work is not done by this time of day, in its zone or that of its root. null: no deadline.
    pub finish_by: Option<TimeOfDay>,
}

impl Notify {
    /// The name of a field that is set, and that controllers below level 7 don't know.
    #[doc(hidden)]
    pub fn field_of_level_7(&self) -> Option<&'static str> {
        self.remind_after_s.map(|_| "remind_after_s").or(self.finish_by.map(|_| "finish_by"))
    }
}

impl Serialize for Notify {
    /// Without a reminder and a deadline, the JSON is that of release 3, which refuses unknown fields.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Notify { to, on, after_failures, late_after_s, long_running_after_s, overdue_after_s, remind_after_s, finish_by } = self;
        let has_reminder = remind_after_s.is_some() || !serializer.is_human_readable();
        let has_deadline = finish_by.is_some() || !serializer.is_human_readable();
        let mut notify = serializer.serialize_struct("Notify", 6 + usize::from(has_reminder) + usize::from(has_deadline))?;
        notify.serialize_field("to", to)?;
        notify.serialize_field("on", on)?;
        notify.serialize_field("after_failures", after_failures)?;
        notify.serialize_field("late_after_s", late_after_s)?;
        notify.serialize_field("long_running_after_s", long_running_after_s)?;
        notify.serialize_field("overdue_after_s", overdue_after_s)?;
        if has_reminder {
            notify.serialize_field("remind_after_s", remind_after_s)?;
        }
        if has_deadline {
            notify.serialize_field("finish_by", finish_by)?;
        }
        notify.end()
    }
}

/// The complete rule for a job, combined with those of its folders.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rule {
    pub to: Vec<Box<str>>,
    /// The folder whose settings name `to`. `""` stands for all jobs, None for the job itself.
    pub folder: Option<Box<str>>,
    pub on: Vec<Event>,
    pub after_failures: u32,
    pub late_after_ms: i64,
    pub long_running_after_ms: i64,
    pub overdue_after_ms: i64,
    pub remind_after_ms: Option<i64>,
}

impl Rule {
    /// `layers` has the settings of the job, then those of its folders, the innermost first. For each field, the first value counts. None
    /// if nobody wants notifications.
    pub fn of(layers: &[(Option<&str>, Notify)]) -> Option<Rule> {
        let (folder, to) = layers.iter().find_map(|(folder, layer)| Some((*folder, layer.to.clone()?)))?;
        let first = |field: fn(&Notify) -> Option<u32>| layers.iter().find_map(|(_, layer)| field(layer));
        let late = first(|layer| layer.late_after_s);
        let long_running = first(|layer| layer.long_running_after_s);
        let overdue = first(|layer| layer.overdue_after_s);
        let has_deadline = layers.iter().any(|(_, layer)| layer.finish_by.is_some());
        let on = layers.iter().find_map(|(_, layer)| layer.on.clone()).unwrap_or_else(|| {
            let timed = [(Event::Late, late), (Event::LongRunning, long_running), (Event::Overdue, overdue)];
            let timed = timed.into_iter().filter(|(event, after_s)| after_s.is_some() || has_deadline && *event == Event::Overdue);
            [Event::Failure, Event::Recovery, Event::Missed].into_iter().chain(timed.map(|(event, _)| event)).collect()
        });
        let ms = |after_s: Option<u32>, default_s: u32| secs_to_ms(after_s.unwrap_or(default_s));
        (!to.is_empty() && !on.is_empty()).then(|| Rule {
            to,
            folder: folder.map(Into::into),
            on,
            after_failures: first(|layer| layer.after_failures).unwrap_or(1),
            late_after_ms: ms(late, limits::LATE_AFTER_S_DEFAULT),
            long_running_after_ms: ms(long_running, limits::LONG_RUNNING_AFTER_S_DEFAULT),
            overdue_after_ms: if has_deadline && overdue.is_none() { NEVER_MS } else { ms(overdue, limits::OVERDUE_AFTER_S_DEFAULT) },
            remind_after_ms: first(|layer| layer.remind_after_s).map(secs_to_ms),
        })
    }

    /// The time problems of a run, open or ended: it is late, or it takes too long.
    pub fn out_of_time(&self, run: &Run, now: UnixMs) -> impl Iterator<Item = Event> + use<> {
        let end = run.finished_at.unwrap_or(now);
        // A retry is always late, and a resumed run also overdue. The failure before it is reported instead.
        let is_resumed = run.trigger == Trigger::Resume || run.flow.as_ref().is_some_and(|place| place.resumes > 0);
        let turn = ending::released_at(run).unwrap_or(run.scheduled_at);
        let is_late = run.trigger != Trigger::Retry && !is_resumed && run.started_at.unwrap_or(end).since(turn) > self.late_after_ms;
        let is_long = run.started_at.is_some_and(|started| end.since(started) > self.long_running_after_ms);
        let is_overdue = !is_resumed && end.since(run.scheduled_at) > self.overdue_after_ms;
        let found = [(Event::Late, is_late), (Event::LongRunning, is_long), (Event::Overdue, is_overdue)];
        let on = self.on.clone();
        found.into_iter().filter(move |(event, is_so)| *is_so && on.contains(event)).map(|(event, _)| event)
    }
}

/// The problems of a job that were reported. From level 7 on, [`crate::JobHealth`] counts the failures and decides about their end.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct JobTrouble {
    /// The number of consecutive failures.
    pub failures: u32,
    /// The reported events that are not over. `Recovery` stands for events that may be reported again.
    pub told: Vec<Event>,
    /// The last failed run, or the flow in which a later step has failed.
    pub run: Option<RunId>,
    /// See [`Rule`].
    pub folder: Option<Box<str>>,
}

impl JobTrouble {
    /// Whether the end of a run can cause a message. `is_in_trouble` tells whether its job has a problem. For most runs the answer is no,
    /// and nothing else is checked.
    pub fn may_concern(run: &Run, is_in_trouble: bool) -> bool {
        match run.state {
            RunState::Succeeded => is_in_trouble || run.trigger == Trigger::CatchUp,
            RunState::Failed | RunState::TimedOut | RunState::Lost => true,
            RunState::Skipped => ending::is_missed(run),
            _ => false,
        }
    }

    /// Handles the end of a run that is not retried. Returns the events to report.
    pub fn ended(&mut self, run: &Run, rule: &Rule) -> Vec<Event> {
        self.ended_after(run, rule, false)
    }

    /// Like `ended`. A run that has hung is no recovery from that, so a job that always hangs is reported only once.
    #[doc(hidden)]
    pub fn ended_after(&mut self, run: &Run, rule: &Rule, has_hung: bool) -> Vec<Event> {
        let end = run.finished_at.unwrap_or(run.scheduled_at);
        match run.state {
            RunState::Failed | RunState::TimedOut | RunState::Lost => {
                self.failures = self.failures.saturating_add(1);
                self.run = Some(run.id);
                if self.failures >= rule.after_failures { self.begin(Event::Failure, rule) } else { Vec::new() }
            }
            RunState::Skipped => self.begin(Event::Missed, rule),
            RunState::Succeeded => {
                self.failures = 0;
                let is_still: Vec<Event> = rule.out_of_time(run, end).collect();
                let was_told = !self.told.is_empty();
                self.told.retain(|event| is_still.contains(event) || has_hung && *event == Event::Missed);
                let is_over = was_told && self.told.is_empty() && is_still.is_empty() && rule.on.contains(&Event::Recovery);
                let new = is_still.into_iter().flat_map(|event| self.begin(event, rule)).collect();
                if is_over { vec![Event::Recovery] } else { new }
            }
            _ => Vec::new(),
        }
    }

    /// Notes a problem. Returns it if it is new and a rule asks for it.
    pub fn begin(&mut self, event: Event, rule: &Rule) -> Vec<Event> {
        if !rule.on.contains(&event) || self.told.contains(&event) {
            return Vec::new();
        }
        self.told.push(event);
        self.folder.clone_from(&rule.folder);
        vec![event]
    }

    /// Lets each problem be reported again, for targets that don't know it. The recovery is still reported.
    #[doc(hidden)]
    pub fn tell_again(&mut self) {
        self.told = vec![Event::Recovery];
    }

    pub fn is_over(&self) -> bool {
        self.failures == 0 && self.told.is_empty()
    }
}

/// The fires of a job that were skipped because of one open run and its retries.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Overlaps {
    /// When the open run was due.
    pub due: UnixMs,
    pub count: u64,
}

impl Overlaps {
    /// Whether a run was skipped because of an open one.
    pub fn concerns(run: &Run) -> bool {
        run.state == RunState::Skipped && matches!(run.reason, Some(Reason::Overlap | Reason::QueueFull))
    }

    pub fn is_hung(self, now: UnixMs) -> bool {
        self.count >= HUNG_SKIPS_MIN && now.since(self.due) >= HUNG_MS_MIN
    }
}

/// A trouble of the cluster, in a notification.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClusterTrouble {
    /// A fixed code for programs.
    pub code: Box<str>,
    pub since: UnixMs,
    /// A sentence that describes the problem.
    pub sentence: Box<str>,
    /// The recommended action.
    pub advice: Box<str>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::JobId;

    const DUE: UnixMs = UnixMs(1_790_000_000_000);

    fn rule(notify: Notify) -> Rule {
        Rule::of(&[(None, Notify { to: Some(vec!["ops".into()]), ..notify })]).unwrap()
    }

    /// A run that started and ended this many seconds after it was due.
    fn run(state: RunState, started_s: i64, finished_s: i64) -> Run {
        Run {
            job_name: "a/b".into(),
            reason: (state == RunState::Skipped).then_some(Reason::Missed),
            started_at: (state != RunState::Skipped).then_some(DUE + started_s * 1_000),
            finished_at: Some(DUE + finished_s * 1_000),
            ..Run::blank(RunId(uuid::Uuid::from_u128(1)), JobId(1), Trigger::Schedule, DUE, state)
        }
    }

    /// The events that are reported after each run.
    fn told(rule: &Rule, runs: &[Run]) -> Vec<Vec<Event>> {
        let mut trouble = JobTrouble::default();
        runs.iter().map(|run| trouble.ended(run, rule)).collect()
    }

    #[test]
    fn each_field_comes_from_the_nearest_job_or_folder_that_sets_it() {
        let to = |names: &[&str]| Some(names.iter().map(|name| Box::from(*name)).collect());
        let job = Notify { after_failures: Some(3), ..Notify::default() };
        let inner = Notify { to: to(&["ops"]), late_after_s: Some(5), ..Notify::default() };
        let outer = Notify { to: to(&["boss"]), after_failures: Some(9), on: Some(vec![Event::Failure]), ..Notify::default() };
        let rule = Rule::of(&[(None, job.clone()), (Some("a/b"), inner.clone()), (Some("a"), outer)]).unwrap();
        assert_eq!((&*rule.to, rule.folder.as_deref(), rule.after_failures), (&["ops".into()][..], Some("a/b"), 3));
        assert_eq!((rule.on, rule.late_after_ms), (vec![Event::Failure], 5_000));
        let by_default = Rule::of(&[(None, job.clone()), (Some("a"), inner.clone())]).unwrap().on;
        assert_eq!(by_default, [Event::Failure, Event::Recovery, Event::Missed, Event::Late]);
        assert_eq!(Rule::of(&[(None, job)]), None, "nobody is named");
        assert_eq!(Rule::of(&[(None, Notify { to: to(&[]), ..Notify::default() }), (Some("a"), inner)]), None, "the job wants nobody told");
    }

    #[test]
    fn a_failure_and_its_recovery_are_each_reported_once() {
        let (good, bad) = (run(RunState::Succeeded, 0, 1), run(RunState::Failed, 0, 1));
        let runs = [good.clone(), bad.clone(), bad.clone(), bad.clone(), good.clone(), good.clone(), bad.clone()];
        let (failure, recovery, nothing) = (vec![Event::Failure], vec![Event::Recovery], Vec::new);
        let expected = [nothing(), failure.clone(), nothing(), nothing(), recovery.clone(), nothing(), failure.clone()];
        assert_eq!(told(&rule(Notify::default()), &runs), expected);
        let third = rule(Notify { after_failures: Some(3), ..Notify::default() });
        assert_eq!(told(&third, &runs), [nothing(), nothing(), nothing(), failure.clone(), recovery, nothing(), nothing()]);
        let quiet = rule(Notify { on: Some(vec![Event::Failure]), ..Notify::default() });
        assert_eq!(told(&quiet, &[bad.clone(), good.clone(), bad]), [failure.clone(), nothing(), failure]);
        assert_eq!(told(&third, &[good]), [nothing()]);
    }

    #[test]
    fn failed_timed_out_and_lost_runs_are_failures_and_missed_runs_are_separate() {
        for state in [RunState::Failed, RunState::TimedOut, RunState::Lost] {
            assert_eq!(told(&rule(Notify::default()), &[run(state, 0, 1)]), [[Event::Failure]], "{state:?}");
        }
        let runs = [RunState::Skipped, RunState::Failed, RunState::Skipped, RunState::Cancelled, RunState::Succeeded];
        let expected = [vec![Event::Missed], vec![Event::Failure], vec![], vec![], vec![Event::Recovery]];
        assert_eq!(told(&rule(Notify::default()), &runs.map(|state| run(state, 0, 1))), expected);
        let overlapped = Run { reason: Some(Reason::Overlap), ..run(RunState::Skipped, 0, 0) };
        assert!(!JobTrouble::may_concern(&overlapped, true) && JobTrouble::may_concern(&run(RunState::Skipped, 0, 0), false));
        assert!(
            !JobTrouble::may_concern(&run(RunState::Succeeded, 0, 1), false)
                && JobTrouble::may_concern(&run(RunState::Succeeded, 0, 1), true)
        );
    }

    #[test]
    fn a_job_that_is_always_late_is_reported_once_until_it_is_on_time() {
        let rule =
            rule(Notify { late_after_s: Some(10), long_running_after_s: Some(100), overdue_after_s: Some(105), ..Notify::default() });
        let ended = |started_s, finished_s| run(RunState::Succeeded, started_s, finished_s);
        let (late, slow, good) = (ended(11, 12), ended(0, 101), ended(10, 20));
        let runs = [late.clone(), late.clone(), good.clone(), slow.clone(), slow, ended(11, 112), good.clone(), good];
        let expected = [
            vec![Event::Late],
            vec![],
            vec![Event::Recovery],
            vec![Event::LongRunning],
            vec![],
            vec![Event::Late, Event::Overdue],
            vec![Event::Recovery],
            vec![],
        ];
        assert_eq!(told(&rule, &runs), expected);
        let retry = Run { trigger: Trigger::Retry, ..late };
        assert_eq!(told(&rule, &[retry]), [vec![]]);
    }

    #[test]
    fn an_open_run_is_judged_by_the_clock() {
        let rule =
            rule(Notify { late_after_s: Some(10), long_running_after_s: Some(100), overdue_after_s: Some(105), ..Notify::default() });
        let waiting = Run { started_at: None, finished_at: None, ..run(RunState::Queued, 0, 0) };
        let running = Run { finished_at: None, ..run(RunState::Running, 3, 0) };
        let found = |run: &Run, after_s: i64| rule.out_of_time(run, DUE + after_s * 1_000).collect::<Vec<_>>();
        assert_eq!((found(&waiting, 10), found(&waiting, 11)), (vec![], vec![Event::Late]));
        assert_eq!((found(&running, 103), found(&running, 104)), (vec![], vec![Event::LongRunning]));
        assert_eq!(found(&running, 106), [Event::LongRunning, Event::Overdue]);
        assert_eq!(found(&waiting, 106), [Event::Late, Event::Overdue]);
    }
}
