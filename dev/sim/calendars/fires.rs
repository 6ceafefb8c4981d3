//! The oracle's account of the fires of one job, and the rules for each decision (PROTOCOL J2, J3).

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_ledger::{Decide, Skip};
use chrono_flow_model::limits::DAY_MS;
use chrono_flow_model::schedule::JobFires;
use chrono_flow_model::{Move, Reason, SkipOrder, UnixMs, WhenClosed};

use super::days::{Days, MIDNIGHT};

#[derive(Default)]
pub struct Fires {
    /// The new instant of each moved fire, by its old one.
    pub moves: BTreeMap<UnixMs, UnixMs>,
    /// The decided fires that must have a row at their own instant, and the instants at which moved ones must have one.
    pub own: BTreeSet<UnixMs>,
    pub landed: BTreeSet<UnixMs>,
    /// The due times of the fires that may run, by their own instants.
    pub launched: BTreeMap<UnixMs, UnixMs>,
    /// The fires that must be skipped.
    skipped: BTreeSet<UnixMs>,
    /// Both instants of each request to skip. Another fire that comes to one of them may be skipped, too.
    orders: BTreeSet<[UnixMs; 2]>,
}

/// A decision, with the time (`after`, `decide.to`] that it covers for a job.
#[derive(Clone, Copy)]
pub struct Decision<'a> {
    pub after: UnixMs,
    pub decide: &'a Decide,
    pub moves: &'a [Move],
    pub skips: &'a [(Skip, String)],
}

pub fn schedule(days: &Days) -> JobFires {
    if days.job.spec.is_enabled { JobFires::of(&days.job).expect("a schedule that parses") } else { JobFires::never() }
}

pub fn sorted(instants: impl IntoIterator<Item = UnixMs>) -> Vec<UnixMs> {
    let mut instants = Vec::from_iter(instants);
    instants.sort();
    instants
}

impl Fires {
    pub fn order(&mut self, order: &SkipOrder, is_undone: bool) {
        let fire = order.moved_from.unwrap_or(order.at);
        if is_undone {
            self.skipped.retain(|it| ![fire, order.at].contains(it));
            self.orders.retain(|[it, _]| *it != fire);
        } else {
            check!(SkipIsCertain, !self.launched.contains_key(&fire), "{order:?} is confirmed after the launch");
            self.skipped.insert(fire);
            self.orders.insert([fire, order.at]);
        }
    }

    pub fn has_landing(&self, at: UnixMs) -> bool {
        self.moves.values().any(|to| *to == at)
    }

    fn is_taken(&self, at: UnixMs, days: &Days, schedule: &JobFires) -> bool {
        self.has_landing(at) || schedule.next_after(at - 1) == Some(at) && !self.moves.contains_key(&at) && days.place(at) == Some(at)
    }

    /// Notes and returns the fires in (`after`, `to`] that stay at their instants.
    pub fn pass(&mut self, days: &Days, schedule: &JobFires, after: UnixMs, to: UnixMs) -> Vec<UnixMs> {
        let own = Vec::from_iter(schedule.between(after, to).filter(|at| days.counts(*at) && !self.moves.contains_key(at)));
        self.own.extend(&own);
        own
    }

    /// The instants that a row stands for.
    pub fn of_row(&self, from: UnixMs, to: UnixMs, count: u64) -> Vec<UnixMs> {
        let instants = if from == to { vec![to] } else { self.own.range(from..=to).copied().collect() };
        check!(MovesOnce, instants.len() as u64 == count, "a row for {count} fires from {from} to {to} covers {instants:?}");
        instants
    }

    pub fn decided(&mut self, days: &Days, decision: &Decision) {
        let (Decision { after, decide, skips, .. }, job, schedule) = (*decision, &days.job, schedule(days));
        self.moved(days, &schedule, decision);
        let mut due: BTreeMap<UnixMs, UnixMs> =
            self.moves.iter().map(|(from, to)| (*to, *from)).filter(|(to, _)| after < *to && *to <= decide.to).collect();
        self.landed.extend(due.keys());
        let mut closed = Vec::new();
        for at in self.pass(days, &schedule, after, decide.to) {
            match days.place(at) {
                Some(to) if to == at && !due.contains_key(&at) => _ = due.insert(at, at),
                Some(to) if to > at && !self.is_taken(to, days, &schedule) => violated!(MovesOnce, "{at} does not move to {to}: {job:?}"),
                _ => closed.push(at),
            }
        }
        let of_skip = |skip: &Skip| if skip.job == job.id { self.of_row(skip.from, skip.to, skip.count) } else { Vec::new() };
        let (asked, others): (Vec<_>, Vec<_>) = skips.iter().map(|(skip, _)| skip).partition(|skip| skip.reason == Reason::Requested);
        let asked = sorted(asked.into_iter().flat_map(of_skip));
        let launched = sorted(decide.fires.iter().filter(|fire| fire.job == job.id).map(|fire| fire.scheduled_at));
        let all = sorted(decide.skips.iter().flat_map(of_skip).chain(asked.clone()).chain(launched.clone()));
        check_eq!(MovesOnce, all, sorted(due.keys().copied()), "the due fires after {after} of {job:?}");
        check_eq!(MovesOnce, sorted(others.into_iter().flat_map(of_skip)), closed, "the closed fires after {after} of {job:?}");
        for at in asked {
            let is_ordered = self.orders.iter().flatten().any(|it| [at, due[&at]].contains(it));
            check!(SkipIsCertain, is_ordered, "nobody wants job {} to skip {at}", job.id);
        }
        for at in launched {
            check!(SkipIsCertain, !self.skipped.contains(&due[&at]), "job {} runs its skipped fire {} at {at}", job.id, due[&at]);
            check_eq!(MovesOnce, self.launched.insert(due[&at], at), None, "job {} runs a fire again at {at}", job.id);
        }
    }

    fn moved(&mut self, days: &Days, schedule: &JobFires, decision: &Decision) {
        let is_covered = |at: &UnixMs| decision.after < *at && *at <= decision.decide.to;
        for moved @ &Move { from, to, .. } in decision.moves.iter().filter(|moved| moved.job_id == days.job.id) {
            check!(NoFireInThePast, is_covered(&from.min(to)), "{moved:?} is decided after {}", decision.after);
            check!(MovesOnce, schedule.next_after(from - 1) == Some(from) && days.place(from) == Some(to), "{moved:?} has no cause");
            check!(MovesOnce, !self.is_taken(to, days, schedule) && self.moves.insert(from, to).is_none(), "{moved:?} doubles a run");
        }
        if days.job.spec.when_closed == WhenClosed::Previous && days.is_closed(MIDNIGHT) && decision.after < MIDNIGHT {
            let tomorrow = schedule.between(MIDNIGHT - 1, MIDNIGHT + DAY_MS - 1);
            let farthest = BTreeMap::from_iter(tomorrow.filter_map(|from| Some((days.place(from).filter(is_covered)?, from))));
            for (to, from) in farthest {
                let is_done = self.moves.contains_key(&from) || self.is_taken(to, days, schedule);
                check!(MovesBackInTime, is_done, "{from} has not moved to {to}: {:?}", days.job);
            }
        }
    }
}
