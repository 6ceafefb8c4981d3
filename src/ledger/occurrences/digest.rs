//! The timers and deliveries that are not done, and what the targets of their jobs have heard of them (PROTOCOL K7).

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::maps::read_map;
use chrono_flow_model::{Event, JobId, Rule, Run, RunId, Times, Undone, UnixMs, Verdict};

use super::report::{Remark, Report, TimerCount};

/// A job lists this many. Those with the oldest due times are only counted.
const LISTED_MAX: usize = 1_000;
/// A message names this many keys.
const NAMED_MAX: usize = 10;
/// The pause between two messages is the age of the alarm, within these limits.
const PAUSE_MS_MIN: i64 = 60_000;
const PAUSE_MS_MAX: i64 = 3_600_000;

/// A due time and a key.
pub(crate) type Name = (UnixMs, Arc<str>);

/// A format of level 7.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Digests {
    #[serde(deserialize_with = "read_map")]
    by_job: OrdMap<JobId, Arc<Digest>>,
    /// A new ledger has counted the timers in the history up to this job, due time and key.
    recalled_up_to: Option<(JobId, UnixMs, String)>,
}

impl Digests {
    pub fn of(&self, job: JobId) -> Option<&Digest> {
        self.by_job.get(&job).map(|digest| &**digest)
    }

    pub fn iter(&self) -> impl Iterator<Item = (JobId, &Digest)> {
        self.by_job.iter().map(|(job, digest)| (*job, &**digest))
    }

    pub fn recalled_up_to(&self) -> Option<&(JobId, UnixMs, String)> {
        self.recalled_up_to.as_ref()
    }

    pub fn note_recalled(&mut self, up_to: (JobId, UnixMs, String)) {
        self.recalled_up_to = Some(up_to);
    }

    /// Counts a timer of `root` as not done for the job of the report.
    pub fn add(&mut self, root: JobId, name: Name, event: Event, report: Report) {
        let job = report.run.job_id;
        let digest = Arc::make_mut(self.by_job.entry(job).or_default());
        digest.add(name, event, report);
        if digest.root != job {
            digest.root = root;
        }
    }

    /// Takes out an occurrence. Only its earlier result shows whether it is among the unlisted ones.
    pub fn remove(&mut self, job: JobId, name: &Name, was_undone: bool) {
        if let Some(digest) = self.digest_mut(job) {
            digest.remove(name, was_undone);
        }
    }

    /// Notes a message, and adds its numbers to the report.
    pub fn send(&mut self, rule: &Rule, at: UnixMs, mut report: Report) -> Report {
        let Some(digest) = self.digest_mut(report.run.job_id) else { return report };
        let count = digest.send(rule, at);
        let is_reminder = count.new == 0;
        report.detail.alarm_since = if is_reminder { digest.sent.as_ref().map(|sent| sent.since) } else { None };
        report.with(Remark::Timers(digest.root, count))
    }

    /// Lets a target hear the digest of a job again.
    pub fn forget_target(&mut self, job: JobId, target: &str) {
        if let Some(sent) = self.digest_mut(job).and_then(|digest| digest.sent.as_mut()) {
            sent.to.retain(|name| **name != *target);
        }
    }

    /// Forgets the digest of a job. Returns its messages, if there were any.
    pub fn end(&mut self, job: JobId) -> Option<Sent> {
        self.by_job.remove(&job)?.sent.clone()
    }

    fn digest_mut(&mut self, job: JobId) -> Option<&mut Digest> {
        self.by_job.get_mut(&job).map(Arc::make_mut)
    }
}

/// Those of one job.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Digest {
    #[serde(deserialize_with = "read_map")]
    listed: OrdMap<Name, (RunId, Verdict)>,
    /// The others, with the run of the newest.
    unlisted: Option<Undone>,
    /// The last one that has failed, and the last one that was missed.
    examples: BTreeMap<Event, Arc<Report>>,
    /// The job of the timers. For a step, that is its root, unless it has timers of its own.
    pub root: JobId,
    /// The ends without success since the last message.
    new: u64,
    pub sent: Option<Sent>,
}

