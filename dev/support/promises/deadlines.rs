//! Compares the messages about `notify.finish_by` with the work that was done by then. A history is shorter than a day.

use std::collections::BTreeSet;

use super::checks::{Checks, Promise::*};
use super::story::{Ms, Shown};
use super::truth::{AHEAD_MS, Proof, Truth};

/// The clocks of workers and controllers can differ by this much.
const SKEW_MS: Ms = 1_000;

/// The first deadline of a job, if it has always had the same one.
fn deadline_of(truth: &Truth, job: i64) -> Option<Ms> {
    let only = |all: BTreeSet<Option<&str>>| all.first().copied().flatten().filter(|_| all.len() == 1).map(String::from);
    let time = only(truth.rules(job, "finish_by").map(|it| it.as_str()).collect())?;
    let zone = only(truth.specs(truth.root(job)).map(|spec| spec["time_zone"].as_str()).collect())?;
    let made = jiff::Timestamp::from_millisecond(truth.story.jobs[&job][0].at).ok()?.in_tz(&zone).ok()?;
    let today = made.with().time(time.parse().ok()?).build().ok()?;
    Some(if today > made { today } else { today.tomorrow().ok()? }.timestamp().as_millisecond())
}

impl Checks<'_> {
    pub fn deadline(&mut self, job: i64) {
        let truth = self.truth;
        let story = truth.story;
        let has_one_ledger = story.outage_end < Some(story.jobs[&job][0].at + AHEAD_MS);
        let is_whole = truth.flow(job).all(|it| truth.deleted_at(it).is_none()) && story.gaps.is_empty() && has_one_ledger;
        let Some(deadline) = deadline_of(truth, job).filter(|at| is_whole && *at < story.deadlines_until) else { return };
        let scheduled = Vec::from_iter(self.shown_of(job).into_iter().filter(|it| !it.is_manual));
        let of_day = Vec::from_iter(scheduled.iter().copied().filter(|it| it.due < deadline));
        let is_done = |it: &Shown, at: Ms| (it.cause != "idle" || it.is_repaired) && truth.is_done(job, it.due, Proof::By(at));

        // A repair hides the earlier result, so it proves neither.
        let after_done = Vec::from_iter(of_day.iter().take_while(|it| !is_done(it, deadline + SKEW_MS)));
        let is_left = |it: &Shown| if it.cause == "idle" { after_done.len() == of_day.len() } else { it.result != "excused" };
        let is_missed = truth.is_needed(job) && after_done.iter().any(|it| !it.is_repaired && is_left(it));
        let has_ended = |it: &Shown| truth.flow(job).all(|step| story.ends.get(&(step, it.due)).is_none_or(|end| end + SKEW_MS < deadline));
        let newest = of_day.iter().find(|it| it.cause != "idle" || it.is_repaired || !has_ended(it));
        let is_met = newest.is_some_and(|it| it.result == "done" && !it.is_repaired && has_ended(it));
        let has_hidden_times = scheduled.iter().any(|it| it.is_range && it.due >= deadline);

        for target in truth.targets(job, "overdue") {
            let heard = story.messages.iter().filter(|it| it.job == job && it.target == *target);
            let mut since_told = heard.skip_while(|it| it.deadline.is_none());
            let Some(told) = since_told.next() else {
                self.demand(!is_missed, NotDoneIsTold, (job, deadline), "a missed deadline was not told");
                continue;
            };
            let work = (job, told.due);
            self.demand(told.deadline == Some(deadline) && told.at + SKEW_MS >= deadline, RightDay, work, "the wrong deadline was told");
            self.demand(!is_met || has_hidden_times, OneAnswer, work, "a deadline that was met was told as missed");
            self.demand(since_told.clone().all(|it| it.deadline.is_none()), OneAnswer, work, "a deadline was told twice");
            if let Some(recovery) = since_told.find(|it| it.event == "recovery") {
                // Work that was open at the deadline can turn out to be none. Then older work has met it.
                let was_work =
                    of_day.iter().any(|it| it.due == told.due && it.cause != "idle" && it.result != "excused" && !it.is_repaired);
                let is_over = scheduled.iter().any(|it| is_done(it, recovery.at) && (it.due >= told.due || !was_work));
                self.demand(is_over, AlarmEndsWithCause, work, "the alarm of a deadline ended without its work");
            }
        }
    }
}
