//! Finds the messages whose time has come (PROTOCOL K3, K7). The leader asks, and proposes `OccurrenceCommand::Remind`.

use crate::occurrences::Report;
use chrono_flow_model::{Event, JobId, Rule, UnixMs};

use super::notifications::Notifications;

impl<'a> Notifications<'a> {
    /// The jobs with a reminder or a digest that is due, or with an occurrence that was left out and is overdue now.
    pub fn reminders(self, now: UnixMs) -> impl Iterator<Item = JobId> {
        let digests = self.ledger.digests.iter().map(|(job, _)| job).filter(move |job| self.due_digest(*job, now).is_some());
        let alarms = self.ledger.alarms.jobs().filter(move |job| self.reminding_rule(*job, now).is_some());
        self.ledger.left_out_steps.overdue(now).chain(digests).chain(alarms)
    }

    /// The rule of a job, if its reminder is due.
    pub(crate) fn reminding_rule(self, job: JobId, now: UnixMs) -> Option<Rule> {
        let silent_ms = now.since(self.ledger.alarms.of(job)?.told_at);
        self.rule_for_open(job).filter(|rule| rule.remind_after_ms.is_some_and(|after_ms| silent_ms >= after_ms))
    }

    /// The rule and the content of a job's digest, if one is due.
    pub(crate) fn due_digest(self, job: JobId, now: UnixMs) -> Option<(Rule, Event, &'a Report)> {
        let digest = self.ledger.digests.of(job)?;
        let mut rule = self.rule_for(job)?;
        // The digest of a root stands for its steps.
        if digest.root != job
            && let Some(of_root) = self.ledger.digests.of(digest.root)
            && let Some(its_rule) = self.rule_for(digest.root)
            && of_root.problem(&its_rule).is_some()
        {
            rule.to.retain(|target| !its_rule.to.contains(target));
        }
        let (event, report) = digest.problem(&rule)?;
        (!rule.to.is_empty() && digest.is_message_due(&rule, now)).then_some((rule, event, report))
    }
}
