//! Finds the doubts about a repair (PROTOCOL K8). Each kind has one function, which reports the first case that it finds.

use chrono_flow_ledger::{PastFlow, Request, Rivals};
use chrono_flow_model::flows::member::LAST_SUCCESS_VARIABLE;
use chrono_flow_model::occurrences::advice::{Advice, Work};
use chrono_flow_model::occurrences::doubt::{Doubt, DoubtCode};
use chrono_flow_model::occurrences::history::parts_of;
use chrono_flow_model::schedule::{JobFires, LocalClock};
use chrono_flow_model::{Cause, JobId, Occurrence, OccurrenceResult, RepairRequest, Run, RunId, RunState, UnixMs, Values, WorkerId};
use uuid::Uuid;

use super::choice::{Choice, Chosen};
use super::past::GoneValue;
use super::planner::{Origin, Planner, is_split_time};

/// The facts around an occurrence that its own record lacks.
pub struct Context<'a> {
    /// The job and the work, as the commands of the advice name them.
    pub job_name: &'a str,
    pub work: Work,
    /// The command that repeats the request with `force`.
    pub force: Advice,
    /// The occurrences of the root from the day before this one on, newest first.
    pub others: &'a [Occurrence],
    /// A manual run or a later timer that does or has done the same work.
    pub redone: Option<Later>,
}

/// A later run that is no repair, but may do the same work.
#[derive(Clone, Copy)]
pub struct Later {
    pub run: RunId,
    /// The step whose work it does.
    pub job: JobId,
    /// It does the same work in the later steps, too.
    pub has_steps: bool,
    /// It stands for each step that the occurrence has left.
    pub has_done_all: bool,
}

