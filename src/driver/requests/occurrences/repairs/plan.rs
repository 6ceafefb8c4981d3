//! Makes the plan for each occurrence of a request. All of them use one state of the ledger, and `apply` refuses a repair if another
//! one of the same work has ended since then.

use crate::occurrences::reader::Reader;
use crate::occurrences::redone::Redone;
use crate::requests::flows::refusals::{Subject, refusal};
use crate::requests::occurrences::given_values;
use crate::requests::occurrences::objections::in_words;
use crate::requests::occurrences::overtaken::NewestDone;
use crate::requests::old_defaults;
use crate::state::shared::EngineState;
use chrono_flow_engine::query::occurrences::repair::{Context, Decision, Planner, Wish, WorkLeft};
use chrono_flow_engine::query::recorded::ON_HOLD;
use chrono_flow_interface::{EngineError, FlowError, OccurrenceQuery, PlannedRepair, Requester};
use chrono_flow_ledger::{QueuedRepair, Request, Rivals};
use chrono_flow_model::occurrences::advice::{Advice, Work};
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::occurrences::repairs::{OccurrenceRepair, REPAIRS_MAX, RepairJob, RepairState};
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{ErrorCode, Job, JobId, Occurrence, OccurrenceResult, UnixMs};

use super::select::{Search, is_taken_unnamed, root_of};

/// The search for the last success of the schedule passes over this many manual ones.
const MANUAL_SUCCESSES_MAX: usize = 100;

/// One request, with what it has read for all its occurrences.
struct Planning<'a> {
    reader: Reader<'a>,
    asked: &'a RepairJob,
    requester: &'a Requester,
    job: Job,
    root: Job,
    /// The steps that run even if they are done.
    from: Vec<JobId>,
    now: UnixMs,
    redone: Redone,
    newest_done: NewestDone,
}

/// `from` is the step that the request names.
pub(in crate::requests::occurrences) async fn plan(
    inner: &EngineState,
    job: JobId,
    asked: &RepairJob,
    from: Option<JobId>,
    requester: &Requester,
    now: UnixMs,
) -> Result<Vec<PlannedRepair>, EngineError> {
    // A controller that is cut off would plan by old results, and deny runs that a message has just named.
    if !inner.catch_up().await {
        return Err(EngineError::NoLeader("there is no leader, or it is still reading the database".into()));
    }
    let mut reader = Reader { wants_parts: true, ..Reader::lenient(inner) };
    if reader.ledger.on_hold_since().is_some() {
        return Err(EngineError::Conflict(ON_HOLD.into()));
    }
    let root = root_of(&reader, job)?;
    let job = reader.ledger.job(job).ok_or(EngineError::NoSuchJob)?;
    let families = Search { reader: &mut reader, job: &job, root: &root, now }.select(asked).await?;
    let Some(oldest) = families.first().map(|family| family.occurrences[0].due_at) else { return Ok(Vec::new()) };

    let mut planning = Planning {
        reader,
        asked,
        requester,
        from: from.into_iter().chain(asked.again.then_some(job.id)).collect(),
        job,
        root,
        now,
        redone: Redone::since(oldest - DAY_MS),
        newest_done: NewestDone::default(),
    };
    let mut plans = Vec::new();
    for family in &families {
        plans.push(planning.plan_one(family).await?);
        // A thousand plans take a while, and other tasks share this thread.
        tokio::task::yield_now().await;
    }
    let new = plans.iter().filter(|plan| plan.shown.state == RepairState::Planned).count();
    if new + planning.reader.ledger.occurrences().waiting_repairs(planning.root.id) > REPAIRS_MAX {
        let cause = format!("more than {REPAIRS_MAX} repairs of this job would wait for their turn");
        return Err(FlowError::new(ErrorCode::LimitReached, cause, "Wait until some of them have ended").into());
    }
    Ok(plans)
}

