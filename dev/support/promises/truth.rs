//! Works out from jobs, calls and commands which work was really done.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::story::{Ask, Call, Command, End, Ms, Repair, RepairAnswer, Story};
use super::timers::REQUEST_MS_MAX;

/// Runs are planned ahead, so a new step joins only the flows that are due this much later.
pub const AHEAD_MS: Ms = 4_000;

pub struct Truth<'a> {
    pub story: &'a Story,
    pub ids: BTreeMap<&'a str, i64>,
    /// By job and due time.
    pub tries: BTreeMap<(i64, Ms), Vec<&'a Command>>,
    /// The parents of each job, with `on`. A job keeps those of its first version.
    pub edges: BTreeMap<i64, Vec<(i64, &'a str)>>,
    /// The keys of the timers and deliveries of each due time.
    pub keys: BTreeMap<Ms, BTreeSet<&'a str>>,
}

/// The successes that count.
#[derive(Clone, Copy, PartialEq)]
pub enum Proof {
    /// Any up to this time. A message or a start may be under way while a repeat begins.
    By(Ms),
    /// Only that of the last try.
    Last,
    /// Those that the server must have known of at this time.
    Certain(Ms),
}

pub fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

impl Story {
    /// The root of each job.
    pub fn roots(&self) -> BTreeMap<i64, i64> {
        let truth = Truth::of(self);
        self.jobs.keys().map(|job| (*job, truth.root(*job))).collect()
    }
}

impl<'a> Truth<'a> {
    pub const AT_END: u8 = 2;

    pub fn of(story: &'a Story) -> Truth<'a> {
        let names = story.jobs.iter().flat_map(|(job, all)| all.iter().filter_map(|it| Some((it.spec["name"].as_str()?, *job))));
        let ids = BTreeMap::from_iter(names);
        let edge = |it: &'a Value| Some((*ids.get(it.as_str().or(it["job"].as_str())?)?, it["on"].as_str().unwrap_or("success")));
        let edges = story.jobs.iter().map(|(job, all)| (*job, list(&all[0].spec["after"]).iter().filter_map(edge).collect())).collect();
        let mut tries: BTreeMap<_, Vec<_>> = BTreeMap::new();
        story.commands.iter().for_each(|it| tries.entry((it.job, it.due)).or_default().push(it));
        let mut keys: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        let of_calls = story.timer_calls.iter().filter_map(|it| Some((it.edit.due()?, &*it.key)));
        for (due, key) in of_calls.chain(story.commands.iter().filter_map(|it| Some((it.due, it.key.as_deref()?)))) {
            keys.entry(due).or_default().insert(key);
        }
        Truth { story, ids, tries, edges, keys }
    }

    pub fn specs(&self, job: i64) -> impl Iterator<Item = &'a Value> + use<'a> {
        self.story.jobs[&job].iter().map(|it| &it.spec).filter(|spec| !spec.is_null())
    }

    pub fn deleted_at(&self, job: i64) -> Option<Ms> {
        self.story.jobs[&job].iter().find(|it| it.spec.is_null()).map(|it| it.at)
    }

    /// Whether deletions have left a step no way to its root by this time.
    pub fn is_cut_off(&self, job: i64, at: Ms) -> bool {
        let is_gone = |parent: i64| self.deleted_at(parent).is_some_and(|deleted| deleted <= at) || self.is_cut_off(parent, at);
        job != self.root(job) && self.edges[&job].iter().all(|(parent, _)| is_gone(*parent))
    }

    pub fn root(&self, job: i64) -> i64 {
        self.edges[&job].first().map_or(job, |(parent, _)| self.root(*parent))
    }

    /// All jobs with the same root.
    pub fn flow(&self, job: i64) -> impl Iterator<Item = i64> {
        self.edges.keys().copied().filter(move |other| self.root(*other) == self.root(job))
    }

    pub fn tries(&self, job: i64, due: Ms) -> &[&'a Command] {
        self.tries.get(&(job, due)).map_or(&[], Vec::as_slice)
    }

    /// Whether somebody has asked for this, for any job of the flow.
    pub fn is_asked(&self, asks: &[Ask], job: i64, due: Ms) -> bool {
        self.asked(asks, job, due).next().is_some()
    }

    pub fn asked(&self, asks: &[Ask], job: i64, due: Ms) -> impl Iterator<Item = &'a Call> {
        let calls = self.story.calls.iter().filter(move |call| asks.contains(&call.ask) && call.times.contains(&due));
        calls.filter(move |call| call.job.is_none_or(|named| self.root(named) == self.root(job)))
    }

    /// Whether a job is this step, or comes after it.
    pub fn follows(&self, job: i64, step: i64) -> bool {
        job == step || self.edges[&job].iter().any(|(parent, _)| self.follows(*parent, step))
    }

