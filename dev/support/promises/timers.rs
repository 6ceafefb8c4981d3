//! Compares timers and deliveries with the answers that their callers got, and their digests with the work that is not done.

use std::collections::{BTreeMap, BTreeSet};

use super::checks::{Checks, GAVE_WAY, Promise, Promise::*};
use super::story::{Answer, Ask, Command, Digest, Edit, Ms, News, Shown, TimerCall};
use super::truth::{AHEAD_MS, Proof};

/// A request is applied within this time, or never.
pub const REQUEST_MS_MAX: Ms = 10_000;

#[derive(Clone, Copy, PartialEq)]
enum Fate {
    /// With the times of the request and of its answer.
    Accepted(Ms, Ms),
    Withdrawn,
    /// A call got no answer.
    Unsure,
}

/// A job and a key.
type Name<'a> = (i64, &'a str);

impl<'a> Checks<'a> {
    pub fn timers(&mut self) {
        let story = self.truth.story;
        let mut calls: BTreeMap<Name, Vec<&TimerCall>> = BTreeMap::new();
        story.timer_calls.iter().for_each(|call| calls.entry((call.job, &call.key)).or_default().push(call));
        // A lost ledger takes its last answers with it.
        for (name @ (job, key), calls) in calls.into_iter().filter(|(_, calls)| Some(calls[0].sent) > story.outage_end) {
            let fates = self.fates(&calls);
            // A person may repeat the skipped run of a timer that was deleted.
            let repaired = BTreeSet::from_iter(self.shown_of(job).into_iter().filter(|it| it.is_repaired).map(|it| it.due));
            let is_unasked = |it: &&Command| it.is_first_of_timer || self.truth.has_records(it.due) && !repaired.contains(&it.due);
            let commands = story.commands.iter().filter(|it| it.key.as_deref() == Some(key) && it.job == job);
            let started = BTreeSet::from_iter(commands.filter(is_unasked).map(|command| command.due));
            for due in &started {
                let is_unanswered = calls.iter().any(|call| call.edit == Edit::Deliver(None) && call.answer == Answer::None);
                let is_allowed = fates.get(due).map_or(is_unanswered, |fate| *fate != Fate::Withdrawn);
                self.insist(is_allowed, AnswerIsTrue, (job, *due), "a timer started that was refused, replaced or deleted");
                let is_once = started.len() == 1 || !matches!(calls[0].edit, Edit::Deliver(_));
                self.insist(is_once, DoneOnce, (job, *due), "a delivery started twice");
            }
            for (due, fate) in fates {
                if let Fate::Accepted(sent, answered) = fate {
                    self.is_kept(name, due);
                    self.waits_its_turn(name, due, sent, answered);
                }
            }
        }
        story.digests.iter().for_each(|digest| self.digest(digest));
        story.jobs.keys().for_each(|job| self.undone(*job));
    }

    /// Like `demand`, even without records: it needs only answers and commands.
    fn insist(&mut self, holds: bool, promise: Promise, work: (i64, Ms), text: &'static str) {
        if !holds && !self.truth.story.were_clocks_wrong {
            self.find(promise, work, text);
        }
    }

    /// The promise for each due time that a key has had.
    fn fates(&mut self, calls: &[&TimerCall]) -> BTreeMap<Ms, Fate> {
        let mut fates = BTreeMap::new();
        let mut current = None;
        for call in calls {
            let due = call.edit.due();
            let work = (call.job, due.or(current).unwrap_or(call.sent));
            let known = due.and_then(|due| fates.get(&due).copied());
            match call.answer {
                Answer::Refused => {}
                Answer::TooLate => {
                    let is_near = fates.keys().any(|due| due - AHEAD_MS <= call.answered);
                    self.insist(is_near, AnswerIsTrue, work, "a change was too late, long before the time");
                }
                answer if call.is_by_stranger => {
                    self.insist(answer == Answer::None, AnswerIsTrue, work, "a stranger has changed a timer");
                }
                Answer::None if known.is_some() => {}
                Answer::None => fates.extend(current.into_iter().chain(due).map(|due| (due, Fate::Unsure))),
                Answer::Repeated => {
                    let is_known = known.is_some() || calls.iter().any(|it| it.sent < call.sent && it.answer == Answer::None);
                    self.insist(is_known, AnswerIsTrue, work, "a new timer was called a repetition");
                    fates.extend(due.filter(|_| known == Some(Fate::Unsure)).map(|due| (due, Fate::Accepted(Ms::MIN, call.answered))));
                    current = due;
                }
                Answer::Created | Answer::Changed => {
                    self.insist(!matches!(known, Some(Fate::Accepted(..))), DoneOnce, work, "the same timer was accepted twice");
                    fates.extend(current.filter(|_| call.answer == Answer::Changed).map(|old| (old, Fate::Withdrawn)));
                    fates.extend(due.map(|due| (due, Fate::Accepted(call.sent, call.answered))));
                    current = due;
                }
            }
        }
        fates
    }

    /// The commands that the timers of a key have started themselves: no retries, repairs or later steps.
    fn first_tries(&self, (job, key): Name<'a>) -> impl Iterator<Item = &'a Command> + use<'a> {
        self.truth.story.commands.iter().filter(move |it| it.job == job && it.is_first_of_timer && it.key.as_deref() == Some(key))
    }

    fn is_cancelled(&self, due: Ms) -> bool {
        self.truth.story.calls.iter().any(|call| call.ask == Ask::Cancel && call.times == (due..=due))
    }

