//! Puts a run of a flow together, counts failed flows, and finds the ancestors of a step. Pure.
//!
//! While the ledger has the group, that decides, and rows only add details. So the database may be down. Later the rows are enough.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use chrono_flow_api::views::runs::FailedFlows;
use chrono_flow_ledger::{End, Group, Ledger, Member};
use chrono_flow_model::runs::flow::flow_result;
use chrono_flow_model::runs::verdict::Idleness;
use chrono_flow_model::{Flow, JobId, Membership, Part, Reason, Run, RunId, RunState, Stage, Step, StepEdge, Trigger, UnixMs, Verdict};

/// The runs of a flow that are open or not recorded yet.
pub fn live_rows(ledger: &Ledger, flow: RunId) -> Vec<Run> {
    let is_member = |run: RunId| ledger.membership(run).is_some_and(|place| place.id == flow);
    let open = ledger.open_runs().filter(|run| is_member(run.id)).map(|run| run.to_run(ledger));
    open.chain(ledger.unrecorded().filter(|(_, run)| is_member(run.id)).map(|(_, run)| Run::clone(run))).collect()
}

/// Of two rows with the same id, the later one counts. None if neither the ledger nor a row knows the flow.
pub fn view<'a>(ledger: &Ledger, id: RunId, rows: impl Iterator<Item = &'a Run>) -> Option<Flow> {
    let rows: HashMap<RunId, &Run> = rows.map(|run| (run.id, run)).collect();
    let kept = ledger.group(id).map(|group| group.with_late_successes());
    // Only the rows have a repair that never started.
    let is_replaced = |group: &Group| {
        let has_rows = || steps_of_rows(group.members.len() as u32, &rows).iter().all(|step| step.run.is_some());
        ledger.flows().has_unstarted_repair(id) && group.state() != RunState::Succeeded && has_rows()
    };
    let group = kept.as_ref().filter(|group| !is_replaced(group));
    let (steps, scheduled_at, resumes) = match group {
        Some(group) => (steps_of_group(ledger, id, group, &rows), group.scheduled_at, group.resumes),
        None => {
            let (run, place) = rows.values().filter_map(|run| Some((run, run.flow.as_ref()?))).max_by_key(|(_, place)| place.resumes)?;
            (steps_of_rows(place.steps, &rows), run.scheduled_at, place.resumes)
        }
    };
    let (state, finished_at) = match group {
        Some(group) if group.ended_at.is_none() => (RunState::Running, None),
        Some(group) => (group.state(), group.ended_at),
        None => (result_of_rows(&steps), steps.iter().filter_map(|step| step.run.as_ref()?.finished_at).max()),
    };
    let is_resumable = kept.is_some() && state.is_final();
    let resumes = kept.as_ref().map_or(resumes, |group| group.resumes);
    let slowest_path = slowest_path(&steps);
    Some(Flow { id, state, scheduled_at, finished_at, resumes, is_resumable, steps, slowest_path, doubts: None, warnings: Vec::new() })
}

fn steps_of_group(ledger: &Ledger, id: RunId, group: &Group, rows: &HashMap<RunId, &Run>) -> Vec<Step> {
    let row = |member: &Member| rows.get(&member.end.map(|end| end.run).or(member.run)?).copied();
    let part = |member: &Member| match (row(member), member.end) {
        (Some(run), _) => part_of(run),
        (None, Some(end)) => part_of(&run_of(group, member, end)),
        (None, None) => Part { worker_id: member.worker.clone(), ..Part::default() },
    };
    let step = |(member, step): (&Member, u32)| {
        let parts: Vec<Part> = ledger.parts_of(id, step).iter().flat_map(|parts| &parts.members).map(|member| part(member)).collect();
        let place = |end: End| Membership {
            id,
            step,
            steps: group.members.len() as u32,
            after: member.after.clone(),
            part: None,
            parts: (!parts.is_empty()).then_some(parts.len() as u32),
            worker: None,
            resumes: group.resumes,
            released_at: end.started_at.unwrap_or(end.finished_at),
        };
        let run =
            row(member).cloned().or_else(|| member.end.map(|end| Run { flow: Some(place(end).into()), ..run_of(group, member, end) }));
        let name = ledger.packed_job(member.job).map_or(&*member.name, |job| job.head().name);
        let state = member.end.map(|end| end.state).or(run.as_ref().map(|run| run.state));
        Step {
            job_id: Some(member.job),
            job_name: Some(name.to_owned()),
            after: member.after.clone(),
            state,
            run,
            parts,
            changed_defaults: Vec::new(),
            new_parameters: Vec::new(),
        }
    };
    group.members.iter().map(|member| &**member).zip(0..).map(step).collect()
}

/// Stands in for a row that can't be read. The ledger does not keep the trigger, so this has the usual one.
fn run_of(group: &Group, member: &Member, end: End) -> Run {
    let trigger = if member.after.is_empty() { Trigger::Schedule } else { Trigger::After };
    Run {
        job_name: member.name.to_string(),
        job_revision: member.revision,
        attempt: end.attempt,
        reason: end.reason,
        worker_id: member.worker.clone(),
        started_at: end.started_at,
        finished_at: Some(end.finished_at),
        output_missing: Some("the history of this run is not available, so only its state and its times are known".into()),
        ..Run::blank(end.run, member.job, trigger, group.scheduled_at, end.state)
    }
}

fn part_of(run: &Run) -> Part {
    let Run { id, state, reason, started_at, finished_at, .. } = *run;
    let worker_id = run.worker_id.clone().or_else(|| run.flow.as_ref()?.worker.clone());
    Part { run_id: Some(id), state: Some(state), reason, worker_id, started_at, finished_at }
}

