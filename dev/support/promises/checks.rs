//! Compares what users were shown and told with the truth.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::story::{Ask, Call, Command, End, Look, Message, Ms, Shown, Story};
use super::truth::{AHEAD_MS, Proof, Truth, list};

/// A job hangs if its occurrences give way for this long.
const HANGS_MS: Ms = 300_000;
pub const GAVE_WAY: [&str; 4] = ["overlap", "queue_full", "replaced", "superseded"];
const ASKED: [&str; 4] = ["paused", "calendar", "requested", "deleted"];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Promise {
    GreenMeansDone,
    NotDoneIsTold,
    AlarmEndsWithCause,
    OneAnswer,
    /// No work is done twice, unless somebody asks for that.
    DoneOnce,
    /// A command knows its day, and `needs` waits for the work of that time.
    RightDay,
    /// The answer to a call about a timer says what has happened, and stays true.
    AnswerIsTrue,
    /// An accepted timer or delivery waits in order, and then runs.
    NeverDropped,
    /// Unless `overlap` is `allow`, a repair waits until its job is free, the oldest goes first, and no fire is skipped for it.
    RepairTakesItsTurn,
    /// A command that we advise can be pasted, and finds its work.
    AdviceWorks,
}

use Promise::*;

#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Finding {
    pub promise: Promise,
    pub text: &'static str,
    pub job: i64,
    pub due: Ms,
}

impl Story {
    pub fn findings(&self) -> Vec<Finding> {
        let truth = Truth::of(self);
        let look = self.looks.first().expect("at least one look");
        let mut checks = Checks { truth: &truth, look, shown: look.occurrences.iter().collect(), findings: BTreeSet::new() };
        self.commands.iter().for_each(|command| checks.command(command));
        (0..self.messages.len()).for_each(|number| checks.message(&self.messages[number], &self.messages[..number]));
        look.occurrences.iter().for_each(|shown| checks.occurrence(shown));
        self.jobs.keys().filter(|job| truth.deleted_at(**job).is_none()).for_each(|job| checks.health(*job));
        self.jobs.keys().for_each(|job| checks.deadline(*job));
        self.looks.iter().for_each(|other| checks.same(other));
        checks.timers();
        self.repairs.iter().for_each(|repair| checks.repair(repair));
        self.pastes.iter().for_each(|paste| checks.paste(paste));
        checks.findings.into_iter().collect()
    }
}

pub(super) struct Checks<'a> {
    pub truth: &'a Truth<'a>,
    look: &'a Look,
    shown: BTreeSet<&'a Shown>,
    findings: BTreeSet<Finding>,
}

impl<'a> Checks<'a> {
    pub fn demand(&mut self, holds: bool, promise: Promise, (job, due): (i64, Ms), text: &'static str) {
        if !holds && (promise == GreenMeansDone || self.truth.is_on_record(due)) {
            self.find(promise, (job, due), text);
        }
    }

    pub fn find(&mut self, promise: Promise, (job, due): (i64, Ms), text: &'static str) {
        self.findings.insert(Finding { promise, text, job, due });
    }

