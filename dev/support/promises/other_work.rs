//! Checks that a manual run with other parameters than the schedule's hides no due time.

use super::checks::{Checks, Promise::*};
use super::story::{Message, Ms, Shown};
use super::truth::AHEAD_MS;

impl Checks<'_> {
    /// Whether this is a manual run of a root, with a value that was never the default of its parameter.
    pub fn has_other_parameters(&self, job: i64, due: Ms) -> bool {
        let truth = self.truth;
        let root = truth.root(job);
        let is_other = |(name, value): (&String, &String)| {
            truth.specs(root).all(|spec| spec["parameters"].get(name).is_some_and(|rule| rule != value && rule["default"] != *value))
        };
        self.manual_runs(root).any(|it| it.due == due && !it.is_repaired && it.parameters.iter().any(is_other))
    }

    fn manual_runs(&self, job: i64) -> impl Iterator<Item = &Shown> {
        self.shown_of(job).into_iter().filter(|it| it.is_manual && it.key.is_none())
    }

    /// Whether the success for `due` says nothing about the work of this message.
    pub fn is_beside(&self, told: &Message, due: Ms) -> bool {
        let is_due_time = self.shown_of(told.job).iter().any(|it| it.due == told.due && !it.is_manual);
        is_due_time && self.truth.is_on_record(due) && self.has_other_parameters(told.job, due)
    }

    /// Takes a message that says that it opens no alarm, although no later work is done.
    pub fn notice(&mut self, message: &Message) {
        let truth = self.truth;
        let work @ (job, due) = (message.job, message.due);
        let own = Vec::from_iter(truth.flow(job).flat_map(|step| self.shown_of(step)).filter(|it| it.due == due));
        // The `overlap` of a later step, and `queue_max`, can make it give way too. A repair or a range hides that cause.
        let gave_way =
            |it: &&Shown| it.is_repaired || it.is_range || ["overlap", "queue_full", "replaced", "superseded"].contains(&&*it.cause);
        let is_strict = truth.specs(job).any(|spec| spec["overlap"] != "allow");
        let may_have_given_way = message.event == "missed" && job == truth.root(job) && (is_strict || own.iter().any(gave_way));
        let is_true = own.iter().all(|it| it.is_manual) || may_have_given_way;
        self.demand(is_true, NotDoneIsTold, work, "a due time that is not done has opened no alarm");
    }

    /// Takes a fire that `overlap` has skipped. If its job is due only once, nothing else will do that work.
    pub fn gave_way(&mut self, fire: &Shown) {
        let truth = self.truth;
        let work @ (job, due) = (fire.job, fire.due);
        let is_only_fire = self.shown_of(job).iter().all(|it| it.due == due || it.is_manual && it.key.is_none());
        let is_due_once = truth.specs(job).all(|spec| spec["at"].is_string());
        let has_only_other_work = self.manual_runs(job).all(|it| self.has_other_parameters(job, it.due));
        if is_only_fire && is_due_once && has_only_other_work && !fire.is_manual && !fire.is_repaired && truth.story.gaps.is_empty() {
            self.demand_told(work, "missed", due - AHEAD_MS..=Ms::MAX, "a rare fire gave way in silence");
        }
    }
}
