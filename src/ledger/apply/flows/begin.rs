//! Opens groups: a flow when its root is launched (PROTOCOL I2), and a fan-out when the leader spreads a run (I3).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::command::Effect;
use crate::groups::{End, Group, GroupId, Member, Seat, derived_id};
use crate::state::{Ledger, OpenRun, Session};
use chrono_flow_model::level::{FLOWS, TEAMS};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::worker::{Stay, selects};
use chrono_flow_model::{InvitedWorker, JobId, JobSpec, Membership, RunId, SessionId, StepEdge, UnixMs, WorkerId, limits};

use super::graph::reached;

impl Ledger {
    /// Opens the first attempt of a fire, of a timer, or of a manual run that has waited, with its flow.
    pub(crate) fn launch(&mut self, turn: &mut Turn, at: UnixMs, mut run: OpenRun, session: Option<SessionId>) {
        if self.is_gated_job(run.job) {
            run.start_at = run.start_at.max(at); // The wait begins now.
        }
        if !run.is_by_hand || run.trigger.is_timer() || self.flows.wanted.remove(&run.id).is_some() {
            self.open_later_steps(&run);
        }
        self.pass_next_step(run.job);
        self.open(turn, run, session);
    }

    pub(super) fn start_flow(&mut self, id: RunId) {
        if self.waiting_runs.contains_key(&id) {
            self.flows.wanted.insert(id);
        } else if let Some(run) = self.open.get(&id).filter(|_| self.membership(id).is_none()).cloned() {
            self.open_later_steps(&run);
        }
    }

    fn open_later_steps(&mut self, root: &OpenRun) {
        if self.children_of(root.job).next().is_some() && self.level() >= FLOWS {
            self.open_flow(root, &reached([root.job], |job| self.children_of(job)));
        }
    }

    /// The pending steps of a new flow, by today's edges.
    #[doc(hidden)]
    pub fn new_steps(&self, root: JobId, has_later_steps: bool) -> Vec<Arc<Member>> {
        self.members_for(root, None, &reached([root], |job| self.children_of(job).filter(move |_| has_later_steps)))
    }

    fn members_for(&self, root: JobId, run: Option<RunId>, jobs: &BTreeSet<JobId>) -> Vec<Arc<Member>> {
        // A manual flow can begin in the middle. It then ignores the edges from other branches.
        let is_whole = self.ties(root).is_none_or(|ties| ties.after.is_empty());
        let member = |(job, after): (JobId, Vec<StepEdge>)| {
            let is_root = job == root;
            let mut parents = self.ties(job).filter(|_| !is_root).into_iter().flat_map(|ties| &ties.after).map(|(link, _)| link);
            let missing_parent = parents.find(|link| !jobs.contains(&link.id) && (is_whole || !self.has_job(link.id)));
            let missing_parent = missing_parent.map(|link| link.name.clone());
            Arc::new(Member { after, missing_parent, run: run.filter(|_| is_root), ..pending(self, job) })
        };
        self.in_order(jobs).into_iter().map(member).collect()
    }

    fn open_flow(&mut self, root: &OpenRun, jobs: &BTreeSet<JobId>) {
        let mut members = self.members_for(root.job, Some(root.id), jobs);
        // A retry has no flow until now if its job has just got `fan_out`. The attempt before it counts unless a part starts.
        if let Some((before, first)) = self.work.before_retry.get(&root.id).zip(members.first_mut()) {
            Arc::make_mut(first).last = Some(End::of(before));
        }
        let id = derived_id(root.scheduled_at, root.id, "flow");
        let (steps, released_at) = (members.len() as u32, root.start_at);
        let membership =
            Membership { id, step: 0, steps, after: Vec::new(), part: None, parts: None, worker: None, resumes: 0, released_at };
        self.flows.seats.insert(root.id, Arc::new(Seat { membership, ticket: 0, attempts_before: 0 }));
        self.timers.hand_on(root.id, id);
        self.inherit_backfill(root.id, id, root.scheduled_at);
        self.flows.begin(GroupId::of_flow(id), Group::new(root.scheduled_at, members));
    }