    fn is_kept(&mut self, name @ (job, key): Name<'a>, due: Ms) {
        let truth = self.truth;
        let work = (job, due);
        let is_forced = truth.is_asked(&[Ask::Force], job, due);
        let is_refused = self.first_tries(name).any(|it| it.due == due && it.is_refused);
        self.insist(!is_refused || is_forced, NeverDropped, work, "an edit without force made the parameters of a timer invalid");
        if is_forced && truth.deleted_at(job).is_some() || !truth.has_records(due) {
            return;
        }
        let is_own = |it: &&Shown| it.due == due && it.key.as_deref() == Some(key);
        let Some(shown) = self.shown_of(job).into_iter().find(is_own) else {
            return self.insist(false, NeverDropped, work, "an accepted timer has no occurrence");
        };
        let has_run = truth.tries(job, due).iter().any(|it| it.key.as_deref() == Some(key));
        // A worker that is lost may have started it, and a part for an absent worker can't wait for ever.
        let is_bound = truth.specs(job).any(|spec| spec["fan_out"]["each_worker"] == true);
        let has_cause = shown.result == "failed" || shown.is_repaired || self.is_cancelled(due) || is_bound;
        self.insist(has_run || has_cause, NeverDropped, work, "an accepted timer never started");
        let gave_way = truth.flow(job).flat_map(|step| self.shown_of(step)).filter(is_own).any(|it| {
            // A repair skips a paused step, like that of a fire.
            GAVE_WAY.contains(&&*it.cause) || it.cause == "paused" && !it.is_repaired
        });
        self.insist(!gave_way, NeverDropped, work, "a pause or `overlap` has ended the work of a timer");
    }

    fn waits_its_turn(&mut self, name @ (job, _): Name<'a>, due: Ms, sent: Ms, answered: Ms) {
        let truth = self.truth;
        let Some(own) = self.first_tries(name).find(|it| it.due == due) else { return };
        let version = truth.story.jobs[&job].iter().rfind(|it| it.at <= own.started);
        let is_paused = version.is_some_and(|it| it.spec["is_enabled"] == false && it.at < sent.max(due - AHEAD_MS));
        self.insist(!is_paused, NeverDropped, (job, due), "a timer did not wait for the end of a pause");

        let mut others = truth.story.commands.iter().filter(|it| it.job == job && it.is_first_of_timer);
        let is_passed = others.any(|it| it.due > due && it.due - AHEAD_MS > answered && it.started < own.started && !own.was_given_up);
        let is_serial = truth.specs(job).all(|spec| spec["overlap"] != "allow");
        self.insist(!is_passed || !is_serial, NeverDropped, (job, due), "a later timer has passed this one");
    }

    /// The time of the last call that gave up the undone timers of a job.
    fn dismissed_at(&self, job: i64) -> Option<Ms> {
        let truth = self.truth;
        let mut calls = truth.story.calls.iter().filter(|call| call.ask == Ask::Dismiss);
        calls.rfind(|call| call.job.is_some_and(|named| truth.root(named) == truth.root(job))).map(|call| call.at)
    }

    fn digest(&mut self, digest: &Digest) {
        let truth = self.truth;
        let job = digest.job;
        if digest.news == News::Dismissed {
            // A repair gives up the work of a step that a deletion has cut off from its flow.
            let is_cut_off = truth.is_cut_off(job, digest.at);
            self.insist(
                self.dismissed_at(job).is_some() || is_cut_off,
                AlarmEndsWithCause,
                (job, digest.due),
                "nobody has dismissed these timers",
            );
        } else if digest.news == News::AllDone {
            let before = truth.story.digests.iter().rev().filter(|it| it.at < digest.at && it.job == job && it.target == digest.target);
            for told in before.take_while(|it| it.news == News::Undone) {
                let proof = Proof::By(digest.at);
                let is_over = truth.has_succeeded(job, told.due, proof)
                    || truth.has_lost_its_cause(job, told.due, proof)
                    || self.may_announce(job, told.due, digest.at);
                self.demand(is_over, AlarmEndsWithCause, (job, told.due), "the success of another timer ended the alarm");
            }
        }
    }

    /// Compares the timers that are not done at the end with the metric and the last digest.
    fn undone(&mut self, job: i64) {
        let truth = self.truth;
        let story = truth.story;
        let Some(metric) = story.looks[0].undone_timers.get(&job).map(|count| *count as usize) else { return };
        let timers = Vec::from_iter(self.shown_of(job).into_iter().filter(|it| it.key.is_some()));
        let at_most = timers.iter().filter(|it| it.result != "done").count();
        self.insist(metric <= at_most || !story.gaps.is_empty(), OneAnswer, (job, 0), "the metric counts timers that are done");

        // A dismissal covers what has ended when it reaches the leader.
        let is_dismissed = |it: &Shown| self.dismissed_at(job).is_some_and(|at| it.due < at + REQUEST_MS_MAX);
        let is_undone =
            |it: &&Shown| ["failed", "missed", "unknown"].contains(&&*it.result) && truth.has_records(it.due) && !is_dismissed(it);
        let undone = Vec::from_iter(timers.into_iter().filter(is_undone));
        let Some(newest) = undone.first() else { return };
        self.insist(metric >= undone.len(), AlarmEndsWithCause, (job, newest.due), "the metric has forgotten a timer that is not done");
        for shown in &undone {
            let event = if shown.result == "failed" { "failure" } else { "missed" };
            for target in truth.targets(job, event).filter(|_| event == "missed" || undone.len() >= truth.after_failures(job)) {
                let mut last = truth.flow(job).filter_map(|about| story.digests.iter().rfind(|it| it.job == about && it.target == *target));
                self.insist(
                    last.any(|it| it.news == News::Undone),
                    NotDoneIsTold,
                    (job, shown.due),
                    "a timer that is not done was not told",
                );
            }
        }
    }
}
