//! An occurrence that has got a result, as health and messages need it. A flow has one for each step, and that of its root stands for all.

use std::sync::Arc;

use uuid::Uuid;

use crate::groups::{Broken, End, Group, Member, MemberId, RoundKind};
use crate::kind::RunOrigin;
use crate::occurrences::{Detail, Report};
use crate::read::inputs::OF_EVENT;
use crate::state::{Ledger, blank};
use chrono_flow_model::runs::timer::KEY_ENTRY;
use chrono_flow_model::{JobId, Run, RunId, RunState, Times, Trigger, Undone, UnixMs, Values, Verdict};

#[derive(Clone)]
pub(super) struct Work {
    /// The run that counts. For a root whose own run has succeeded, it is stretched over the flow.
    pub run: Arc<Run>,
    /// The id under which the ledger has the parameters and the place for a message. If a retry never started, `run` is the attempt before
    /// it, and this is the retry. None if the only run is the root's, whose parameters are not for the targets of a step.
    pub source: Option<RunId>,
    pub verdict: Verdict,
    /// The time of the result.
    pub at: UnixMs,
    pub origin: RunOrigin,
    /// A resume, a repeat or a mark has done it again.
    pub is_repair: bool,
    /// A later occurrence was done before this repair began, or before this work of a lost ledger was judged.
    pub is_overtaken: bool,
    /// The key of its timer or delivery.
    pub key: Option<Arc<str>>,
    /// It ran without the other steps of its flow, as `job run` does without `--flow`. So it says nothing about those.
    pub is_partial: bool,
    /// The first job of its flow, or its own job.
    pub root: JobId,
    pub step: Option<MemberId>,
    /// Set for a root whose flow was decided by another step, and for a step that another one has kept from running.
    pub blame: Option<Blame>,
}

/// The cause of a result that lies in another step.
#[derive(Clone, Copy)]
pub(super) struct Blame {
    /// The step with the cause. The load has failed, so the mail was skipped: for the mail and for the root, this is the load.
    pub culprit: JobId,
    /// The verdict on the whole flow.
    pub flow: Verdict,
}

impl Work {
    /// The work of a scheduled run without a flow.
    pub fn of(run: Arc<Run>, verdict: Verdict, at: UnixMs) -> Work {
        Work {
            source: Some(run.id),
            root: run.job_id,
            run,
            verdict,
            at,
            origin: RunOrigin::Fire,
            is_repair: false,
            is_overtaken: false,
            key: None,
            is_partial: false,
            step: None,
            blame: None,
        }
    }

    /// The work of a step. Without `row`, the run has only what the flow knows of it.
    pub fn of_step(ledger: &Ledger, at: UnixMs, step: MemberId, verdict: Verdict, row: Option<Arc<Run>>) -> Result<Work, Broken> {
        let id = step.group.flow;
        let flow = ledger.flows.group(step.group)?;
        let member = flow.member(step.number)?;
        let root = flow.job();
        let origin = ledger.origin_of_flow(id);
        let is_repair = flow.resumes > 0;
        let round = ledger.flows.round(id);

        // A manual flow can begin in the middle, or be only the fan-out of a root.
        let lacks_steps = ledger.graph().is_step(root) || (flow.members.len() == 1 && ledger.graph().has_children(root));
        let run = row.unwrap_or_else(|| Arc::new(stand_in(ledger, step, flow, member, origin)));
        Ok(Work {
            source: Some(member.run.unwrap_or(id)),
            origin,
            is_repair,
            is_overtaken: is_repair && round.is_some_and(|round| round.is_overtaken || round.overtaken_steps.contains(&member.job)),
            key: ledger.key_of(id).map(Arc::from),
            is_partial: lacks_steps && !ledger.occurrences().is_of_due_time(id),
            root,
            step: Some(step),
            ..Work::of(run, verdict, at)
        })
    }

    pub fn job(&self) -> JobId {
        self.run.job_id
    }

    pub fn due(&self) -> UnixMs {
        self.run.scheduled_at
    }

    /// Whether it ran when it was due or asked for. Repairs, backfills and overtaken work are for times in the past.
    pub fn is_live(&self) -> bool {
        match self.origin {
            RunOrigin::Fire | RunOrigin::Manual | RunOrigin::Timer => !self.is_repair && !self.is_overtaken,
            RunOrigin::Backfill(_) => false,
        }
    }

