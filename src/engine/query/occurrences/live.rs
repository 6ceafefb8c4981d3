//! The runs of occurrences that only the ledger has. Pure.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_ledger::{End, Ledger, Member};
use chrono_flow_model::limits::TIMERS_AT_TIME_MAX;
use chrono_flow_model::occurrences::history::Edges;
use chrono_flow_model::{JobId, JobStep, Run, RunId, RunState, TimerName, Trigger, UnixMs};

/// The edges of a ledger.
pub struct Today<'a>(pub &'a Ledger);

impl Edges for Today<'_> {
    fn has_parents(&self, job: JobId) -> bool {
        self.0.graph().is_step(job)
    }

    /// A manual run does not wait for `effective_from`. In doubt it is partial, so that it ends no trouble.
    fn had_children(&self, job: JobId, at: UnixMs) -> bool {
        self.0.children_of(job).filter_map(|child| self.0.packed_job(child)).any(|child| child.head().created_at <= at)
    }

    fn steps_at(&self, root: JobId, due: UnixMs) -> Vec<JobStep> {
        self.0.graph().steps_at(root, due)
    }
}

/// The ways to the runs of some occurrences.
#[derive(Default)]
pub struct Sought {
    /// These give only some of the timers for each time.
    pub times: BTreeSet<(JobId, UnixMs)>,
    pub timers: BTreeSet<TimerName>,
    pub flows: BTreeSet<RunId>,
}

/// The open, waiting and unrecorded runs among these. Open parts are left out.
pub fn runs(ledger: &Ledger, Sought { times, timers, flows }: &Sought) -> Vec<Run> {
    let names = BTreeSet::from_iter(timers.iter().map(|it| (it.job, it.due, it.key.as_str())));
    let of_timers = BTreeSet::from_iter(timers.iter().map(|it| (it.job, it.due)));
    let mut others: BTreeMap<(JobId, UnixMs), usize> = BTreeMap::new();
    let mut is_wanted = |id: RunId, job: JobId, due: UnixMs| {
        let mut has_room = || *others.entry((job, due)).and_modify(|count| *count += 1).or_insert(1) <= TIMERS_AT_TIME_MAX;
        ledger.membership(id).is_some_and(|place| flows.contains(&place.id))
            || of_timers.contains(&(job, due)) && ledger.key_of(id).is_some_and(|key| names.contains(&(job, due, key)))
            || times.contains(&(job, due)) && (ledger.key_of(id).is_none() || has_room())
    };
    let open = ledger.open_runs().filter(|run| is_wanted(run.id, run.job, run.scheduled_at) && !ledger.is_part(run.id));
    let mut runs = Vec::from_iter(open.map(|run| run.to_run(ledger)));
    runs.extend(ledger.waiting().filter(|fire| times.contains(&(fire.job, fire.scheduled_at))).map(|fire| fire.to_run(ledger)));
    runs.extend(ledger.unrecorded().filter(|(_, run)| is_wanted(run.id, run.job_id, run.scheduled_at)).map(|(_, run)| Run::clone(run)));
    runs
}

/// Stand-ins for the steps of a flow whose turn has not come, or whose row can't be read. The first kind has the id of the flow.
pub fn stand_ins(ledger: &Ledger, id: RunId, has_row: impl Fn(RunId) -> bool) -> Vec<Run> {
    let Some(flow) = ledger.group(id) else { return Vec::new() };
    let stand_in = |(member, step): (&Member, u32)| {
        let trigger = match step {
            0 if ledger.occurrences().is_of_due_time(id) => Trigger::Schedule,
            0 => Trigger::Manual,
            _ => Trigger::After,
        };
        let pending = Run {
            job_name: member.name.to_string(),
            key: ledger.key_of(id).map(str::to_owned),
            flow: flow.place_of(id, step).map(Box::new),
            ..Run::blank(id, member.job, trigger, flow.scheduled_at, RunState::Queued)
        };
        match member.counted() {
            Some(End { run: id, attempt, state, reason, started_at, finished_at }) => {
                Run { id, attempt, state, reason, started_at, finished_at: Some(finished_at), ..pending }
            }
            None => pending,
        }
    };
    let steps = flow.members.iter().map(|member| &**member).zip(0..);
    steps.filter(|(member, _)| member.run.is_none() || member.counted().is_some_and(|end| !has_row(end.run))).map(stand_in).collect()
}
