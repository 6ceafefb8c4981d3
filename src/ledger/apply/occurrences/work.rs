//! An occurrence that has got a result, as health and messages need it.

use std::sync::Arc;

use uuid::Uuid;

use crate::groups::{Broken, End, Group, GroupId, RoundKind, derived_id};
use crate::occurrences::{Detail, Report};
use crate::packed::PackedJob;
use crate::state::{Ledger, blank};
use chrono_flow_model::runs::timer::KEY_ENTRY;
use chrono_flow_model::{JobId, Membership, Run, RunId, RunState, Times, Trigger, Undone, UnixMs, Values, Verdict};

#[derive(Clone)]
pub(super) struct Work {
    /// The run that counts. For a root whose own run has succeeded, it is stretched over the flow.
    pub run: Arc<Run>,
    /// The run whose parameters and place the ledger still has. It differs if a retry never started.
    pub source: RunId,
    pub verdict: Verdict,
    pub at: UnixMs,
    pub origin: Origin,
    /// The key of its timer or delivery.
    pub key: Option<Arc<str>>,
    pub is_manual: bool,
    pub is_partial: bool,
    /// The first job of its flow, or its own job.
    pub root: JobId,
    /// Its flow and its step.
    pub place: Option<(RunId, u32)>,
    /// For a root: the step with the cause. For a step that another one kept from running: the verdict on the root, with that step.
    pub blame: Option<(JobId, Verdict)>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Origin {
    Live,
    Repair { is_overtaken: bool },
    Backfill(RunId),
}

impl Work {
    /// The work of a scheduled run without a flow.
    pub fn of(run: Arc<Run>, verdict: Verdict, at: UnixMs) -> Work {
        Work {
            source: run.id,
            root: run.job_id,
            run,
            verdict,
            at,
            origin: Origin::Live,
            key: None,
            is_manual: false,
            is_partial: false,
            place: None,
            blame: None,
        }
    }

    /// The work of a step. Without `row`, the run has only what the flow knows of it.
    pub fn of_step(ledger: &Ledger, at: UnixMs, (id, step): (RunId, u32), verdict: Verdict, row: Option<Arc<Run>>) -> Result<Work, Broken> {
        let flow = ledger.flows.group(GroupId::of_flow(id))?;
        let member = flow.member(step as usize)?;
        let round = ledger.flows.round(id);
        let root = flow.job();
        let is_manual = !ledger.is_of_due_time(id, flow);
        let lacks_steps = ledger.is_step(root) || flow.members.len() == 1 && ledger.children_of(root).next().is_some();
        let origin = match ledger.backfill_of(id) {
            _ if flow.resumes > 0 => Origin::Repair { is_overtaken: round.is_overtaken || round.overtaken_steps.contains(&member.job) },
            Some(backfill) => Origin::Backfill(backfill),
            None => Origin::Live,
        };
        let trigger = match (origin, &round.kind) {
            (_, RoundKind::Repeat) => Trigger::Repeat,
            (Origin::Repair { .. }, _) => Trigger::Resume,
            _ if member.counted().is_some_and(|end| end.attempt > 1) => Trigger::Retry,
            _ if step > 0 => Trigger::After,
            (Origin::Backfill(_), _) => Trigger::Backfill,
            _ if ledger.key_of(id).is_some() => Trigger::Timer,
            _ if is_manual => Trigger::Manual,
            _ => Trigger::Schedule,
        };
        let run = row.unwrap_or_else(|| {
            // A step without a run leads to that of its root.
            let of_root = flow.members.first().and_then(|root| root.run).unwrap_or(id);
            let pending = blank(of_root, member.job, ledger.jobs.get(&member.job), trigger, flow.scheduled_at, RunState::Queued);
            Arc::new(match member.counted() {
                Some(End { run: id, attempt, state, reason, started_at, finished_at }) => {
                    Run { id, attempt, state, reason, started_at, finished_at: Some(finished_at), ..pending }
                }
                None => pending,
            })
        });
        let source = member.run.unwrap_or(id);
        Ok(Work {
            source,
            origin,
            key: ledger.key_of(id).map(Arc::from),
            is_manual,
            is_partial: is_manual && lacks_steps,
            root,
            place: Some((id, step)),
            ..Work::of(run, verdict, at)
        })
    }

    pub fn job(&self) -> JobId {
        self.run.job_id
    }

    pub fn due(&self) -> UnixMs {
        self.run.scheduled_at
    }

    pub fn times(&self) -> Times {
        Times { first: self.run.skipped_from.unwrap_or(self.due()), last: self.due(), count: self.run.skipped_count.unwrap_or(1) }
    }

    pub fn undone(&self) -> Undone {
        Undone { times: self.times(), verdict: self.verdict, run: self.run.id, is_partial: self.is_partial }
    }