impl Planning<'_> {
    async fn plan_one(&mut self, family: &Family) -> Result<PlannedRepair, EngineError> {
        let root = &family.occurrences[0];
        let request = self.request_for(family);
        let mut plan = self.empty_plan(family);
        // The client has lost the answer, and sends its request again (PROTOCOL A3).
        if self.reader.ledger.occurrences().has_repaired(&request) {
            plan.shown.state = RepairState::Started;
            plan.shown.flow_id = root.flow_id;
            return Ok(plan);
        }
        let is_left = !matches!(root.result, OccurrenceResult::Done | OccurrenceResult::Open);
        if is_left && !self.asked.names_work() && !is_taken_unnamed(&self.reader.ledger, root) {
            let cause = "the newest work was cancelled, dismissed or left out on purpose";
            return Ok(plan.refused(FlowError::new(ErrorCode::Conflict, cause, "To run it anyway, name its date or its due time")));
        }

        let redone = self.redone.find_for_any_step(&mut self.reader, &family.occurrences).await?;
        let others = self.redone.newest(&mut self.reader, root.job_id).await?;
        let own = Occurrence { run_id: plan.shown.run_id, ..root.clone() };
        let work = Work::of(&own, Some(&self.root));
        let force = Advice::force(&self.job.spec.name, work, self.asked.from.as_deref(), self.asked.again);
        let context = Context { job_name: &self.job.spec.name, work, force, others, redone };
        let planner = Planner { ledger: &self.reader.ledger, family, root, now: self.now };
        match planner.decide(&Wish { from: &self.from, is_again: self.asked.again, request }, &context) {
            Ok(Decision::Done) => plan.shown.state = RepairState::Done,
            Ok(Decision::Open) => {
                plan.shown.state = RepairState::Open;
                plan.shown.flow_id = root.flow_id;
            }
            Ok(Decision::Repair(left)) => return self.complete(plan, *left, family).await,
            Err(objection) => return Ok(plan.refused(in_words(&self.reader, objection, "from"))),
        }
        Ok(plan)
    }

    fn empty_plan(&self, family: &Family) -> PlannedRepair {
        let root = &family.occurrences[0];
        let shown = OccurrenceRepair {
            job_id: root.job_id,
            job_name: self.reader.ledger.packed_job(root.job_id).map_or(&*root.job_name, |job| job.head().name).to_owned(),
            due_at: root.due_at,
            date: root.date,
            key: root.key.clone(),
            run_id: family.of(self.job.id).unwrap_or(root).run_id,
            result: root.result,
            state: RepairState::Planned,
            run: Vec::new(),
            keep: Vec::new(),
            flow_id: None,
            doubts: Vec::new(),
            refusal: None,
        };
        PlannedRepair { shown, selected: Vec::new(), refusal: None, command: None }
    }

    /// Each repair is a request of its own. Its name stays the same when the repair has added runs.
    fn request_for(&self, family: &Family) -> Request {
        let root = &family.occurrences[0];
        let first_run =
            family.runs.iter().filter(|run| root.is_manual && run.job_id == root.job_id && !run.is_part()).min_by_key(|run| run.attempt);
        let work = first_run.map_or_else(|| format!("{} {}", root.job_id, root.due_at), |run| run.id.to_string());
        let key = self.requester.key.as_ref().map(|key| format!("{key} {work}"));
        self.reader.inner.request(&Requester { key, ..Requester::default() })
    }

    /// Adds the checks and the facts that need more reads.
    async fn complete(&mut self, mut plan: PlannedRepair, left: WorkLeft, family: &Family) -> Result<PlannedRepair, EngineError> {
        let WorkLeft { run, keep, selected, doubts, mut command } = left;
        plan.selected = selected;
        if let Err(error) = self.keep_values(&mut command, family).await {
            return Ok(plan.refused(*error));
        }
        plan.shown = OccurrenceRepair { run, keep, doubts, ..plan.shown };
        if self.asked.force {
            command.terms.rivals = Rivals::default();
        } else if !plan.shown.doubts.is_empty() {
            plan.shown.state = RepairState::InDoubt;
            return Ok(plan);
        }
        let root = &family.occurrences[0];
        if !self.asked.dry_run && root.key.is_none() {
            command.repair.overtaken = self.newest_done.overtaken_steps(&mut self.reader, root.job_id, root.due_at).await?;
            command.terms.last_success = self.last_success_before(root).await?;
        }
        plan.command = Some(command);
        Ok(plan)
    }

    /// After an edit, the work must still get the values that it had.
    async fn keep_values(&self, command: &mut QueuedRepair, family: &Family) -> Result<(), Box<FlowError>> {
        let Reader { inner, ledger, .. } = &self.reader;
        if let Some(unfit) = ledger.occurrences().obstacle_to(&command.repair) {
            return Err(refusal(ledger, unfit, &Subject::default()).into());
        }
        given_values::check(inner, ledger, &command.repair, &family.runs).await?;
        old_defaults::keep(inner, ledger, &mut command.repair, family).await?;
        Ok(())
    }

    /// The value of `CHRONO_FLOW_LAST_SUCCESS_AT` for this time. The ledger has only the newest success, which may be a later one by the
    /// time that the repair runs.
    async fn last_success_before(&mut self, root: &Occurrence) -> Result<Option<UnixMs>, EngineError> {
        let covered = self.reader.ledger.covered_up_to(root.job_id);
        if root.is_manual || covered < Some(root.due_at) {
            return Ok(covered.filter(|_| !root.is_manual));
        }
        let is_earlier_success = |it: &&Occurrence| it.due_at < root.due_at && !it.is_manual && it.verdict().is_success();
        if let Some(success) = self.redone.newest(&mut self.reader, root.job_id).await?.iter().find(is_earlier_success) {
            return Ok(Some(success.due_at));
        }
        let mut until = root.due_at;
        for _ in 0..MANUAL_SUCCESSES_MAX {
            match self
                .reader
                .newest_done_among(OccurrenceQuery { until: Some(until), ..OccurrenceQuery::without_timers(root.job_id) })
                .await?
            {
                Some(manual) if manual.is_manual => until = manual.due_at,
                found => return Ok(found.map(|it| it.due_at)),
            }
        }
        Ok(None)
    }
}
