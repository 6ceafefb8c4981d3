//! Judges work: a try, a fan-out, the steps of a flow, and a whole flow (PROTOCOL K1). The ledger and the history both ask here. Pure.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

use crate::testing::mutation::{self, Mutation};
use crate::variants::variants;
use crate::{On, Reason, Run, RunState, Stage, StepEdge, Trigger};

use super::cause::{Cause, Intent};

/// The result of an occurrence.
// The order of the variants is a format.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize, JsonSchema, VariantArray, IntoStaticStr)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum OccurrenceResult {
    /// It can still go on by itself.
    Open,
    /// All that had to run has succeeded.
    Done,
    /// Something failed, timed out or was lost, and no retry will come.
    Failed,
    /// Something ran and nothing failed, but some of the work was skipped, cancelled or replaced.
    Incomplete,
    /// Nothing ran, and nobody asked for that.
    Missed,
    /// Nothing ran, as asked.
    Excused,
    /// The record can't say.
    Unknown,
}

use OccurrenceResult::{Done, Excused, Failed, Incomplete, Missed, Open, Unknown};

impl OccurrenceResult {
    pub const ALL: [OccurrenceResult; OccurrenceResult::VARIANTS.len()] = variants();

    /// The name in JSON.
    pub fn name(self) -> &'static str {
        self.into()
    }

    pub fn from_name(name: &str) -> Option<OccurrenceResult> {
        OccurrenceResult::ALL.into_iter().find(|result| result.name() == name)
    }

    /// Whether it has ended, and at least one command was tried.
    pub fn has_run(self) -> bool {
        matches!(self, Done | Failed | Incomplete)
    }

    /// Whether it has ended with work left.
    pub fn is_undone(self) -> bool {
        matches!(self, Failed | Incomplete | Missed)
    }
}

/// A result with its cause. A format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Verdict {
    pub result: OccurrenceResult,
    pub cause: Option<Cause>,
    /// The number of the step that has the cause. 0: the job itself.
    pub step: u32,
}

/// The effect of a verdict on the health of its job.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Concern {
    Success,
    Failure,
    Missed,
    /// It is a problem only if it keeps happening.
    GaveWay,
    /// It shows only that the steps up to the idle one work.
    Idle,
    Nothing,
}

/// Follows "nothing to do" through the steps of a flow (PROTOCOL I11). For each step so far: whether it hands on no work.
#[derive(Default)]
pub struct Idleness(Vec<bool>);

impl Idleness {
    /// Takes the next step. It is left out if it needs the success of a parent without work, or has only such parents.
    pub fn leaves_out(&mut self, own: Verdict, after: &[StepEdge]) -> bool {
        let is_idle = |edge: &StepEdge| self.0.get(edge.step as usize) == Some(&true);
        let lacks_work = after.iter().any(|edge| edge.on == On::Success && is_idle(edge)) || !after.is_empty() && after.iter().all(is_idle);
        let is_left_out = lacks_work && !Stage::of(after).is_final();
        self.0.push(own == Verdict::IDLE || is_left_out && !own.result.has_run());
        is_left_out
    }
}

impl Verdict {
    pub const OPEN: Verdict = Verdict { result: Open, cause: None, step: 0 };
    pub const DONE: Verdict = Verdict { result: Done, cause: None, step: 0 };
    pub const IDLE: Verdict = Verdict::new(Done, Cause::Idle);
    pub const AFTER_IDLE: Verdict = Verdict::new(Excused, Cause::Idle);
    pub const NOT_NEEDED: Verdict = Verdict::new(Excused, Cause::NotNeeded);
    pub const NO_RECORD: Verdict = Verdict::new(Unknown, Cause::NoRecord);
    /// A success that a handler has taken back (PROTOCOL I13). Nothing has failed in this step, so it starts no handler of its own.
    #[doc(hidden)]
    pub const ROLLED_BACK: Verdict = Verdict::new(Incomplete, Cause::RolledBack);

    pub const fn new(result: OccurrenceResult, cause: Cause) -> Verdict {
        Verdict { result, cause: Some(cause), step: 0 }
    }

    /// The verdict on one try, if no other follows.
    pub fn of_try(state: RunState, reason: Option<Reason>, has_started: bool) -> Verdict {
        match state {
            RunState::Queued | RunState::Staged | RunState::Running | RunState::Unreachable => Verdict::OPEN,
            RunState::Succeeded if reason == Some(Reason::RolledBack) => Verdict::new(Failed, Cause::RolledBack),
            RunState::Succeeded if reason == Some(Reason::Idle) => Verdict::IDLE,
            RunState::Succeeded => Verdict::DONE,
            RunState::Failed if reason == Some(Reason::WorkGone) => Verdict::new(Failed, Cause::WorkGone),
            RunState::Failed => Verdict::new(Failed, Cause::Failed),
            RunState::TimedOut => Verdict::new(Failed, Cause::TimedOut),
            RunState::Lost => Verdict::new(Failed, Cause::Lost),
            RunState::Cancelled | RunState::Skipped => match reason.map_or(Cause::Requested, Cause::of) {
                Cause::Restored => Verdict::new(Unknown, Cause::Restored),
                cause if has_started => Verdict::new(Incomplete, cause),
                cause if cause.intent() == Intent::Unwanted => Verdict::new(Missed, cause),
                cause => Verdict::new(Excused, cause),
            },
        }
    }