    /// The backfill that has started this round. The repair of one of its flows has none.
    pub fn backfill(&self) -> Option<RunId> {
        if self.is_repair { None } else { self.origin.backfill() }
    }

    /// Several if fires were skipped together.
    pub fn times(&self) -> Times {
        Times { first: self.run.skipped_from.unwrap_or(self.due()), last: self.due(), count: self.run.skipped_count.unwrap_or(1) }
    }

    pub fn undone(&self) -> Undone {
        Undone { times: self.times(), verdict: self.verdict, run: self.run.id, is_partial: self.is_partial }
    }

    /// The content of a message about it.
    pub fn report(&self, ledger: &Ledger) -> Report {
        let source = self.source.unwrap_or(RunId(Uuid::nil()));
        let own = ledger.with_parameters(Run { id: source, ..Run::clone(&self.run) });
        let mut detail = Detail {
            parameters: own.parameters,
            key: self.key.as_deref().map(str::to_owned).or(own.key),
            flow: own.flow.map(|membership| *membership),
            backfill: own.backfill_id,
            found_by: ledger.days().found_by(source, self.step.map(|step| step.group.flow)),
            moved_from: own.moved_from,
            ..Detail::of(self.verdict)
        };
        // The mark of a step gets no values, so its row has only defaults, which would mislead.
        if self.run.trigger == Trigger::MarkDone && self.job() != self.root {
            detail.parameters.clear();
        }
        // The run has no seat, because it is recorded, or its turn has not come. The flow knows the same facts.
        if detail.flow.is_none()
            && let Some(step) = self.step
            && let Some(flow) = ledger.group(step.group.flow)
        {
            let id = step.group.flow;
            detail.flow = flow.place_of(id, step.step());
            detail.backfill = ledger.backfill_of(id);
            if step.step() == 0 {
                detail.parameters = parameters_of_root(ledger, id, flow);
            }
        }
        Report { run: self.run.clone(), detail, is_partial: self.is_partial }
    }
}

/// The row of a step, made from its member.
fn stand_in(ledger: &Ledger, step: MemberId, flow: &Group, member: &Member, origin: RunOrigin) -> Run {
    let id = step.group.flow;
    let trigger = if ledger.flows.round(id).is_some_and(|round| round.kind == RoundKind::Repeat) {
        Trigger::Repeat
    } else if flow.resumes > 0 {
        Trigger::Resume
    } else if member.counted().is_some_and(|end| end.attempt > 1) {
        Trigger::Retry
    } else if step.step() > 0 {
        Trigger::After
    } else {
        match origin {
            RunOrigin::Fire => Trigger::Schedule,
            RunOrigin::Manual => Trigger::Manual,
            RunOrigin::Timer => Trigger::Timer,
            RunOrigin::Backfill(_) => Trigger::Backfill,
        }
    };
    // The link in a message about a step without a run leads to that of its root.
    let of_root = flow.members.first().and_then(|root| root.run).unwrap_or(id);
    let pending = blank(of_root, member.job, ledger.packed_job(member.job), trigger, flow.scheduled_at, RunState::Queued);
    let Some(End { run, attempt, state, reason, started_at, finished_at }) = member.counted() else { return pending };
    Run { id: run, attempt, state, reason, started_at, finished_at: Some(finished_at), ..pending }
}

/// The parameters with which the root of a flow ran. Each source overrides those before it.
fn parameters_of_root(ledger: &Ledger, id: RunId, flow: &Group) -> Values {
    let mut parameters = Values::new();
    // After an edit, only the history knows which defaults the run had.
    if let Some(job) = ledger.packed_job(flow.job())
        && flow.members.first().is_some_and(|root| root.revision == job.head().revision)
    {
        parameters.extend(job.parameters().into_iter().filter_map(|(name, default)| Some((name, default?))));
    }
    if let Some(old_defaults) = ledger.flows.round(id).and_then(|round| round.defaults.get(&0)) {
        parameters.extend(old_defaults.clone());
    }
    if let Some(given) = &flow.parameters {
        parameters.extend(Values::clone(given));
    }
    parameters.retain(|name, _| !name.starts_with(OF_EVENT) && name != KEY_ENTRY);
    parameters
}
