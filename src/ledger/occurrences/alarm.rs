//! The alarms: the problems of jobs that were reported and are not over, with the targets that have heard them (PROTOCOL K3).
//!
//! Jobs without a notification rule use no memory here.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::maps::read_map;
use chrono_flow_model::{Event, JobId, JobTrouble, Rule, UnixMs};

use super::report::{Remark, Report};

/// The reported events of each job. Below level 7, that is all that there is to an alarm.
pub(crate) type Troubles = OrdMap<JobId, JobTrouble>;

/// A format of level 7.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Alarms {
    #[serde(deserialize_with = "read_map")]
    open: OrdMap<JobId, Arc<Alarm>>,
    /// A snapshot has these in the part of level 3.
    #[serde(skip)]
    troubles: Troubles,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Alarm {
    pub heard: BTreeSet<(Event, Box<str>)>,
    pub since: UnixMs,
    /// The time of the last message.
    pub told_at: UnixMs,
    /// The due time of the last problem.
    pub due: UnixMs,
    /// The newest work that is not done.
    pub undone: Option<(Event, Report)>,
    /// The newest work that was late, too long or overdue.
    pub slow: Option<(Event, Report)>,
    /// The newest deadline of `finish_by` that was missed, until work makes up for it.
    pub deadline: Option<(Event, Report)>,
}

/// Whether an event is about time, and not about a result.
pub(crate) fn is_slow(event: Event) -> bool {
    matches!(event, Event::Late | Event::LongRunning | Event::Overdue)
}

impl Alarms {
    pub fn of(&self, job: JobId) -> Option<&Arc<Alarm>> {
        self.open.get(&job)
    }

    pub fn jobs(&self) -> impl Iterator<Item = JobId> {
        self.open.keys().copied()
    }

    pub fn trouble(&self, job: JobId) -> Option<&JobTrouble> {
        self.troubles.get(&job)
    }

    pub fn troubles(&self) -> &Troubles {
        &self.troubles
    }

    /// The events of a job that were reported, and are not over.
    pub fn told(&self, job: JobId) -> &[Event] {
        self.troubles.get(&job).map_or(&[], |trouble| &trouble.told)
    }

    /// For a snapshot that is being read.
    pub fn with_troubles(self, troubles: Troubles) -> Alarms {
        Alarms { troubles, ..self }
    }

    /// Notes a problem. Returns those targets of the rule that must get a message.
    pub fn raise(&mut self, at: UnixMs, event: Event, rule: &Rule, report: &Report) -> Vec<Box<str>> {
        let job = report.run.job_id;
        let is_new = !self.troubles.entry(job).or_default().begin(event, rule).is_empty();
        let alarm = self.open_at(job, at);
        let mut targets = Vec::new();
        for target in &rule.to {
            let is_new_to_target = alarm.heard.insert((event, target.clone()));
            if is_new || is_new_to_target {
                alarm.told_at = at;
                targets.push(target.clone());
            }
        }
        alarm.add(event, report);
        targets
    }

    /// Notes a problem that an earlier level or ledger has reported, so that its reminders go on.
    pub fn inherit(&mut self, at: UnixMs, event: Event, report: &Report, heard_by: &[Box<str>]) {
        let alarm = self.open_at(report.run.job_id, at);
        alarm.heard.extend(heard_by.iter().map(|target| (event, target.clone())));
        alarm.add(event, report);
    }

    /// Notes a reminder. Returns the gravest problem that the rule asks for, and narrows the rule to the targets that get it.
    pub fn remind(&mut self, job: JobId, at: UnixMs, rule: &mut Rule) -> Option<(Event, Report)> {
        let alarm = Arc::make_mut(self.open.get_mut(&job)?);
        alarm.told_at = at;
        let mut problems = [&alarm.undone, &alarm.deadline, &alarm.slow].into_iter().flatten();
        let (event, mut report) = problems.find(|(event, _)| rule.on.contains(event))?.clone();
        report.detail.alarm_since = Some(alarm.since);

        // The other targets have heard the cause from another job. But if an edit has replaced all targets, the new ones must hear it.
        if rule.to.iter().any(|target| alarm.has_heard(event, target)) {
            rule.to.retain(|target| alarm.has_heard(event, target));
        }
        alarm.heard.extend(rule.to.iter().map(|target| (event, target.clone())));
        Some((event, report))
    }

    /// Lets each problem of a job be reported again. Its recovery is still reported.
    pub fn tell_again(&mut self, job: JobId) {
        self.troubles.entry(job).or_default().tell_again();
    }

    /// Lets the targets of a job hear one event again.
    pub fn forget_heard(&mut self, job: JobId, event: Event) {
        if let Some(alarm) = self.open.get_mut(&job) {
            Arc::make_mut(alarm).heard.retain(|(heard, _)| *heard != event);
        }
    }

    /// From now on, a success can end the alarm.
    pub fn drop_deadline(&mut self, job: JobId) {
        if let Some(alarm) = self.open.get_mut(&job) {
            Arc::make_mut(alarm).deadline = None;
        }
    }

    /// Ends the other problems of a job.
    pub fn retain(&mut self, job: JobId, stays: impl Fn(&Event) -> bool) {
        self.troubles.entry(job).or_default().told.retain(&stays);
        if let Some(alarm) = self.open.get_mut(&job).map(Arc::make_mut) {
            alarm.heard.retain(|(event, _)| stays(event));
            alarm.undone.take_if(|(event, _)| !stays(event));
            alarm.slow.take_if(|(event, _)| !stays(event));
        }
    }

    /// Ends all problems of a job.
    pub fn end(&mut self, job: JobId) {
        // Looks first, because a write copies a part of the map.
        if self.troubles.contains_key(&job) {
            self.troubles.remove(&job);
            self.open.remove(&job);
        }
    }

    /// Only for the rules below level 7.
    pub fn set_trouble(&mut self, job: JobId, trouble: JobTrouble) {
        if trouble.is_over() {
            self.troubles.remove(&job);
        } else {
            self.troubles.insert(job, trouble);
        }
    }

    fn open_at(&mut self, job: JobId, at: UnixMs) -> &mut Alarm {
        let new = || Alarm { heard: BTreeSet::new(), since: at, told_at: at, due: at, undone: None, slow: None, deadline: None };
        Arc::make_mut(self.open.entry(job).or_insert_with(|| Arc::new(new())))
    }
}

impl Alarm {
    pub fn has_heard(&self, event: Event, target: &str) -> bool {
        self.heard.contains(&(event, target.into()))
    }

    fn add(&mut self, event: Event, report: &Report) {
        if matches!(report.detail.remark, Some(Remark::Deadline(_))) {
            self.deadline = Some((event, report.clone()));
            return;
        }
        self.due = report.run.scheduled_at;
        let newest = if is_slow(event) { &mut self.slow } else { &mut self.undone };
        // A partial run can be repaired while the alarm stays.
        let rank = |report: &Report| (!report.is_partial, report.run.scheduled_at);
        if newest.as_ref().is_none_or(|(_, known)| rank(known) <= rank(report)) {
            *newest = Some((event, report.clone()));
        }
    }
}