    pub fn of_run(run: &Run) -> Verdict {
        match Verdict::of_try(run.state, run.reason, run.started_at.is_some()) {
            Verdict::DONE if run.trigger == Trigger::MarkDone => Verdict::new(Done, Cause::MarkedDone),
            // With a flow, the lost ledger has recorded the run, and the rows of the other steps decide.
            Verdict::DONE if run.reason == Some(Reason::FlowLost) && run.flow.is_none() => Verdict::NO_RECORD,
            verdict => verdict,
        }
    }

    /// The verdict on a fan-out of which only this part is known.
    pub fn of_stray_part(part: &Run) -> Verdict {
        Some(Verdict::of_run(part)).filter(|own| matches!(own.result, Open | Failed)).unwrap_or(Verdict::NO_RECORD)
    }

    /// Corrects the verdict on the run of a fan-out by those on its parts. A cancellation hides their failures, and release 3 has stored
    /// successes that lack parts.
    pub fn with_parts(self, parts: impl Iterator<Item = Verdict> + Clone) -> Verdict {
        if matches!(self.result, Open | Failed | Unknown) {
            return self;
        }
        if parts.clone().any(|part| part.result == Failed) {
            return Verdict::new(Failed, Cause::Failed);
        }
        let has_run = parts.clone().any(|part| part.result.has_run());
        match parts.into_iter().find(|part| part.result != Done && !part.is_drained_part()) {
            Some(lacking) if has_run => Verdict { result: Incomplete, cause: self.cause.or(lacking.cause), step: 0 },
            _ => self,
        }
    }

    /// Whether the worker of this part was drained before its turn. Such a part doesn't count.
    pub fn is_drained_part(self) -> bool {
        self == Verdict::new(Missed, Cause::WorkerStopped)
    }