    /// The workers that get a part with `each_worker`, by name. Silent and drained ones count, so that they are on record.
    /// Temporary ones that have left don't.
    pub fn workers_for(&self, job: &JobSpec) -> Vec<WorkerId> {
        let newest: BTreeMap<_, _> = self.sessions.values().map(|session| (&session.worker, session)).collect();
        let has_left = |session: &Session| session.ended_at.is_some() && self.stay_of(&session.worker) == Stay::Temporary;
        // A worker whose rules lack the job's user or image gets a part too, so that a mistyped rule can't hide the missing work.
        let is_allowed = |it: &Session| self.level() < TEAMS || self.allows_worker(&job.name, &it.worker) && self.runs_kind_of(job, it);
        let able = newest.into_values().filter(|it| it.slots > 0 && !has_left(it) && is_allowed(it));
        let mut workers = Vec::from_iter(able.filter(|session| self.matches(job, session)).map(|session| session.worker.clone()));
        for (worker, InvitedWorker { limits, .. }) in self.never_returned() {
            let labels = self.teams.granted.get(&worker).cloned().unwrap_or_default();
            let is_allowed = limits.allow(&job.name) && self.allows_worker(&job.name, &worker);
            workers.extend((is_allowed && selects(&job.worker_selector, &worker, &labels)).then_some(worker));
        }
        workers.sort();
        workers
    }

    /// Turns a run into a group of parts. `room` is the number of shards that keeps the workers busy.
    pub(super) fn spread(&mut self, turn: &mut Turn, at: UnixMs, id: RunId, room: u32) {
        let Some(run) = self.at_gate(id, at) else { return };
        let (Some(fan_out), Some(job)) = (self.fan_out_of(&run), self.job(run.job)) else { return };
        let earlier = self.membership(id).and_then(|place| self.parts_of(place.id, place.step));
        let part = pending(self, run.job);
        let again = |old: &Arc<Member>| {
            let mut part = Member::clone(old);
            part.reopen(mutation::is(Mutation::ResumesEverything));
            Arc::new(part)
        };
        let members: Vec<Arc<Member>> = match (earlier, fan_out.shards) {
            (Some(earlier), _) => earlier.members.iter().map(again).collect(),
            (None, Some(shards)) => std::iter::repeat_n(Arc::new(part), shards.min(limits::SHARDS_MAX) as usize).collect(),
            (None, None) => {
                self.workers_for(&job.spec).into_iter().map(|it| Arc::new(Member { worker: Some(it), ..part.clone() })).collect()
            }
        };
        // The rest of a resumed fan-out gets the values that its other parts had.
        let kept = earlier.filter(|_| members.iter().any(|part| part.has_succeeded())).and_then(|earlier| earlier.parameters.clone());
        if members.is_empty() || !self.hand_values(turn, at, &run) || !self.keeps_values(turn, at, &run) {
            return;
        }
        if let Some(kept) = kept {
            Arc::make_mut(self.parameters.entry(id).or_default()).extend(Arc::unwrap_or_clone(kept));
        }
        if self.membership(id).is_none() {
            self.open_flow(&run, &BTreeSet::from([run.job]));
        }
        let Some(Seat { membership, .. }) = self.flows.seats.get_mut(&id).map(Arc::make_mut) else { return };
        membership.parts = Some(members.len() as u32);
        let group_id = GroupId::of_parts(membership.id, membership.step);
        let group = Group {
            window: fan_out.parallel_max.into_iter().chain(fan_out.shards.map(|_| room)).min(),
            failures_max: fan_out.failures_max,
            parameters: self.parameters.get(&id).cloned(),
            resumes: membership.resumes,
            ..Group::new(run.scheduled_at, members)
        };
        self.flows.begin(group_id, group);
        self.change_run(turn, id, |run| run.start_at = run.start_at.max(at));
        turn.touch(Effect::Waiting(run.job));
        turn.unsettle(group_id, at);
    }
}

fn pending(ledger: &Ledger, job: JobId) -> Member {
    let (name, revision) = ledger.jobs.get(&job).map_or(("", 0), |job| (job.head().name, job.head().revision));
    Member { job, name: name.into(), revision, ..Member::default() }
}
