//! Works out which successes a handler with `undoes: true` has taken back, and checks that a pause starts no roll-back.

use super::checks::{Checks, Promise::*};
use super::story::{Ask, Command, End, Ms, Shown};
use super::truth::{AHEAD_MS, Proof, Truth};

impl Truth<'_> {
    /// The handlers whose start would take back the work of this step. A job keeps its `undoes`.
    fn undoers(&self, job: i64) -> impl Iterator<Item = i64> {
        let is_about_it = move |handler: i64| match self.stage(handler) {
            0 => self.edges[&handler].iter().any(|(parent, _)| *parent == job),
            _ => self.stage(job) == 0,
        };
        self.flow(job).filter(move |handler| is_about_it(*handler) && self.specs(*handler).any(|spec| spec["undoes"] == true))
    }

    /// After a final step, a plain resume is refused, unless that step says what it undoes. Then it runs anew, as after each repair.
    pub fn is_resumable_final_step(&self, job: i64) -> bool {
        self.stage(job) > 0 && self.specs(job).any(|spec| !spec["undoes"].is_null())
    }

    /// The commands that came after this success in its flow, and were told that there is something to take back.
    fn roll_backs_of<'b>(&'b self, success: &'b Command) -> impl Iterator<Item = &'b Command> {
        let commands = self.undoers(success.job).flat_map(|handler| self.tries(handler, success.due)).copied();
        commands.filter(|it| it.flow == success.flow && it.started >= success.ended && it.result.as_deref() != Some("done"))
    }

    pub fn is_rolled_back(&self, success: &Command) -> bool {
        let has_run = |it: &Command| !it.has_no_process && !it.was_given_up && self.has_run_as_handler(it);
        success.flow.is_some() && !success.is_idle && self.roll_backs_of(success).any(|it| has_run(it) && !self.has_lost_its_job(it))
    }

    /// A fan-out that is deleted before its end counts as one without `undoes`.
    fn has_lost_its_job(&self, command: &Command) -> bool {
        let end = self.story.ends.get(&(command.job, command.due));
        command.shard.is_some() && self.deleted_at(command.job).is_some_and(|deleted| end.is_none_or(|end| *end >= deleted))
    }

    /// A manual flow that begins in the middle lacks the edges from other branches. Without its `on: failure`, a step is no handler.
    fn has_run_as_handler(&self, command: &Command) -> bool {
        let (job, due) = (command.job, command.due);
        if self.stage(job) > 0 || !self.is_asked(&[Ask::RunAlone], job, due) {
            return true;
        }
        self.edges[&job].iter().any(|(parent, on)| *on == "failure" && !self.tries(*parent, due).is_empty())
    }

    /// A handler also counts if it was lost before anybody saw its command, or if somebody has marked it as done.
    pub fn may_be_rolled_back(&self, success: &Command, at: Ms) -> bool {
        let due = success.due;
        let is_marked = |handler: i64| self.asked(&[Ask::MarkDone], handler, due).any(|call| call.job == Some(handler));
        self.roll_backs_of(success).any(|it| it.started <= at)
            || self.undoers(success.job).any(|handler| self.story.losses.contains(&(handler, due)) || is_marked(handler))
    }

    /// Whether the work of this step, or work that it was built on, may have been taken back by then.
    pub fn may_start_over(&self, job: i64, due: Ms, at: Ms) -> bool {
        let mut earlier = self.flow(job).filter(|step| self.follows(job, *step)).flat_map(|step| self.tries(step, due));
        earlier.any(|it| self.may_be_rolled_back(it, at) || self.has_succeeded_too_late(it, at))
    }

    /// A success that is reported after a handler has run for its loss counts as rolled back, unless that says `undoes: false`.
    fn has_succeeded_too_late(&self, command: &Command, at: Ms) -> bool {
        let may_undo = |job: &i64| self.is_handler(*job) && self.specs(*job).any(|spec| spec["undoes"] != false);
        let mut of_handlers = self.flow(command.job).filter(may_undo).flat_map(|handler| self.tries(handler, command.due));
        let has_followed = of_handlers.any(|it| it.flow == command.flow && (command.ended..=at).contains(&it.started));
        command.was_given_up && command.end == End::Succeeded && has_followed
    }
}

impl Checks<'_> {
    /// Takes an occurrence of a step with `flow_failure`.
    pub fn roll_back(&mut self, handler: &Shown) {
        let truth = self.truth;
        let work @ (job, due) = (handler.job, handler.due);
        let root = truth.root(job);
        let ordinary = truth.flow(job).filter(|step| truth.stage(*step) == 0);
        let steps = Vec::from_iter(ordinary.flat_map(|step| self.shown_of(step)).filter(|it| it.due == due));
        if handler.key.is_some() || steps.iter().any(|it| it.is_repaired) || truth.is_asked(&[Ask::RunAlone, Ask::Cancel], job, due) {
            return;
        }
        let is_harmless = |it: &&Shown| {
            let is_whole = truth.specs(it.job).all(|spec| spec["fan_out"].is_null());
            let is_left_out = is_whole && ["paused", "upstream", "not_needed"].contains(&&*it.cause);
            // The result of a root is that of its flow, and the handlers may have changed that.
            (it.job == root || it.result == "done" || is_left_out) && !truth.story.losses.contains(&(it.job, due))
        };
        let has_paused_step = steps.iter().any(|it| it.job != root && it.cause == "paused");
        let has_begun = truth.has_succeeded(root, due, Proof::Certain(Ms::MAX)) && !truth.has_idled(root, due);
        let has_all_steps = truth.flow(job).all(|step| truth.deleted_at(step).is_none());
        if !has_begun || !has_all_steps || !has_paused_step || !steps.iter().all(is_harmless) {
            return;
        }
        self.demand(truth.tries(job, due).is_empty(), GreenMeansDone, work, "a pause has started a roll-back");
        if steps.iter().any(|it| it.job == root && it.cause == "paused") {
            self.demand_told((root, due), "missed", due - AHEAD_MS..=Ms::MAX, "a flow that a pause left half done was not told");
        }
    }
}