    /// Newest first.
    pub fn shown_of(&self, job: i64) -> Vec<&'a Shown> {
        self.shown.iter().rev().copied().filter(|it| it.job == job).collect()
    }

    fn is_green(&self, job: i64, due: Ms, proof: Proof) -> bool {
        self.truth.is_done(job, due, proof) || self.truth.is_asked(&[Ask::RunAlone], job, due) && self.truth.has_succeeded(job, due, proof)
    }

    pub fn may_announce(&self, job: i64, due: Ms, at: Ms) -> bool {
        let is_green = |job| self.is_green(job, due, Proof::By(at));
        let is_idle = self.truth.is_idle(job, due, Proof::By(at)) || self.truth.is_left_out(job, due);
        // A step for failures is needless once its flow has succeeded, also if that had nothing to do.
        let is_flow_over = || self.truth.flow(job).any(is_green) || self.truth.is_idle(self.truth.root(job), due, Proof::By(at));
        is_green(job) || is_idle || !self.truth.is_needed(job) && is_flow_over()
    }

    fn command(&mut self, command: &Command) {
        let truth = self.truth;
        let work @ (job, due) = (command.job, command.due);
        let root = truth.root(job);
        let has_run = self.shown_of(job).iter().any(|it| it.due == due && ["done", "failed", "incomplete"].contains(&&*it.result));
        // A repair may skip the step, or lack it after a deletion.
        let is_selected_anew = job != root && self.shown.iter().any(|it| it.due == due && it.is_repaired && truth.root(it.job) == root);
        // A worker that dies before it has noted a refusal truly returns the run as not started.
        let is_forgotten = command.has_no_process && command.was_given_up;
        self.demand(has_run || is_selected_anew || is_forgotten, OneAnswer, work, "a command ran, and no occurrence says so");

        for (parent, _) in truth.edges[&job].iter().filter(|(_, on)| *on == "success" && !truth.is_asked(&[Ask::RunAlone], job, due)) {
            let is_free = truth.has_succeeded(*parent, due, Proof::By(command.started)) && truth.has_found_work(*parent, due);
            self.demand(is_free, GreenMeansDone, work, "a step started without the success of its parent");
        }

        if truth.stage(job) > 0 {
            self.final_step(command);
        }
        self.same_worker(command);

        let is_earlier = |it: &&&Command| it.started < command.started && it.shard == command.shard && !it.was_given_up;
        for earlier in truth.tries(job, due).iter().filter(is_earlier) {
            self.demand(earlier.ended <= command.started, DoneOnce, work, "the same work ran twice at once");
            // An edit has made the job a plain one in between, and its try has replaced all parts.
            let is_replaced = truth
                .tries(job, due)
                .iter()
                .any(|it| it.shard.is_none() && earlier.shard.is_some() && (earlier.ended..command.started).contains(&it.started));
            let was_done = earlier.end == End::Succeeded && earlier.flow.is_some() && earlier.flow == command.flow && !is_replaced
                || truth.is_done(root, due, Proof::Certain(command.started));
            self.demand(!was_done || self.may_run_again(command), DoneOnce, work, "work was done again, unasked");
        }

        let time = command.moved_from.unwrap_or(due);
        let date = |zone| jiff::Timestamp::from_millisecond(time).and_then(|it| it.in_tz(zone)).ok().map(|it| it.date().to_string());
        // A manual run after a deleted job has no root, so another step gives the zone.
        let is_orphan = truth.is_asked(&[Ask::RunAlone], job, due) && truth.flow(job).any(|it| truth.deleted_at(it).is_some());
        let zones = truth.flow(job).filter(|it| *it == root || is_orphan).flat_map(|it| truth.specs(it));
        let knows_day = zones.map(|spec| date(spec["time_zone"].as_str().unwrap_or("UTC"))).any(|date| date == command.date);
        self.demand(knows_day, RightDay, work, "a command got the wrong date");
        // An edit of the job can change the time of merged fires after the wait has ended.
        if truth.tries(job, due).first().is_some_and(|first| first.moved_from == command.moved_from) {
            self.needs(command, time);
        }
    }

    /// Whether somebody has asked for this command although its work is done, or a roll-back has made it necessary.
    fn may_run_again(&self, command: &Command) -> bool {
        let truth = self.truth;
        let (job, due) = (command.job, command.due);
        let covers_it = |call: &Call| call.job.is_some_and(|step| truth.follows(job, step));
        // `from` starts nothing in work that is done. But a repeat can fail, and so leave it undone again.
        let is_repeated = truth.is_asked(&[Ask::Again], job, due);
        let was_left = |call: &Call| is_repeated || !truth.is_done(truth.root(job), due, Proof::Certain(call.at));
        truth.is_asked(&[Ask::Redo, Ask::RedoOnly], job, due)
            || truth.stage(job) > 0 && truth.is_asked(&[Ask::MarkDone, Ask::Rest], job, due)
            || truth.is_resumable_final_step(job) && truth.is_asked(&[Ask::Resume], job, due)
            || truth.is_handler(job) && truth.is_asked(&[Ask::Repair], job, due)
            || truth.asked(&[Ask::Again], job, due).any(covers_it)
            || truth.asked(&[Ask::From], job, due).any(|call| covers_it(call) && was_left(call))
            || truth.may_start_over(job, due, command.started)
    }

    fn needs(&mut self, command: &Command, time: Ms) {
        let truth = self.truth;
        let of_versions = truth.specs(command.job).map(|spec| {
            let by_due_time = list(&spec["needs"]).iter().filter(|need| need["within_s"].is_null());
            BTreeSet::from_iter(by_due_time.filter_map(|need| truth.ids.get(need["job"].as_str()?).copied()))
        });
        for needed in of_versions.reduce(|one, other| &one & &other).unwrap_or_default() {
            let mut earlier = self.shown_of(needed);
            // A fire that is moved ahead can't wait for a time that only an edit after its start has made.
            let of_calendar = truth.story.calls.iter().filter(|call| call.ask == Ask::EditCalendar).map(|call| call.at);
            let edits = truth.story.jobs[&truth.root(needed)].iter().map(|version| version.at).chain(of_calendar);
            let next_edit = edits.filter(|at| *at > command.started).min();
            earlier.retain(|it| !it.is_manual && next_edit.is_none_or(|at| it.due <= at));
            earlier.sort_by_key(|it| -it.moved_from.unwrap_or(it.due));
            let later = Vec::from_iter(earlier.extract_if(.., |it| it.moved_from.unwrap_or(it.due) > time));
            // A calendar can merge a fire into the next run, or into an earlier one, whose command is told so.
            let mut newest = earlier.first().into_iter().chain(later.last().filter(|it| it.is_range));
            // A step for failures shows such a fire as not needed, so only its root names the cause.
            let of_root = self.shown_of(truth.root(needed));
            let is_merged = |it: &&Shown| of_root.iter().chain([it]).any(|shown| shown.due == it.due && shown.cause == "superseded");
            if let Some(merged) = newest.find(|it| is_merged(it)).map(|it| it.due) {
                let next = later.into_iter().rfind(|it| !is_merged(it));
                let told = earlier.iter().copied().filter(|it| truth.tries(needed, it.due).iter().any(|it| it.moved_from >= Some(merged)));
                let done = told.chain(next).find(|it| truth.is_done(needed, it.due, Proof::By(command.started)));
                earlier.splice(..0, done);
            }
            let is_done = |it: &Shown| truth.is_done(needed, it.due, Proof::By(command.started));
            // A repair hides whether the time was passed over before.
            let is_passed = |it: &Shown| {
                it.is_repaired || it.cause == "idle" || it.result == "excused" && (it.cause == "calendar" || GAVE_WAY.contains(&&*it.cause))
            };
            let awaited = earlier.into_iter().find(|it| is_done(it) || !is_passed(it));
            let has_gap = truth.story.gaps.iter().any(|gap| *gap.start() <= time && awaited.is_none_or(|it| it.due <= *gap.end()));
            self.demand(awaited.is_some_and(is_done) || has_gap, RightDay, (command.job, command.due), "`needs` was met by the wrong time");
        }
    }

    /// Whether the work of this message, or newer work, was done. A flow that is done also covers the steps that it did not need.
    fn is_over(&self, told: &Message, at: Ms) -> bool {
        let truth = self.truth;
        let is_alone = |due| truth.is_asked(&[Ask::RunAlone], told.job, due);
        let is_of_timer = |due| truth.keys.contains_key(&due) && truth.has_records(due);
        let marked = truth.story.calls.iter().filter(|call| call.ask == Ask::MarkDone).map(|call| *call.times.start());
        let counts = |due: &Ms| *due >= told.due && !is_of_timer(*due) && !self.is_beside(told, *due);
        truth.tries.keys().map(|(_, due)| *due).chain(marked).filter(counts).any(|due| {
            truth.is_done(told.job, due, Proof::By(at))
                || !truth.is_needed(told.job) && truth.is_done(truth.root(told.job), due, Proof::By(at))
                || self.is_ended_by_idle(told, due, at)
                || is_alone(told.due) && self.may_announce(told.job, due, at)
        })
    }

    fn message(&mut self, message: &Message, before: &[Message]) {
        let work @ (job, due) = (message.job, message.due);
        if ["recovery", "ping"].contains(&&*message.event) {
            let is_true = self.may_announce(job, due, message.at);
            self.demand(is_true, GreenMeansDone, work, "a success was announced for work that was not done");
        }
        if message.event == "recovery" {
            let alarm =
                before.iter().rev().filter(|it| it.job == job && it.target == message.target).take_while(|it| it.event != "recovery");
            for told in alarm.filter(|it| is_problem(it) && !it.is_of_backfill && !it.is_notice) {
                self.demand(self.is_over(told, message.at), AlarmEndsWithCause, (job, told.due), "an older success ended the alarm");
            }
        }
        if message.is_notice {
            self.notice(message);
        } else if message.event == "failure" && !message.is_of_backfill && self.look.failures.get(&job) == Some(&0) {
            self.demand(self.is_over(message, Ms::MAX), AlarmEndsWithCause, work, "the metric has forgotten a failure");
        }
    }

    /// Each target must have had an open alarm at some time in `span`. One about another job of the flow may name the cause.
    pub fn demand_told(&mut self, work @ (job, due): (i64, Ms), event: &str, span: RangeInclusive<Ms>, text: &'static str) {
        let truth = self.truth;
        for target in truth.targets(job, event) {
            let has_heard = truth.flow(job).any(|about| {
                let heard = truth.story.messages.iter().rev().filter(|it| it.job == about && it.target == *target);
                heard.take_while(|it| it.event != "recovery" || it.at >= *span.start()).any(|it| is_problem(it) && it.at <= *span.end())
            });
            let started = truth.story.calls.iter().find(|call| call.ask == Ask::RunAlone && call.times == (due..=due));
            let root = started.and_then(|call| call.job).unwrap_or(truth.root(job));
            let root_waits = event == "missed" && truth.after_failures(root) > 1 && job != root;
            let is_left_to_root = root_waits && truth.rules(root, "to").any(|to| list(to).iter().any(|it| it == target));
            self.demand(has_heard || is_left_to_root, NotDoneIsTold, work, text);
        }
    }

    fn occurrence(&mut self, shown: &Shown) {
        let truth = self.truth;
        let work @ (job, due) = (shown.job, shown.due);
        let covered = || truth.flow(job).filter(|step| *step == job || job == truth.root(job));
        if truth.stage(job) == Truth::AT_END {
            self.flow_end(shown);
        } else if truth.stage(job) > 0 {
            self.roll_back(shown);
        } else if job == truth.root(job) && shown.result == "excused" && shown.cause == "overlap" {
            self.gave_way(shown);
        }
        if shown.result == "done" {
            let proof = if truth.is_on_record(due) { Proof::Last } else { Proof::By(Ms::MAX) };
            let is_true = self.is_green(job, due, proof) || shown.cause == "idle" && truth.is_idle(job, due, proof);
            return self.demand(is_true, GreenMeansDone, work, "it is shown as done, and is not");
        }
        if shown.result == "unknown" && Some(due) <= truth.story.outage_end {
            let is_in_folder = truth.specs(truth.root(job)).chain(truth.specs(job)).any(|spec| spec["name"].to_string().contains('/'));
            let shown_at = truth.story.ends.get(&(truth.root(job), due));
            let mut versions = truth.story.jobs[&truth.root(job)].iter().filter(|it| shown_at.is_none_or(|at| it.at <= *at));
            let is_paused = versions.any(|it| it.at > due - AHEAD_MS && it.spec["is_enabled"] != true);
            let may_be_paused = is_paused || is_in_folder && truth.is_asked(&[Ask::PauseFolder], job, due);
            if !may_be_paused && shown.key.is_none() {
                self.demand_told(work, "missed", due - AHEAD_MS..=Ms::MAX, "a fire of the outage was not told");
            }
            return;
        }
        self.demand(!["open", "unknown"].contains(&&*shown.result), OneAnswer, work, "work that has ended has no result");
        if !shown.is_repaired && !shown.is_range {
            let has_failed = covered().any(|step| truth.failed_at(step, due).is_some());
            self.demand(!has_failed || shown.result == "failed", OneAnswer, work, "a command failed for good, and the result hides it");
        }
        let any_spec = |is_so: fn(&serde_json::Value) -> bool| truth.flow(job).flat_map(|it| truth.specs(it)).any(is_so);
        let is_true = match &*shown.cause {
            "paused" => any_spec(|spec| spec["is_enabled"] == false) || truth.is_asked(&[Ask::PauseFolder], job, due),
            // `timers` knows whether a timer was withdrawn.
            "requested" => truth.is_asked(&[Ask::Cancel], job, due) || shown.key.is_some() && truth.tries(job, due).is_empty(),
            "calendar" => any_spec(|spec| spec["calendar"].is_string()),
            "deleted" => truth.flow(job).any(|it| truth.deleted_at(it).is_some()),
            "overlap" | "replaced" => any_spec(|spec| spec["overlap"].as_str().is_some_and(|it| it != "allow")),
            "idle" => truth.is_left_out(job, due),
            "not_needed" => !truth.is_needed(job),
            _ => true,
        };
        self.demand(is_true, NotDoneIsTold, work, "it has an excuse that nobody gave");
        if shown.key.is_some() {
            return;
        }
        // A repair that never started replaces nothing, so only its root reports it.
        let is_of_unstarted_repair = shown.is_repaired && job != truth.root(job) && truth.tries(truth.root(job), due).is_empty();
        // A command for the last time of a range is that of a later backfill.
        let since = truth.tries(job, due).first().filter(|_| !shown.is_range).map_or(due - AHEAD_MS, |first| first.started);
        // A backfill reports only at its end.
        let ended = truth.flow(job).filter_map(|step| truth.story.ends.get(&(step, due))).max().filter(|_| !shown.is_repaired);
        let until = ended.copied().unwrap_or(Ms::MAX);
        if is_failure(shown) && truth.after_failures(job) == 1 {
            self.demand_told(work, "failure", since..=until, "a failure was not told");
        } else if shown.result == "missed" && !is_of_unstarted_repair && !truth.is_asked(&[Ask::RedoOnly], job, due) {
            self.demand_told(work, "missed", since..=until, "missed work was not told");
        }
    }

    /// Checks the occurrences of a job since its newest success.
    fn health(&mut self, job: i64) {
        let truth = self.truth;
        let shown = Vec::from_iter(self.shown_of(job).into_iter().filter(|it| it.key.is_none()));
        let may_end_trouble = |it: &Shown| it.result == "done" || it.cause == "not_needed" || it.is_repaired;
        let after_gaps = truth.story.gaps.iter().map(|gap| *gap.end()).max();
        let since_success = Vec::from_iter(shown.iter().take_while(|it| !may_end_trouble(it) && Some(it.due) > after_gaps));
        let failed = Vec::from_iter(since_success.iter().filter(|it| is_failure(it) && !it.is_manual));
        if let Some(oldest) = failed.last().filter(|_| failed.len() >= truth.after_failures(job)) {
            self.demand_told((job, oldest.due), "failure", oldest.due - AHEAD_MS..=Ms::MAX, "failures in a row were not told");
        }
        if let Some((newest, metric)) = shown.iter().find(|it| it.result != "excused" || it.is_repaired).zip(self.look.failures.get(&job)) {
            let is_well = newest.result == "done" && newest.cause != "idle" && !newest.is_manual && Some(newest.due) > after_gaps;
            // A job that hangs is in trouble. Of a long trouble, the ledger keeps the number of early failures, but not their times.
            let hangs = shown.iter().any(|it| GAVE_WAY.contains(&&*it.cause) && it.due - newest.due > HANGS_MS);
            let agrees = if is_well && !hangs { *metric == 0 } else { *metric >= failed.len() as u64 };
            self.demand(agrees, OneAnswer, (job, newest.due), "the metric and the occurrences disagree");
        }
        let has_own_limit = truth.rules(truth.root(job), "long_running_after_s").any(|it| !it.is_null());
        for row in shown.split(|it| !GAVE_WAY.contains(&&*it.cause)).filter(|_| !has_own_limit) {
            if let [newest, _, .., oldest] = row
                && newest.due - oldest.due > HANGS_MS
            {
                self.demand_told((job, newest.due), "missed", oldest.due - AHEAD_MS..=Ms::MAX, "a job that keeps giving way was not told");
            }
        }
    }

    fn same(&mut self, other: &'a Look) {
        for odd in &self.shown ^ &other.occurrences.iter().collect() {
            self.demand(false, OneAnswer, (odd.job, odd.due), "two looks show different occurrences");
        }
        for (job, failures) in &other.failures {
            self.demand(
                self.look.failures.get(job) == Some(failures) && self.look.undone_timers.get(job) == other.undone_timers.get(job),
                AlarmEndsWithCause,
                (*job, Ms::MAX),
                "two looks show different metrics",
            );
        }
    }
}

fn is_problem(message: &Message) -> bool {
    ["failure", "missed"].contains(&&*message.event)
}

fn is_failure(shown: &Shown) -> bool {
    shown.result == "failed" || shown.result == "incomplete" && !ASKED.contains(&&*shown.cause) && !GAVE_WAY.contains(&&*shown.cause)
}