impl Planner<'_> {
    pub(super) fn doubts(
        &self,
        choice: &Choice<'_>,
        gone: Option<&GoneValue>,
        past: Option<&PastFlow>,
        context: &Context<'_>,
    ) -> Vec<Doubt> {
        let force = context.force.clone();
        let mut doubts = Vec::new();
        // Somebody who asks for done work once more knows that it is done.
        if self.root.result != OccurrenceResult::Done {
            let cases = [
                (DoubtCode::MayStillRun, self.why_it_may_still_run(choice)),
                (DoubtCode::MayBeDone, self.why_it_may_be_done(choice, past, context)),
            ];
            for (code, text) in cases {
                let Some(text) = text else { continue };
                doubts.push(Doubt { code, text, ways_out: self.mark(context).into_iter().chain([force.clone()]).collect() });
            }
        }
        if let Some((text, first)) = self.why_kept_work_may_be_gone(choice, gone, context) {
            let from = first.map(|step| match self.root.result {
                OccurrenceResult::Done => Advice::again(&step, context.work),
                _ => Advice::repair_from(context.job_name, context.work, &step),
            });
            doubts.push(Doubt { code: DoubtCode::MayBeGone, text, ways_out: from.into_iter().chain([force]).collect() });
        }
        doubts
    }

    /// The work that would raise a doubt if it succeeded while the repair waits.
    pub(super) fn rivals(&self, choice: &Choice<'_>, context: &Context<'_>) -> Rivals {
        // A manual run is for the present. So it stands in for a due time only until the schedule has run again.
        let has_run_since = |other: &Occurrence| !other.is_manual && other.due_at > self.root.due_at && other.result.has_run();
        let takes_manual_run = match self.origin() {
            Origin::Schedule | Origin::Manual => !context.others.iter().any(has_run_since),
            Origin::Timer => !self.root.parameters.is_empty(),
        };
        let mut manual_runs = Vec::new();
        // A manual flow has its own clean-up, which says nothing about this work.
        for step in choice.expected().filter(|step| takes_manual_run && !step.member.stage().is_final()) {
            let job = step.member.job;
            let mut parameters = Values::from_iter(self.declared(job).into_iter().filter_map(|(name, value)| Some((name, value?))));
            parameters.extend(self.family.of(job).map(|own| own.parameters.clone()).unwrap_or_default());
            manual_runs.push((job, parameters));
        }
        Rivals { manual_runs, later_timer: self.root.key.is_some(), later_fire: self.reads_last_success(choice) }
    }

    fn why_it_may_still_run(&self, choice: &Choice<'_>) -> Option<String> {
        for step in choice.steps().filter(|step| step.is_selected()) {
            let Some(whole) = self.counted_run(step.member.job).filter(|run| run.state != RunState::Succeeded) else { continue };
            let mut tries = parts_of(whole, &self.family.runs).into_values().chain([whole]);
            if let Some(lost) = tries.find(|run| run.state == RunState::Lost) {
                let worker = lost.worker_id.as_ref().map_or("its worker".to_owned(), |worker| format!("the worker {worker}"));
                return Some(format!(
                    "`{}` was lost with {worker}, so its command may still run, or have finished.",
                    self.name(step.member)
                ));
            }
        }
        None
    }

    fn why_it_may_be_done(&self, choice: &Choice<'_>, past: Option<&PastFlow>, context: &Context<'_>) -> Option<String> {
        let root = self.root;
        let is_unknown = |job| self.verdict_of_step(job).is_some_and(|verdict| verdict.result == OccurrenceResult::Unknown);
        let cause = if root.may_be_repaired {
            "its result is from a backup, and the original server may have repaired it since".to_owned()
        } else if choice.steps().any(|step| is_unknown(step.member.job)) || self.may_have_lost_steps() {
            "the record does not say what has run".to_owned()
        } else if let Some(redone) = context.redone {
            let time = self.local_time(redone.run.instant());
            match self.origin() {
                Origin::Timer => format!("the later run {} for {time} has the same key or parameters", redone.run),
                Origin::Schedule | Origin::Manual => format!("the manual run {} at {time} may do the same", redone.run),
            }
        } else if let Some(twin) = context.others.iter().find(|other| self.is_twin(other)) {
            format!("the run for {} has the same day and parameters", self.local_time(twin.due_at))
        } else if let Some(covered) = self.later_success_that_covers_it(choice) {
            format!("the run for {} has handled everything since the success before it", self.local_time(covered))
        } else if self.has_swapped_done_step(choice) {
            "a step that was done has left the flow, and a new one has come".to_owned()
        } else if choice.steps().any(|step| self.keeps_parts(step) && !self.fans_out(step.member.job)) {
            "parts of a step have succeeded, and it now runs as one command".to_owned()
        } else if self.lacks_rows_of_parts(choice, past) {
            "the record does not say which parts of a fan-out have succeeded".to_owned()
        } else {
            return None;
        };
        Some(format!("This work may be done already: {cause}."))
    }

    /// Returns the sentence, and the step from which a repair needs nothing that is gone.
    fn why_kept_work_may_be_gone(
        &self,
        choice: &Choice<'_>,
        gone: Option<&GoneValue>,
        context: &Context<'_>,
    ) -> Option<(String, Option<String>)> {
        let root = choice.steps().next().map(|root| self.name(root.member));
        if self.may_have_lost_values() {
            return Some((
                "The record does not say which parameters this manual run was given, so it would get the defaults.".into(),
                None,
            ));
        }
        // A clean-up that has failed runs again alone, and builds on nothing.
        if choice.expected().any(|step| !step.member.stage().is_final()) {
            for step in choice.steps().filter(|step| step.is_kept_success() || self.keeps_parts(step)) {
                let mut handlers = self.handlers_after(step.member.job);
                // This asks today's job, so that an edit also answers the doubt about work that has failed before it.
                if let Some(handler) = handlers.find(|handler| self.ledger.occurrences().undoes(handler.job_id) != Some(false)) {
                    let text = format!("`{}` has run, and may have undone work that this repair would keep.", handler.job_name);
                    return Some((text, Some(self.name(step.member))));
                }
                if let Some(other) = context.others.iter().find(|other| self.has_rolled_back_same_work(other, step.member.job)) {
                    let text = format!("The manual run at {} has rolled back work of the same day.", self.local_time(other.due_at));
                    return Some((text, Some(self.name(step.member))));
                }
            }
            if let Some(worker) = self.absent_worker_with_kept_work(choice) {
                let text = format!("The steps would wait until the worker {worker} (`same_worker`) is back, and no longer drained.");
                return Some((text, root));
            }
        }
        let gone = gone?;
        let step = choice.steps().find(|step| step.member.job == gone.job)?;
        let name = self.name(step.member);
        Some((format!("An earlier step may have written a value for `{}` of `{name}`, which is no longer kept.", gone.parameter), root))
    }

    /// The later steps would wait for the worker of the kept root. A root that runs again chooses another one.
    fn absent_worker_with_kept_work(&self, choice: &Choice<'_>) -> Option<&WorkerId> {
        let root = choice.steps().next().filter(|root| root.is_kept_success())?.member.job;
        if !self.ledger.ties(root).is_some_and(|ties| ties.same_worker) {
            return None;
        }
        let worker = self.counted_run(root)?.worker_id.as_ref()?;
        let takes_runs = !self.ledger.is_drained(worker) && self.ledger.sessions().any(|session| session.worker == *worker);
        if takes_runs { None } else { Some(worker) }
    }

    /// Somebody has run the flow by hand after the night, and that has failed too. Its roll-back has removed the day's load.
    fn has_rolled_back_same_work(&self, other: &Occurrence, step: JobId) -> bool {
        let root = self.root;
        let is_same_work = other.is_manual && other.key.is_none() && other.date == root.date && other.due_at > root.due_at;
        let has_lost_step = || other.steps.iter().any(|it| it.job_id == step && it.cause == Some(Cause::RolledBack));
        is_same_work && has_lost_step() && other.may_have_parameters_of(root)
    }

    /// Whether this is a fan-out that runs only its missing parts.
    fn keeps_parts(&self, step: &Chosen<'_>) -> bool {
        let Some(whole) = self.counted_run(step.member.job).filter(|run| run.has_parts()) else { return false };
        let kept = whole.flow.as_deref().and_then(|place| self.ledger.parts_of(place.id, place.step));
        let has_good_part = match kept {
            Some(parts) => parts.members.iter().any(|part| part.has_succeeded()),
            None => parts_of(whole, &self.family.runs).values().any(|part| part.state == RunState::Succeeded),
        };
        has_good_part && step.is_selected() && !step.runs_anew()
    }

    fn fans_out(&self, job: JobId) -> bool {
        self.ledger.job(job).is_some_and(|job| job.spec.fan_out.is_some())
    }

    /// Whether another occurrence is for the same day, and has the better claim to its work. Of two such, only one is ever without doubt.
    ///
    /// | this is | the other one is |
    /// |---|---|
    /// | a manual run | the due time before it, which it was to make up for, or a later try by hand |
    /// | a due time of a daily job | the second one that an edit has given the day, if that is done or later |
    fn is_twin(&self, other: &Occurrence) -> bool {
        let root = self.root;
        if other.date != root.date || other.due_at == root.due_at || other.key.is_some() || !other.may_have_parameters_of(root) {
            return false;
        }
        let is_later = other.due_at > root.due_at;
        let has_needed_repair = other.needs_repair() || other.is_repaired;
        match self.origin() {
            Origin::Timer => false,
            Origin::Manual if other.is_manual => is_later && has_needed_repair,
            Origin::Manual => !is_later && has_needed_repair,
            Origin::Schedule if other.is_manual => false,
            Origin::Schedule => {
                let has_claim = other.verdict().is_success() || (is_later && other.result != OccurrenceResult::Excused);
                has_claim && self.is_daily()
            }
        }
    }

    fn is_daily(&self) -> bool {
        self.ledger.job(self.root.job_id).is_some_and(|job| JobFires::since_ever(&job).is_ok_and(|fires| fires.is_daily(self.now)))
    }

    fn later_success_that_covers_it(&self, choice: &Choice<'_>) -> Option<UnixMs> {
        let covered = self.ledger.covered_up_to(self.root.job_id).filter(|covered| *covered > self.root.due_at)?;
        self.reads_last_success(choice).then_some(covered)
    }

    /// Such a command handles everything since the last success, and not only its own due time.
    fn reads_last_success(&self, choice: &Choice<'_>) -> bool {
        let mut jobs = choice.expected().filter_map(|step| self.ledger.packed_job(step.member.job));
        matches!(self.origin(), Origin::Schedule) && jobs.any(|job| job.mentions(LAST_SUCCESS_VARIABLE))
    }

    /// `apply --prune` renames a job by deleting it, and creating another one. That would do the work of the old one again.
    fn has_swapped_done_step(&self, choice: &Choice<'_>) -> bool {
        let in_flow = self.family.occurrences.iter().filter(|step| step.flow_id == self.root.flow_id);
        let has_left = |job: JobId| !choice.has(job) && self.verdict_of_step(job).is_some_and(|verdict| verdict.is_success());
        in_flow.map(|step| step.job_id).any(has_left) && choice.expected().any(|step| self.verdict_of_step(step.member.job).is_none())
    }

    /// Without a row for each part, all parts would run.
    fn lacks_rows_of_parts(&self, choice: &Choice<'_>, past: Option<&PastFlow>) -> bool {
        let Some(past) = past else { return false };
        choice.steps().zip(0..).any(|(step, number)| {
            let has_tried_parts = self.counted_run(step.member.job).is_some_and(|run| run.has_parts() && run.started_at.is_some());
            has_tried_parts && step.is_selected() && !step.runs_anew() && !past.parts.contains_key(&number)
        })
    }

    /// The advice to record the work as done, if the mark would be accepted.
    fn mark(&self, context: &Context<'_>) -> Option<Advice> {
        let step = context.redone.map_or(self.step_with_cause().job_id, |redone| redone.job);
        let run: &Run = self.counted_run(step).filter(|run| !is_split_time(run))?;
        let redone_by = context.redone.filter(|redone| redone.has_steps).map(|redone| redone.run);
        let planner = Planner { root: &Occurrence { redone_by, ..self.root.clone() }, ..*self };
        let would_start_redone_steps = context.redone.is_some_and(|redone| redone.has_done_all) && self.root.steps_left().len() > 1;
        // A repair keeps a marked step. So if `mail` were marked before `load` is done, no mail would follow that load.
        if !would_start_redone_steps && !self.waits_for_undone_step(run) && planner.accepts_mark(run, false) {
            return Some(Advice::mark_done(run.id));
        }
        // The mark of one step would start the later ones, which may have run too.
        let may_all_be_done = context.redone.map_or(self.root.may_be_done(), |redone| redone.has_done_all);
        if may_all_be_done && planner.accepts_mark(run, true) {
            return Some(Advice::mark_all_steps(run.id));
        }
        None
    }

    fn waits_for_undone_step(&self, run: &Run) -> bool {
        self.family.of(run.job_id).is_some_and(|step| step.cause == Some(Cause::Upstream))
    }

    fn accepts_mark(&self, run: &Run, all_steps: bool) -> bool {
        let mark = RepairRequest::mark(all_steps, String::new(), Values::new());
        let Ok(plan) = self.plan(run, mark, Request { id: Uuid::nil(), is_named: false }, "") else { return false };
        plan.command.is_some_and(|repair| self.ledger.occurrences().obstacle_to(&repair).is_none())
    }

    fn step_with_cause(&self) -> &Occurrence {
        let cause = self.root.step.as_ref().and_then(|step| step.job_id);
        cause.and_then(|job| self.family.of(job)).unwrap_or(self.root)
    }

    fn local_time(&self, at: UnixMs) -> String {
        let Some(root) = self.ledger.job(self.root.job_id) else { return at.to_string() };
        let clock = LocalClock::of(&root.spec);
        format!("{} ({})", clock.date_and_time(at), clock.zone_name())
    }
}