    /// Judges each step by its own last try and by its parents, which come before it.
    pub fn of_steps<'a>(tries: impl IntoIterator<Item = (Verdict, &'a [StepEdge])>) -> Vec<Verdict> {
        let mut steps: Vec<Verdict> = Vec::new();
        // The result of a flow depends only on which verdicts it has, and on the first. A look at all steps, for each final step, would
        // take seconds in a long flow.
        let mut distinct: Vec<Verdict> = Vec::new();
        let mut idleness = Idleness::default();
        for (own, after) in tries {
            let is_after_idle = idleness.leaves_out(own, after);
            let rules_out = |edge: &StepEdge| match (edge.on, steps.get(edge.step as usize)) {
                (On::Failure, Some(parent)) => !matches!(parent.result, Failed | Open | Unknown),
                (On::Success, Some(parent)) => *parent == Verdict::NOT_NEEDED,
                (On::FlowFailure, _) => {
                    // Below level 8, a pause called for it too. Only its own reason shows which rule has held.
                    let is_called = match own.cause {
                        Some(Cause::Upstream) => Verdict::calls_for_roll_back(&distinct),
                        _ => Verdict::is_broken_off(&distinct),
                    };
                    !is_called && !matches!(Verdict::of_flow(&distinct).result, Open | Unknown)
                }
                (On::Done | On::FlowEnd, _) | (_, None) => false,
            };
            let verdict = match (steps.first(), own.cause) {
                _ if !matches!(own.result, Missed | Excused) => own,
                // A closed day has no flow, so it has no branch either.
                (Some(root), Some(Cause::Upstream)) if root.cause == Some(Cause::Calendar) => *root,
                _ if after.iter().any(rules_out) => Verdict::NOT_NEEDED,
                (_, Some(Cause::Upstream)) if is_after_idle => Verdict::AFTER_IDLE,
                (Some(root), Some(Cause::Upstream)) if root.result == Excused => *root,
                // Nobody asked to leave out the steps after a deleted one.
                (Some(_), Some(Cause::Deleted)) => Verdict::new(Missed, Cause::Deleted),
                _ => own,
            };
            steps.push(verdict);
            if !distinct.contains(&verdict) {
                distinct.push(verdict);
            }
        }
        steps
    }

    /// The verdict on a root, from the result of [`Verdict::of_steps`].
    pub fn of_flow(steps: &[Verdict]) -> Verdict {
        let numbered = || steps.iter().zip(0..).map(|(verdict, step)| Verdict { step, ..*verdict });
        let first = |result| numbered().find(|step| step.result == result);
        if first(Open).is_some() {
            return Verdict::OPEN;
        }
        if let Some(decisive) = first(Failed).or_else(|| first(Unknown)) {
            return decisive;
        }
        if !steps.iter().any(|step| step.result.has_run()) {
            return steps.first().copied().unwrap_or(Verdict::NO_RECORD);
        }
        let lacking = numbered().filter(|step| step.has_work_left() && !mutation::is(Mutation::SkippedStepIsDone));
        let lacking = lacking.map(|step| Verdict { result: Incomplete, ..step });
        // A step that only followed another one explains nothing, and one that was rolled back hides the cause of that.
        let culprit =
            lacking.min_by_key(|step| (step.cause == Some(Cause::Upstream), step.cause == Some(Cause::RolledBack), step.intent()));
        // An idle step that leaves out no other one takes nothing from its flow.
        let is_idle = steps.first() == Some(&Verdict::IDLE) || steps.contains(&Verdict::AFTER_IDLE);
        let remarkable = if is_idle { Cause::Idle } else { Cause::MarkedDone };
        culprit.or_else(|| numbered().find(|step| step.cause == Some(remarkable))).unwrap_or(Verdict::DONE)
    }

    /// Whether `flow_failure` holds after these steps. Whoever pauses or deletes a step has not asked to lose the work of the others.
    pub fn calls_for_roll_back(steps: &[Verdict]) -> bool {
        let is_harmless = |step: &Verdict| match step.cause {
            Some(Cause::Paused) => !mutation::is(Mutation::PauseRollsBack),
            Some(Cause::Deleted | Cause::Upstream | Cause::WorkGone) => true,
            _ => !step.has_work_left() || *step == Verdict::ROLLED_BACK,
        };
        Verdict::is_broken_off(steps) && !steps.iter().all(is_harmless)
    }

    /// Whether a flow has begun, and has stopped for any cause. A repair that has only left steps out, or found nothing, breaks nothing.
    #[doc(hidden)]
    pub fn is_broken_off(steps: &[Verdict]) -> bool {
        let is_broken = |step: &Verdict| step.has_work_left() && !matches!(step.cause, Some(Cause::Upstream | Cause::WorkGone));
        matches!(Verdict::of_flow(steps).result, Failed | Incomplete) && steps.iter().any(is_broken)
    }

    pub fn is_idle(self) -> bool {
        self.cause == Some(Cause::Idle)
    }

    /// Whether there was work, and it is done. Only that meets a need or a deadline.
    pub fn is_success(self) -> bool {
        self.concern() == Concern::Success
    }

    /// Whether this step keeps its flow from being done.
    pub fn has_work_left(self) -> bool {
        self.result != Done && !matches!(self.cause, Some(Cause::NotNeeded | Cause::Idle))
    }

    /// Whether a timer with this verdict needs a repair. No later run does its work, so giving way counts too.
    pub fn leaves_timer_undone(self) -> bool {
        matches!(self.concern(), Concern::Failure | Concern::Missed | Concern::GaveWay)
    }

    /// Whether a step with this verdict only shares the trouble of its parent, if that has one.
    pub fn follows_parent(self) -> bool {
        self.cause == Some(Cause::Upstream) || self.result == Unknown
    }

    pub fn concern(self) -> Concern {
        match (self.result, self.intent()) {
            _ if self.is_idle() && !mutation::is(Mutation::IdleIsSuccess) => Concern::Idle,
            (Done, _) => Concern::Success,
            (Failed, _) | (Incomplete, Intent::Unwanted) => Concern::Failure,
            // Unknown work may be undone, and does not go on by itself.
            (Missed | Unknown, _) => Concern::Missed,
            (Incomplete | Excused, Intent::GaveWay) => Concern::GaveWay,
            (Incomplete | Excused | Open, _) => Concern::Nothing,
        }
    }

    fn intent(self) -> Intent {
        match self.cause {
            // The owner of a later step has asked for these, but the root's has not.
            Some(Cause::Overlap | Cause::QueueFull | Cause::Deleted) if self.step > 0 => Intent::Unwanted,
            cause => cause.map_or(Intent::Asked, Cause::intent),
        }
    }

    /// The verdict as a sentence. `step_name` is that of the step with the cause, if the reader may see it.
    pub fn sentence(self, step_name: Option<&str>) -> String {
        let Some(cause) = self.cause else {
            return if self.result == Done { "All its work is done." } else { "It has not ended." }.to_owned();
        };
        let is_stopped = matches!(cause, Cause::Requested | Cause::Replaced | Cause::WorkerStopped | Cause::RolledBack);
        let words = if (Verdict { step: 0, ..self }) == Verdict::ROLLED_BACK { "succeeded, but was rolled back" } else { cause.words() };
        match (self.step, step_name) {
            _ if self == Verdict::AFTER_IDLE => "It did not run, because an earlier step had nothing to do.".to_owned(),
            (0, _) if self.result == Incomplete && !is_stopped => format!("A part of it {words}."),
            (0, _) => format!("It {words}."),
            (_, Some(name)) => format!("Its step `{name}` {words}."),
            (_, None) => format!("A later step {words}."),
        }
    }
}