/// The first message, and the last one with its targets.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Sent {
    pub since: UnixMs,
    pub at: UnixMs,
    pub to: Vec<Box<str>>,
    pub folder: Option<Box<str>>,
}

impl Digest {
    pub fn count(&self) -> u64 {
        self.unlisted.map_or(0, |it| it.times.count).saturating_add(self.listed.len() as u64)
    }

    /// The newest one, with the span and the count of all.
    pub fn summary(&self) -> Option<Undone> {
        let Some((((first, _), _), ((last, _), (run, verdict)))) = self.listed.get_min().zip(self.listed.get_max()) else {
            return self.unlisted;
        };
        let times = Times { first: *first, last: *last, count: self.listed.len() as u64 };
        Some(Undone { times: self.unlisted.map_or(times, |it| it.times.and(times)), verdict: *verdict, run: *run, is_partial: false })
    }

    pub fn may_count(&self, name: &Name) -> bool {
        self.listed.contains_key(name) || self.unlisted.is_some_and(|it| it.times.contains(name.0))
    }

    pub fn newest(&self) -> Option<&Name> {
        self.listed.get_max().map(|(name, _)| name)
    }

    /// A late result comes without its key (PROTOCOL C7, F3).
    pub fn key_of(&self, run: &Run) -> Option<Arc<str>> {
        let mut of_time = self.listed.range((run.scheduled_at, Arc::from(""))..(run.scheduled_at + 1, Arc::from("")));
        of_time.find(|(_, (id, verdict))| *id == run.id && verdict.step == 0).map(|((_, key), _)| key.clone())
    }

    pub fn example(&self) -> Option<&Report> {
        self.examples.values().next().map(|report| &**report)
    }

    fn remove(&mut self, name: &Name, was_undone: bool) {
        if self.listed.remove(name).is_none()
            && let Some(unlisted) = self.unlisted.as_mut().filter(|it| was_undone && it.times.contains(name.0))
        {
            unlisted.times.count = unlisted.times.count.saturating_sub(1);
            self.unlisted.take_if(|it| it.times.count == 0);
        }
    }

    fn add(&mut self, name: Name, event: Event, report: Report) {
        self.listed.insert(name, (report.run.id, report.detail.verdict));
        self.examples.insert(event, Arc::new(report));
        self.new = self.new.saturating_add(1);
        if let Some((oldest, (run, verdict))) = self.listed.get_min().filter(|_| self.listed.len() > LISTED_MAX).cloned() {
            let times = self.unlisted.iter().fold(Times::one(oldest.0), |times, it| times.and(it.times));
            self.unlisted = Some(Undone { times, verdict, run, is_partial: false });
            self.listed.remove(&oldest);
        }
    }

    /// The problem that this rule wants to hear of. A failure comes first.
    pub fn problem(&self, rule: &Rule) -> Option<(Event, &Report)> {
        let is_enough = self.sent.is_some() || self.count() >= rule.after_failures.into();
        let events = is_enough.then_some(Event::Failure).into_iter().chain([Event::Missed]);
        events.filter(|event| rule.on.contains(event)).find_map(|event| Some((event, &**self.examples.get(&event)?)))
    }

    pub fn is_message_due(&self, rule: &Rule, now: UnixMs) -> bool {
        let Some(sent) = &self.sent else { return true };
        let silent_ms = now.since(sent.at);
        rule.to.iter().any(|target| !sent.to.contains(target))
            || rule.remind_after_ms.is_some_and(|after_ms| silent_ms >= after_ms)
            || self.new > 0 && silent_ms >= sent.at.since(sent.since).clamp(PAUSE_MS_MIN, PAUSE_MS_MAX)
    }

    /// Notes a message, and returns its numbers.
    fn send(&mut self, rule: &Rule, at: UnixMs) -> TimerCount {
        let since = self.sent.as_ref().map_or(at, |sent| sent.since);
        self.sent = Some(Sent { since, at, to: rule.to.clone(), folder: rule.folder.clone() });
        let keys = self.listed.keys().rev().take(NAMED_MAX).map(|(_, key)| key.to_string()).collect();
        TimerCount { count: self.count(), new: std::mem::take(&mut self.new).min(self.count()), keys }
    }
}