    pub fn report(&self, ledger: &Ledger) -> Report {
        let own = ledger.with_parameters(Run { id: self.source, ..Run::clone(&self.run) });
        let mut detail = Detail {
            parameters: own.parameters,
            key: self.key.as_deref().map(str::to_owned).or(own.key),
            flow: own.flow.map(|place| *place),
            backfill: own.backfill_id,
            found_by: ledger.days().found_by(self.source, self.place.map(|(flow, _)| flow)),
            moved_from: own.moved_from,
            ..Detail::of(self.verdict)
        };
        // The mark of a step gets no values, so it has only defaults.
        if self.run.trigger == Trigger::MarkDone && self.job() != self.root {
            detail.parameters.clear();
        }
        // The run is recorded, or its turn has not come.
        if let (None, Some((id, step))) = (&detail.flow, self.place)
            && let Some(flow) = ledger.group(id)
        {
            detail.flow = flow.place_of(id, step);
            detail.backfill = ledger.backfill_of(id);
            if step == 0 {
                // After an edit, only the history knows which defaults the run had.
                let is_unedited = |job: &&PackedJob| flow.members.first().is_some_and(|root| root.revision == job.head().revision);
                let defaults = ledger.jobs.get(&self.root).filter(is_unedited).into_iter().flat_map(|job| job.parameters());
                let old = ledger.flows.rounds.get(&id).and_then(|round| round.defaults.get(&0));
                let given = old.into_iter().chain(flow.parameters.as_deref()).flat_map(Values::clone);
                detail.parameters = defaults.filter_map(|(name, default)| Some((name, default?))).chain(given).collect();
                detail.parameters.retain(|name, _| !name.starts_with(crate::apply::parameters::OF_EVENT) && name != KEY_ENTRY);
            }
        }
        Report { run: self.run.clone(), detail, is_partial: self.is_partial }
    }
}

impl Group {
    /// The place of a step that has no run at hand.
    #[doc(hidden)]
    pub fn place_of(&self, id: RunId, step: u32) -> Option<Membership> {
        let after = self.members.get(step as usize)?.after.clone();
        let steps = self.members.len() as u32;
        Some(Membership {
            id,
            step,
            steps,
            after,
            part: None,
            parts: None,
            worker: None,
            resumes: self.resumes,
            released_at: self.scheduled_at,
        })
    }
}

#[doc(hidden)]
impl Ledger {
    /// Whether a flow is for a time of the schedule, and not for a manual run.
    pub fn is_of_due_time(&self, id: RunId, flow: &Group) -> bool {
        let due = flow.scheduled_at;
        let is_fire = || self.rounds().any(|round| derived_id(due, self.id_in_round(round, flow.job(), due, 1), "flow") == id);
        self.backfill_of(id).is_some() || self.flows.rounds.get(&id).is_some_and(|round| round.is_scheduled) || is_fire()
    }

    /// Whether the work of a job for this time can still go on by itself.
    pub fn is_open_at(&self, job: JobId, due: UnixMs) -> bool {
        self.is_open_with(job, due, None)
    }

    /// The same for the timer or delivery with this key, or for the work without one.
    pub fn is_open_with(&self, job: JobId, due: UnixMs, key: Option<&str>) -> bool {
        let root = self.root_of(job);
        let is_own = |id: RunId, flow: &Group| flow.scheduled_at == due && self.key_of(id) == key;
        let is_pending = |flow: &Group| root == job || flow.members.iter().any(|member| member.job == job && member.end.is_none());
        self.open_of_job.range((job, RunId::at(due, 0))..=(job, RunId::at(due, u128::MAX))).any(|((_, run), ())| self.key_of(*run) == key)
            || key.is_none() && self.waiting_of(root).any(|fire| fire.scheduled_at == due)
            || self.flows.open_of(root).any(|(id, flow)| is_own(id.flow, flow) && is_pending(flow))
            // A manual flow can begin in the middle.
            || self.flows.open_of(job).any(|(id, flow)| is_own(id.flow, flow))
    }

    /// Whether any job may have open work for an earlier time.
    pub(super) fn has_open_before(&self, due: UnixMs) -> bool {
        !self.flows.open.is_empty() || self.open.first().is_some_and(|(run, _)| run.instant() < due)
    }

    /// The due time of the oldest open run of a job, or of the oldest open flow of its root.
    pub(super) fn oldest_open(&self, job: JobId, root: JobId) -> Option<UnixMs> {
        // Each end of a run asks, so this reads only the ids, which have the due times.
        let mut runs = self.open_of_job.range((job, RunId(Uuid::nil()))..=(job, RunId(Uuid::max()))).map(|((_, run), ())| *run);
        let stands_by = |id: &RunId| self.backfill_of(*id).is_some() && self.open.get(id).is_some_and(|run| self.stands_by(run));
        let run = runs.find(|run| !stands_by(run)).map(RunId::instant);
        // A manual flow can begin in the middle, beside those of the real root.
        let roots = (!self.flows.open.is_empty()).then(|| [root, self.root_of(job)]).into_iter().flatten();
        run.into_iter().chain(roots.filter_map(|root| Some(self.flows_of(root).next()?.1.scheduled_at))).min()
    }
}