    /// Whether a job is a handler, or goes on with the work of one.
    pub fn is_handler(&self, job: i64) -> bool {
        self.stage(job) > 0 || self.edges[&job].iter().any(|(parent, on)| *on == "failure" || *on == "success" && self.is_handler(*parent))
    }

    /// Whether the due time alone finds the records of its work. `timers` also checks timers that share their time.
    pub fn is_on_record(&self, due: Ms) -> bool {
        self.has_records(due) && self.keys.get(&due).is_none_or(|keys| keys.len() == 1)
    }

    pub fn has_records(&self, due: Ms) -> bool {
        !self.story.gaps.iter().any(|gap| gap.contains(&due))
    }

    /// Whether a step has to run in a flow without failures.
    pub fn is_needed(&self, job: i64) -> bool {
        self.edges[&job].iter().all(|(parent, on)| ["done", "flow_end"].contains(on) || *on == "success" && self.is_needed(*parent))
    }

    /// 0 for an ordinary step.
    pub fn stage(&self, job: i64) -> u8 {
        match self.edges[&job].first() {
            Some((_, "flow_failure")) => 1,
            Some((_, "flow_end")) => Truth::AT_END,
            _ => 0,
        }
    }

    pub fn has_idled(&self, job: i64, due: Ms) -> bool {
        self.tries(job, due).iter().any(|it| it.is_idle)
    }

    /// Whether an idle command before this step may have excused it.
    pub fn is_left_out(&self, job: i64, due: Ms) -> bool {
        self.stage(job) == 0 && self.edges[&job].iter().any(|(parent, _)| self.has_idled(*parent, due) || self.is_left_out(*parent, due))
    }

    /// Whether a repair has removed the failure that this step was for. Other steps of its flow may still be undone.
    pub fn has_lost_its_cause(&self, job: i64, due: Ms, proof: Proof) -> bool {
        let mut ordinary = self.flow(job).filter(|step| self.stage(*step) == 0 && self.is_needed(*step));
        self.edges[&job].iter().any(|(parent, on)| match *on {
            "failure" => self.has_succeeded(*parent, due, proof),
            "flow_failure" => ordinary.all(|step| self.has_succeeded(step, due, proof)),
            "success" => self.has_lost_its_cause(*parent, due, proof),
            _ => false,
        })
    }

    /// Whether a command or a person has done more than to look.
    pub fn has_found_work(&self, job: i64, due: Ms) -> bool {
        self.tries(job, due).iter().any(|it| it.end == End::Succeeded && !it.is_idle) || self.is_asked(&[Ask::MarkDone], job, due)
    }

    /// Whether all parts of a job have succeeded, without regard to later steps.
    pub fn has_succeeded(&self, job: i64, due: Ms, proof: Proof) -> bool {
        let is_lenient = !matches!(proof, Proof::Certain(_));
        if is_lenient && self.story.calls.iter().any(|it| it.ask == Ask::MarkDone && it.job == Some(job) && it.times.contains(&due)) {
            return true;
        }
        let tries = self.tries(job, due);
        let is_begun_anew = |it: &Command, at: Ms| {
            self.tries(self.root(job), due).iter().any(|root| root.flow != it.flow && (it.ended..at).contains(&root.started))
        };
        let counts = |it: &Command| match proof {
            Proof::By(at) => it.ended <= at,
            Proof::Certain(at) => it.ended <= at && !it.was_given_up && !is_begun_anew(it, at) && !self.may_be_rolled_back(it, at),
            Proof::Last => {
                let is_repeated = tries.iter().any(|later| later.started > it.ended && later.shard == it.shard && later.flow == it.flow);
                !is_repeated && !self.is_rolled_back(it)
            }
        };
        let is_success = |it: &&Command| it.end == End::Succeeded && counts(it);
        let may_lack = || self.specs(job).any(|spec| spec["fan_out"]["each_worker"] == true) && self.is_asked(&[Ask::Drain], job, due);
        // If the edges have changed, `repair` carries the good parts over into a new flow.
        let may_be_carried = is_lenient && self.is_asked(&[Ask::Repair], job, due);
        let is_whole = |one: &Command| {
            let Some((_, parts)) = one.shard else { return true };
            (0..parts).all(|part| {
                let mut own =
                    tries.iter().filter(|it| (it.flow == one.flow || may_be_carried) && it.shard == Some((part, parts))).peekable();
                let is_untried = own.peek().is_none_or(|first| matches!(proof, Proof::By(at) if first.started > at));
                own.any(is_success) || is_untried && is_lenient && may_lack()
            })
        };
        let is_replaced =
            |one: &Command| proof == Proof::Last && tries.last().is_some_and(|it| it.flow != one.flow && it.started > one.ended);
        tries.iter().any(|one| is_success(one) && !is_replaced(one) && is_whole(one))
    }

