//! Compares the answers of `repair` with the commands that followed, and checks that advice works.

use super::checks::{Checks, Promise::*};
use super::story::{Ask, Command, Ms, Paste, Repair, RepairAnswer};
use super::timers::REQUEST_MS_MAX;
use super::truth::{Proof, Truth};

impl Checks<'_> {
    pub fn repair(&mut self, repair: &Repair) {
        let truth = self.truth;
        let work @ (job, due) = (repair.job, repair.due);
        if repair.answer == RepairAnswer::Done {
            let is_true = self.may_announce(job, due, repair.answered);
            self.demand(is_true, GreenMeansDone, work, "a repair was needless for work that was not done");
        }
        if repair.answer != RepairAnswer::Started {
            return;
        }
        for step in &repair.keep {
            let is_true = truth.has_succeeded(*step, due, Proof::By(repair.answered));
            self.demand(is_true, GreenMeansDone, (*step, due), "a repair keeps work that was not done");
        }
        let commands = own_commands(truth, repair);
        for command in &commands {
            self.demand(!repair.keep.contains(&command.job), DoneOnce, (command.job, due), "a repair ran a step that it said it keeps");
        }
        if truth.root(job) == job && truth.specs(job).all(|spec| spec["overlap"] != "allow") && !truth.is_asked(&[Ask::RunAlone], job, due)
        {
            self.waits_for_its_turn(repair, &commands);
            self.lets_fires_wait(repair, &commands);
        }
    }

    fn waits_for_its_turn(&mut self, repair: &Repair, commands: &[&Command]) {
        let truth = self.truth;
        let work @ (job, due) = (repair.job, repair.due);
        let Some(first) = commands.first() else { return };
        let is_running = |it: &&Command| it.job == job && it.started < first.started && first.started < it.ended && !it.was_given_up;
        // Between two fan-outs, `overlap` holds part by part.
        let is_free =
            truth.story.commands.iter().filter(is_running).all(|it| !truth.has_records(it.due) || it.shard.and(first.shard).is_some());
        self.demand(is_free, RepairTakesItsTurn, work, "a repair began while its job was busy");

        // Both have waited at once, if the older one was accepted before the other one was sent, or with it.
        let has_waited_too = |it: &&Repair| it.job == job && it.due > due && (it.request == repair.request || it.sent > repair.answered);
        for later in truth.story.repairs.iter().filter(|it| it.answer == RepairAnswer::Started).filter(has_waited_too) {
            let has_passed = own_commands(truth, later).first().is_some_and(|it| it.started < first.started);
            self.demand(!has_passed, RepairTakesItsTurn, work, "the repair of a later time has passed this one");
        }
    }

    fn lets_fires_wait(&mut self, repair: &Repair, commands: &[&Command]) {
        let job = repair.job;
        for fire in self.shown_of(job).into_iter().filter(|it| it.cause == "overlap" && !it.is_manual && !it.is_repaired) {
            let Some(skipped_at) = self.truth.story.ends.get(&(job, fire.due)) else { continue };
            let is_in_its_way = commands.iter().any(|it| it.started < *skipped_at && *skipped_at < it.ended);
            let has_parts = self.truth.specs(job).any(|spec| !spec["fan_out"].is_null());
            // A fan-out that has started can lose single parts to `overlap`.
            let is_whole = !has_parts && fire.result == "excused";
            self.demand(!is_in_its_way || !is_whole, RepairTakesItsTurn, (job, fire.due), "a fire was skipped for a repair");
        }
    }

    pub fn paste(&mut self, paste: &Paste) {
        let truth = self.truth;
        let has_lost_a_job = truth.flow(paste.job).any(|step| truth.deleted_at(step).is_some());
        // Between the two requests, an edit of the schedule or a restore can take away what the plan has named. Then nothing starts.
        let was_edited = truth.story.jobs[&truth.root(paste.job)].iter().any(|it| (paste.at..=paste.answered).contains(&it.at));
        let is_outdated = paste.planned.iter().any(|due| was_edited || !truth.has_records(*due));
        self.demand(
            paste.error.is_none() || has_lost_a_job || is_outdated,
            AdviceWorks,
            (paste.job, paste.due),
            "a command that we advised is wrong",
        );
    }
}

/// The commands that this repair has started, in their order. None if another call may have started some for the same time.
fn own_commands<'a>(truth: &'a Truth, repair: &Repair) -> Vec<&'a Command> {
    let starts_work = [Ask::Repair, Ask::Resume, Ask::Redo, Ask::RedoOnly, Ask::Rest, Ask::MarkDone];
    let may_come_later = |at: Ms, is_range: bool| is_range || at + REQUEST_MS_MAX > repair.sent;
    let calls = truth.asked(&starts_work, repair.job, repair.due);
    let count = calls.filter(|call| may_come_later(call.at, call.times.start() < call.times.end())).count();
    // A slow request can have been made long before its repair began, so `count` may lack its call.
    let is_later = |other: &Repair| other.due == repair.due && other.job == repair.job && other.sent > repair.sent;
    let has_next = truth.story.repairs.iter().any(|other| is_later(other) && other.answer != RepairAnswer::Done);
    if count > 1 || has_next || !truth.is_on_record(repair.due) {
        return Vec::new();
    }
    let is_own = |it: &&Command| it.due == repair.due && it.started >= repair.sent && truth.root(it.job) == truth.root(repair.job);
    // A Pod can start after its run was given up, so such a command may be of an earlier round.
    truth.story.commands.iter().filter(is_own).filter(|it| !it.was_given_up && (it.flow.is_none() || it.flow == repair.flow)).collect()
}
