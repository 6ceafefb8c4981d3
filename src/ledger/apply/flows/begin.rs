//! Opens groups: a flow when its root is launched (PROTOCOL I2), and a fan-out when the leader spreads a run (I3).

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::apply::{facts, runs};
use crate::command::Effect;
use crate::groups::{End, Group, GroupId, Member};
use crate::open_run::OpenRun;
use crate::read::graph::{pending, reached};
use crate::read::ids::flow_id;
use crate::state::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Membership, RunId, SessionId, UnixMs, level, limits};

use super::values::{hand_values, keeps_values};

/// Opens the first attempt of a fire, of a timer, or of a manual run that has waited, with its flow.
pub(crate) fn launch(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, mut run: OpenRun, session: Option<SessionId>) {
    if ledger.is_gated_job(run.job) {
        run.start_at = run.start_at.max(at); // The wait begins now.
    }
    if !run.is_by_hand || run.trigger.is_timer() || ledger.flows.take_wanted(run.id) {
        open_later_steps(ledger, &run);
    }
    pass_next_step(ledger, run.job);
    runs::open_run(ledger, turn, run, session);
}

pub(super) fn start_flow(ledger: &mut Ledger, id: RunId) {
    if ledger.waiting_runs.contains_key(&id) {
        ledger.flows.want_flow(id);
    } else if let Some(run) = ledger.open.get(&id).filter(|_| ledger.membership(id).is_none()).cloned() {
        open_later_steps(ledger, &run);
    }
}

fn open_later_steps(ledger: &mut Ledger, root: &OpenRun) {
    if ledger.graph().has_children(root.job) && ledger.level() >= level::FLOWS {
        open_flow(ledger, root, &reached([root.job], |job| ledger.children_of(job)));
    }
}

fn open_flow(ledger: &mut Ledger, root: &OpenRun, jobs: &BTreeSet<JobId>) {
    let mut members = ledger.graph().members_for(root.job, Some(root.id), jobs);
    // A retry has no flow until now if its job has just got `fan_out`. The attempt before it counts unless a part starts.
    if let Some((before, first)) = ledger.retries.row_before(root.id).zip(members.first_mut()) {
        Arc::make_mut(first).last = Some(End::of(before));
    }
    let id = flow_id(root.scheduled_at, root.id);
    let (steps, released_at) = (members.len() as u32, root.start_at);
    let membership = Membership { id, step: 0, steps, after: Vec::new(), part: None, parts: None, worker: None, resumes: 0, released_at };
    ledger.flows.seat_root(root.id, membership);
    facts::hand_on_to_flow(ledger, root, id);
    ledger.flows.begin(GroupId::of_flow(id), Group::new(root.scheduled_at, members));
    facts::index_origin(ledger, id);
}

/// Turns a run into a group of parts. `room` is the number of shards that keeps the workers busy.
pub(super) fn spread(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: RunId, room: u32) {
    let Some(run) = ledger.gate().at_gate(id, at) else { return };
    let (Some(fan_out), Some(job)) = (ledger.fan_out_of(&run), ledger.job(run.job)) else { return };
    let earlier = ledger.membership(id).and_then(|place| ledger.parts_of(place.id, place.step));
    let part = pending(ledger, run.job);
    let again = |old: &Arc<Member>| {
        let mut part = Member::clone(old);
        part.reopen(mutation::is(Mutation::ResumesEverything));
        Arc::new(part)
    };
    let members: Vec<Arc<Member>> = match (earlier, fan_out.shards) {
        (Some(earlier), _) => earlier.members.iter().map(again).collect(),
        (None, Some(shards)) => std::iter::repeat_n(Arc::new(part), shards.min(limits::SHARDS_MAX) as usize).collect(),
        (None, None) => ledger.workers_for(&job.spec).into_iter().map(|it| Arc::new(Member { worker: Some(it), ..part.clone() })).collect(),
    };
    // The rest of a resumed fan-out gets the values that its other parts had.
    let kept = earlier.filter(|_| members.iter().any(|part| part.has_succeeded())).and_then(|earlier| earlier.parameters.clone());
    if members.is_empty() || !hand_values(ledger, turn, at, &run) || !keeps_values(ledger, turn, at, &run) {
        return;
    }
    if let Some(kept) = kept {
        Arc::make_mut(ledger.parameters.entry(id).or_default()).extend(Arc::unwrap_or_clone(kept));
    }
    if ledger.membership(id).is_none() {
        open_flow(ledger, &run, &BTreeSet::from([run.job]));
    }
    let Some(membership) = ledger.flows.note_spread(id, members.len() as u32) else { return };
    let group_id = GroupId::of_parts(membership.id, membership.step);
    let group = Group {
        window: fan_out.parallel_max.into_iter().chain(fan_out.shards.map(|_| room)).min(),
        failures_max: fan_out.failures_max,
        parameters: ledger.parameters.get(&id).cloned(),
        resumes: membership.resumes,
        ..Group::new(run.scheduled_at, members)
    };
    ledger.flows.begin(group_id, group);
    runs::change_run(ledger, turn, id, |run| run.start_at = run.start_at.max(at));
    turn.touch(Effect::Waiting(run.job));
    turn.unsettle(group_id, at);
}

/// Notes that a launch goes before the next step. So no other one does.
fn pass_next_step(ledger: &mut Ledger, job: JobId) {
    if ledger.is_strict(job)
        && let Some(next) = ledger.gate().next_step(job).filter(|_| !mutation::is(Mutation::StepsAlwaysYield))
    {
        ledger.timers.note_passed(next);
    }
}