    /// Whether the occurrence is done. That of a root includes its steps.
    pub fn is_done(&self, job: i64, due: Ms, proof: Proof) -> bool {
        self.has_found_work(job, due) && self.is_done_without(job, due, proof, |_| false)
    }

    /// Whether all is done but the steps that had nothing to do.
    pub fn is_idle(&self, job: i64, due: Ms, proof: Proof) -> bool {
        self.flow(job).any(|step| self.has_idled(step, due)) && self.is_done_without(job, due, proof, |step| self.is_left_out(step, due))
    }

    fn is_done_without(&self, job: i64, due: Ms, proof: Proof, is_excused: impl Fn(i64) -> bool) -> bool {
        if !self.has_succeeded(job, due, proof) {
            return false;
        }
        let began = self.tries(job, due).first().map_or(due, |first| first.started.min(due));
        // A run without its flow is all the work if the steps are deleted before its end.
        let last_began = self.tries(job, due).last().map_or(Ms::MAX, |last| if last.flow.is_none() { last.ended } else { last.started });
        // A repair goes by the jobs of its own time. If the step that failed was deleted, it needs no command.
        let is_in_time = |it: &&Repair| !matches!(proof, Proof::By(at) if it.sent > at);
        let repairs = self.story.repairs.iter().filter(|it| it.job == job && it.due == due && it.answer != RepairAnswer::Done);
        let last_began = repairs.filter(is_in_time).map(|it| it.answered.min(it.sent + REQUEST_MS_MAX)).fold(last_began, Ms::max);
        let mut joined = BTreeSet::from([job]);
        for step in self.flow(job).filter(|step| self.root(job) == job && *step != job) {
            let existed = self.story.jobs[&step][0].at + AHEAD_MS < began && self.deleted_at(step).is_none_or(|at| at > last_began);
            if existed && self.edges[&step].iter().all(|(parent, _)| joined.contains(parent)) || matches!(proof, Proof::Certain(_)) {
                joined.insert(step);
            }
        }
        let is_fresh = |step: i64| {
            let start = |job: i64| self.tries(job, due).last().map(|last| last.started);
            self.edges[&step].iter().all(|(parent, on)| *on != "success" || start(*parent) <= start(step))
                || self.is_asked(&[Ask::RedoOnly, Ask::MarkDone], job, due)
        };
        let is_begun = |step: i64| matches!(proof, Proof::Certain(_)) && !self.tries(step, due).is_empty();
        // The edges of a deleted job are gone, so nobody can be certain that the steps after it are needless.
        let is_orphan = |step: i64| {
            let is_gone = |job: i64| matches!(proof, Proof::Certain(at) if self.deleted_at(job).is_some_and(|deleted| deleted <= at));
            !is_gone(step) && self.edges[&step].iter().any(|(parent, _)| is_gone(*parent))
        };
        let mut needed = joined.into_iter().filter(|step| *step != job && (self.is_needed(*step) || is_begun(*step) || is_orphan(*step)));
        needed.all(|step| is_excused(step) || self.has_succeeded(step, due, proof) && (proof != Proof::Last || is_fresh(step)))
    }

    /// Whether the last try of some part has failed by itself. Returns its end.
    pub fn failed_at(&self, job: i64, due: Ms) -> Option<Ms> {
        let tries = self.tries(job, due);
        let is_last =
            |it: &Command| tries.iter().all(|other| other.is_beside(it) || other.end != End::Succeeded && other.started <= it.started);
        tries.iter().find(|it| it.end == End::Failed && !it.was_given_up && is_last(it)).map(|it| it.ended)
    }

    /// A field of `notify` in each version of a job.
    pub fn rules(&self, job: i64, field: &'a str) -> impl Iterator<Item = &'a Value> {
        self.specs(job).map(move |spec| {
            let folder = spec["name"].as_str().and_then(|name| self.story.folders.get(name.split_once('/')?.0));
            let own = &spec["notify"][field];
            folder.filter(|_| own.is_null()).map_or(own, |notify| &notify[field])
        })
    }

    /// The targets that have always wanted this event of a job.
    pub fn targets(&self, job: i64, event: &str) -> impl Iterator<Item = &'a String> {
        let is_on = self.deleted_at(job).is_none() && self.rules(job, "on").all(|on| on.is_null() || list(on).iter().any(|it| it == event));
        self.story.targets.iter().filter(move |target| is_on && self.rules(job, "to").all(|to| list(to).iter().any(|it| it == *target)))
    }

    pub fn after_failures(&self, job: i64) -> usize {
        self.rules(job, "after_failures").filter_map(Value::as_u64).max().unwrap_or(1) as usize
    }
}