fn steps_of_rows(count: u32, rows: &HashMap<RunId, &Run>) -> Vec<Step> {
    // A retry that was skipped leaves the result before it.
    let counts = |run: &Run| run.trigger != Trigger::Retry || run.state != RunState::Skipped;
    let mut placed: Vec<(&Run, &Membership)> = rows.values().filter_map(|run| Some((*run, run.flow.as_deref()?))).collect();
    placed.sort_unstable_by_key(|(run, place)| (place.resumes, counts(run), run.attempt));
    let newest: HashMap<_, _> = placed.into_iter().map(|(run, place)| ((place.step, place.part), (run, place))).collect();
    let step = |step: u32| {
        let (run, place) = newest.get(&(step, None)).copied().unzip();
        let part = |part: u32| newest.get(&(step, Some(part))).map_or_else(Part::default, |(run, _)| part_of(run));
        Step {
            job_id: run.map(|run| run.job_id),
            job_name: run.map(|run| run.job_name.clone()),
            after: place.map_or(Vec::new(), |place| place.after.clone()),
            state: run.map(|run| run.state),
            run: run.cloned(),
            parts: (0..place.and_then(|place| place.parts).unwrap_or(0)).map(part).collect(),
            changed_defaults: Vec::new(),
            new_parameters: Vec::new(),
        }
    };
    (0..count).map(step).collect()
}

fn result_of_rows(steps: &[Step]) -> RunState {
    let holds = |edge: &StepEdge| steps.get(edge.step as usize).and_then(|parent| parent.state).is_some_and(|end| edge.on.holds(end));
    // A late outcome corrects the row of a parent, but its children have still not run (PROTOCOL F3).
    let mut idleness = Idleness::default();
    let end = |step: &Step| {
        let run = step.run.as_ref()?;
        let is_left_out = idleness.leaves_out(Verdict::of_run(run), &step.after) || Stage::of(&step.after).is_final();
        Some((step.state?, run.reason.filter(|_| is_left_out || !step.after.iter().all(holds))))
    };
    steps.iter().map(end).collect::<Option<Vec<_>>>().map_or(RunState::Lost, flow_result)
}

/// Goes back from the step that ended last, always to the parent that it had to wait for.
fn slowest_path(steps: &[Step]) -> Vec<u32> {
    let end = |number: u32| Some((steps.get(number as usize)?.run.as_ref()?.finished_at.unwrap_or(UnixMs::MAX), number));
    let has_run = |step: &Step| step.run.as_ref().is_some_and(|run| run.started_at.is_some() || !run.state.is_final());
    let last = steps.iter().zip(0..).filter(|(step, _)| has_run(step)).filter_map(|(_, number)| end(number)).max();
    let is_awaited = |own: u32, other: u32| {
        let (after, earlier) = (&steps[own as usize].after, &steps[other as usize]);
        after.iter().any(|edge| edge.step == other) || Stage::of(&earlier.after) < Stage::of(after) && has_run(earlier)
    };
    let parent = |&(_, own): &(UnixMs, u32)| (0..own).filter(|other| is_awaited(own, *other)).filter_map(end).max();
    let mut path: Vec<u32> = std::iter::successors(last, parent).map(|(_, number)| number).collect();
    path.reverse();
    path
}

/// Counts those that have ended since then, by root.
pub fn failed_since(ledger: &Ledger, since: UnixMs) -> BTreeMap<JobId, FailedFlows> {
    let mut found = BTreeMap::new();
    for (ended_at, group) in ledger.occurrences().kept_flows().take_while(|(ended_at, _)| *ended_at >= since) {
        let has_succeeded = |root: &End| root.state == RunState::Succeeded || root.reason == Some(Reason::RolledBack);
        if let Some(root) = group.ends().next().filter(has_succeeded)
            && group.state() == RunState::Failed
        {
            found.entry(group.job()).or_insert(FailedFlows { count: 0, newest: (ended_at, root.run) }).count += 1;
        }
    }
    found
}

/// The jobs with these names, and their ancestors.
pub fn up_to(ledger: &Ledger, names: &[&str]) -> BTreeSet<JobId> {
    let mut rest: Vec<JobId> = names.iter().filter_map(|name| Some(ledger.job_named(name)?.head().id)).collect();
    let mut seen = BTreeSet::new();
    while let Some(job) = rest.pop() {
        if seen.insert(job) {
            rest.extend(ledger.parents_of(job));
        }
    }
    seen
}

/// The names of the ancestors of a job in flows that are open or can be resumed. Deleted ones count, because their values stay.
pub fn earlier_in_known_flows(ledger: &Ledger, job: JobId) -> Vec<String> {
    let name = |member: &Member| ledger.packed_job(member.job).map_or(&*member.name, |job| job.head().name).to_owned();
    let members = BTreeMap::from_iter(ledger.flows().all_flows().flat_map(|flow| ancestors(flow, job)).map(|member| (member.job, member)));
    members.into_values().map(name).collect()
}

/// By the edges that the flow began with.
pub fn ancestors(flow: &Group, job: JobId) -> Vec<&Member> {
    let mut earlier = BTreeSet::new();
    for (number, member) in flow.members.iter().enumerate().rev() {
        if member.job == job || earlier.contains(&number) {
            earlier.extend(member.after.iter().map(|edge| edge.step as usize));
        }
    }
    earlier.into_iter().filter_map(|number| flow.members.get(number)).map(Arc::as_ref).collect()
}
