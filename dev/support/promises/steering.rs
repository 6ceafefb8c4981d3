//! Checks final steps, idle work and `same_worker`.

use super::checks::Checks;
use super::checks::Promise::{DoneOnce, GreenMeansDone, NotDoneIsTold};
use super::story::{Ask, Call, Command, End, Message, Ms, Shown};
use super::truth::{Proof, Truth};

impl Checks<'_> {
    pub fn final_step(&mut self, command: &Command) {
        let truth = self.truth;
        let work @ (job, due) = (command.job, command.due);
        let Some(result) = command.result.as_deref() else {
            return self.demand(truth.is_asked(&[Ask::RunAlone], job, due), GreenMeansDone, work, "a final step was not told the result");
        };
        let earlier = Vec::from_iter(earlier_stages(truth, command));
        let is_beside = |it: &&Command| it.started <= command.started && command.started < it.ended && !it.was_given_up;
        let is_last = result != "open" && !earlier.iter().any(is_beside);
        self.demand(is_last, DoneOnce, work, "a final step started before the others had ended");

        let has_succeeded = |it: &&Command| {
            it.started > command.started
                || !truth.is_needed(it.job)
                || truth.is_left_out(it.job, due)
                || truth.has_succeeded(it.job, due, Proof::By(command.started))
        };
        // With `undoes: false`, a late success still counts, and the next try of a step with `flow_failure` learns of it (PROTOCOL F3).
        let has_late_success = earlier.iter().any(|it| it.was_given_up && it.end == End::Succeeded);
        let may_follow_success =
            truth.stage(job) == Truth::AT_END || has_late_success && truth.specs(job).any(|spec| spec["undoes"] == false);
        let is_true = result != "done" || may_follow_success && earlier.iter().all(has_succeeded);
        self.demand(is_true, GreenMeansDone, work, "a final step got the wrong result");

        let mut rounds = Vec::from_iter(repairs(truth, due));
        if truth.is_resumable_final_step(job) {
            rounds.extend(truth.asked(&[Ask::Resume], job, due));
        }
        let repairs = rounds.iter().filter(|it| it.at <= command.started).count();
        let own = truth.tries(job, due).iter().filter(|it| it.flow == command.flow && it.shard == command.shard);
        let successes = own.filter(|it| it.started < command.started && it.end == End::Succeeded && !it.was_given_up).count();
        self.demand(successes <= repairs, DoneOnce, work, "a final step ran twice in one round");
    }

    /// A step with `flow_end` follows the last other command, unless its own limits or a person stop it.
    pub fn flow_end(&mut self, shown: &Shown) {
        let truth = self.truth;
        let work @ (job, due) = (shown.job, shown.due);
        if shown.is_range || !truth.is_on_record(due) || truth.is_asked(&[Ask::MarkDone, Ask::RunAlone], job, due) {
            return;
        }
        if let Some(last) = truth.tries(job, due).last().filter(|_| shown.result == "done") {
            // A Pod can start after its run was given up, and no final step waits for that. Without a request, it is no repair.
            let is_repaired = repairs(truth, due).any(|call| call.at >= last.started);
            let is_fresh = earlier_stages(truth, last).all(|it| it.started <= last.started || it.was_given_up && !is_repaired);
            self.demand(is_fresh, GreenMeansDone, work, "a step with `flow_end` did not run after a repair");
        }
        let is_dropped = ["upstream", "replaced", "overlap", "not_needed"].contains(&&*shown.cause);
        // A try without a process counts as none if its worker died before it could report it.
        let has_begun = truth.tries(truth.root(job), due).iter().any(|it| !(it.has_no_process && it.was_given_up));
        self.demand(!is_dropped || !has_begun, NotDoneIsTold, work, "a step with `flow_end` was left out");
    }

    pub fn same_worker(&mut self, command: &Command) {
        let truth = self.truth;
        let work @ (job, due) = (command.job, command.due);
        let root = truth.root(job);
        let is_free = truth.specs(job).any(|spec| spec["fan_out"]["each_worker"] == true);
        // A later try of the root may have been lost before its start, and then marked.
        if is_free || !truth.specs(root).all(|spec| spec["same_worker"] == true) || truth.is_asked(&[Ask::MarkDone], job, due) {
            return;
        }
        // The flow follows such a try also without a mark, but then only its handlers run.
        if truth.is_handler(job) && truth.story.losses.contains(&(root, due)) && truth.is_asked(&[Ask::Resume], job, due) {
            return;
        }
        let last =
            truth.tries(root, due).iter().rfind(|it| it.flow == command.flow && it.key == command.key && it.started <= command.started);
        if let Some(of_root) = last.filter(|it| it.end == End::Succeeded && !it.was_given_up) {
            self.demand(of_root.worker == command.worker, GreenMeansDone, work, "a step left the worker of its root");
        }
    }

    /// Whether idle work for `due` may end an alarm: not if that is about a step which it leaves out.
    pub fn is_ended_by_idle(&self, told: &Message, due: Ms, at: Ms) -> bool {
        let truth = self.truth;
        let is_unproved = |step: i64| truth.is_left_out(step, due) && truth.failed_at(step, told.due).is_some_and(|end| end <= told.at);
        let has_other_cause =
            truth.flow(told.job).any(|step| !truth.is_left_out(step, due) && !truth.has_succeeded(step, told.due, Proof::Certain(told.at)));
        let is_of_later_step = told.job == truth.root(told.job) && truth.flow(told.job).any(is_unproved) && !has_other_cause;
        truth.is_idle(told.job, due, Proof::By(at)) && !is_of_later_step || due == told.due && truth.is_left_out(told.job, due)
    }
}

/// The commands of the same flow that belong to earlier stages.
fn earlier_stages<'a>(truth: &'a Truth, command: &'a Command) -> impl Iterator<Item = &'a Command> {
    let steps = truth.flow(command.job).filter(|step| truth.stage(*step) < truth.stage(command.job));
    steps.flat_map(|step| truth.tries(step, command.due)).copied().filter(|it| it.flow == command.flow)
}

fn repairs<'a>(truth: &'a Truth, due: Ms) -> impl Iterator<Item = &'a Call> {
    let calls = truth.story.calls.iter().filter(|it| [Ask::Redo, Ask::RedoOnly, Ask::Rest, Ask::Repair, Ask::MarkDone].contains(&it.ask));
    calls.filter(move |it| it.times.contains(&due))
}
