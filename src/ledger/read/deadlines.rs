//! Finds the deadline of a job with `notify.finish_by`, and the work that decides it (PROTOCOL K6).

use std::collections::BTreeSet;

use crate::occurrences::deadline::{Day, DueWork, Watch, Watches};
use crate::state::Ledger;
use chrono_flow_model::jobs::folder::folders_of;
use chrono_flow_model::settings::{ANNOUNCEMENTS, FOLDER};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, On, TimeOfDay, Trigger};

use super::occurrences::Occurrences;

pub(crate) const FIELD: &str = "finish_by";

impl<'a> Occurrences<'a> {
    /// The work that would decide this day now.
    pub fn deciding_work(self, job: JobId, day: Day) -> Option<DueWork> {
        self.ledger.watches.of(job)?.deciding(day, self.open_work(job))
    }

    /// Whether a result that only the history has could decide this day.
    pub fn lacks_results(self, job: JobId, day: Day) -> bool {
        self.ledger.watches.of(job).is_some_and(Watch::needs_history)
            && !self.deciding_work(job, day).is_some_and(|work| work.is_decisive())
    }

    /// Whether a step runs only after a failure. It has no work until then.
    pub fn is_for_failure(self, job: JobId) -> bool {
        let mut seen = BTreeSet::new();
        let mut next = vec![job];
        while let Some(step) = next.pop() {
            for (parent, on) in self.ledger.ties(step).into_iter().flat_map(|ties| &ties.after) {
                match on {
                    On::Failure | On::FlowFailure => return true,
                    On::Success => next.extend(seen.insert(parent.id).then_some(parent.id)),
                    On::Done | On::FlowEnd => {}
                }
            }
        }
        false
    }

    /// The scheduled occurrences of a job that have not ended. Until a backfill ends, the earlier result of its time counts.
    pub(crate) fn open_work(self, job: JobId) -> impl Iterator<Item = DueWork> {
        let root = self.ledger.graph().root_of(job);
        let is_sure = !self.is_for_failure(job);
        let lone = self.ledger.open_runs_of(job).filter(|run| !run.is_by_hand && self.ledger.membership(run.id).is_none());
        let waiting = self.ledger.waiting_of(root).filter(move |fire| is_sure && fire.trigger != Trigger::Manual);
        let flows = self.ledger.flows.open_of(root).filter(move |(id, _)| id.step.is_none() && self.is_of_due_time(id.flow));
        let in_flows = flows.filter_map(move |(id, flow)| {
            let own = flow.members.iter().find(|member| member.job == job)?;
            let is_open = job == root || own.end.is_none() && (is_sure || own.run.is_some());
            let is_backfill = flow.resumes == 0 && self.ledger.backfill_of(id.flow).is_some();
            (is_open && !is_backfill).then_some(DueWork::open(flow.scheduled_at, own.run.or(flow.members.first()?.run)))
        });
        let others = lone.map(|run| (run.scheduled_at, run.id)).chain(waiting.map(|fire| (fire.scheduled_at, fire.id)));
        others.map(|(due, run)| DueWork::open(due, Some(run))).chain(in_flows).filter(|_| !mutation::is(Mutation::DeadlineIgnoresOpen))
    }

    /// The deadline in the rule of a folder, or in that of all jobs.
    pub(crate) fn deadline_in(self, kind: &str, key: &str) -> Option<TimeOfDay> {
        let text =
            self.ledger.setting(kind, key).filter(|text| [FOLDER.name, ANNOUNCEMENTS.name].contains(&kind) && text.contains(FIELD))?;
        serde_json::from_str::<serde_json::Value>(text).ok()?["notify"][FIELD].as_str()?.parse().ok()
    }

    pub(crate) fn inherited_deadline(self, name: &str) -> Option<TimeOfDay> {
        folders_of(name).find_map(|folder| self.deadline_in(FOLDER.name, folder)).or_else(|| self.deadline_in(ANNOUNCEMENTS.name, ""))
    }
}

impl Ledger {
    #[doc(hidden)]
    pub fn watches(&self) -> &Watches {
        &self.watches
    }
}
