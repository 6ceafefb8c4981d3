//! The result of a fan-out (PROTOCOL I3), and the verdicts on the steps of a flow (K1).

use std::sync::Arc;

use chrono_flow_model::runs::flow::{flow_result, is_failed_part};
use chrono_flow_model::{Cause, OccurrenceResult, Outcome, Reason, Run, RunId, RunState, UnixMs, Verdict};

use super::group::{End, Group, Member};
use super::round::RoundKind;
use super::state::{FlowState, GroupId};

/// The result of a fan-out names this many of its failed parts.
const NAMED_MAX: usize = 5;

impl End {
    /// The end of a run that has its row.
    #[doc(hidden)]
    pub fn of(run: &Run) -> End {
        let Run { id, attempt, state, reason, started_at, .. } = *run;
        End { run: id, attempt, state, reason, started_at, finished_at: run.finished_at.unwrap_or(run.scheduled_at) }
    }

    pub(crate) fn verdict(&self) -> Verdict {
        Verdict::of_try(self.state, self.reason, self.started_at.is_some())
    }

    fn is_failed_part(&self) -> bool {
        is_failed_part(self.state, self.reason)
    }
}

impl Member {
    /// The try that counts. None until the member has ended.
    #[doc(hidden)]
    pub fn counted(&self) -> Option<End> {
        let end = self.end?;
        Some(self.last.filter(|last| last.verdict().result.has_run()).unwrap_or(end))
    }

    /// Whether its newest try has succeeded and was not idle, or shows that an earlier one was so.
    pub(crate) fn has_found_work(&self) -> bool {
        self.last.is_some_and(|last| last.verdict() == Verdict::DONE || last.reason == Some(Reason::WorkGone) || last.is_rolled_back())
    }

    pub(crate) fn verdict(&self) -> Verdict {
        self.counted().map_or(Verdict::OPEN, |end| end.verdict())
    }
}

impl FlowState {
    pub fn verdicts(&self, id: RunId, flow: &Group) -> Vec<Verdict> {
        Verdict::of_steps(flow.members.iter().zip(0..).map(|(member, step)| {
            let is_marked =
                self.rounds.get(&id).is_some_and(|round| matches!(&round.kind, RoundKind::MarkDone { steps, .. } if steps.contains(&step)));
            let own = if is_marked && member.has_succeeded() {
                Verdict::new(OccurrenceResult::Done, Cause::MarkedDone)
            } else {
                member.verdict()
            };
            let is_cancelled = member.end.is_some_and(|end| end.state == RunState::Cancelled && end.started_at.is_some());
            let parts = is_cancelled.then(|| self.groups.get(&GroupId::of_parts(id, step))).flatten();
            (parts.map_or(own, |parts| own.with_parts(parts.members.iter().map(|part| part.verdict()))), &member.after[..])
        }))
    }
}

impl Group {
    /// The state of a flow that has ended.
    #[doc(hidden)]
    pub fn state(&self) -> RunState {
        let is_left = |step: &Member| step.end.is_some_and(|end| end.reason == Some(Reason::Upstream)) && step.is_set_free(self);
        if self.members.iter().any(|step| is_left(step)) {
            return RunState::Failed;
        }
        flow_result(self.ends().map(|end| (end.state, end.reason)))
    }

    /// The end of a lost member stays in the ledger, because it has decided about the edges (PROTOCOL I1).
    #[doc(hidden)]
    pub fn with_late_successes(&self) -> Group {
        let corrected = |member: &Arc<Member>| match member.counted().filter(|end| end.state == RunState::Succeeded) {
            Some(end) if self.ended_at.is_some() && !member.has_succeeded() => Arc::new(Member { end: Some(end), ..Member::clone(member) }),
            _ => member.clone(),
        };
        Group { members: self.members.iter().map(corrected).collect(), ..self.clone() }
    }

    /// The end of a fan-out that has succeeded, if its late successes count (PROTOCOL F3).
    pub(crate) fn success_of_parts(&self, at: UnixMs) -> Option<Outcome> {
        Some(self.with_late_successes().outcome_of_parts(&[Reason::Drained], at)).filter(|end| end.state == RunState::Succeeded)
    }

    /// The end of a fan-out whose parts have all ended. A part that is skipped for one of the `excused` reasons doesn't count.
    pub(crate) fn outcome_of_parts(&self, excused: &[Reason], at: UnixMs) -> Outcome {
        let (state, reason) = self.state_of_parts(excused);
        Outcome { error: self.count_of_parts(reason), ..Outcome::unstarted(state, reason, at) }
    }

    /// The first rule that applies gives the state.
    fn state_of_parts(&self, excused: &[Reason]) -> (RunState, Option<Reason>) {
        let cancelled = self.ends().find(|end| end.state == RunState::Cancelled);
        // The cancellation of the whole fan-out has stopped a part.
        if let Some((RunState::Cancelled, reason)) = self.stop
            && cancelled.is_some()
        {
            return (RunState::Cancelled, Some(reason));
        }
        if self.ends().any(|end| end.is_failed_part()) {
            return (RunState::Failed, None);
        }
        // A part is missing, so the fan-out ends like it.
        let lacking = self.skipped_parts().find(|end| end.reason.is_none_or(|reason| !excused.contains(&reason)));
        if let Some(end) = cancelled.or(lacking) {
            return (end.state, end.reason);
        }
        if self.members.iter().any(|part| part.has_succeeded()) {
            let is_idle = self.ends().all(|end| end.verdict() != Verdict::DONE);
            return (RunState::Succeeded, is_idle.then_some(Reason::Idle));
        }
        // All parts are excused.
        let reason = self.skipped_parts().filter_map(|end| end.reason).find(|reason| *reason != Reason::Drained);
        (RunState::Skipped, reason.or(Some(Reason::NoWorker)))
    }

    /// The time at which the first command of a member was tried.
    pub(crate) fn first_try(&self) -> Option<UnixMs> {
        let tried = self.members.iter().filter_map(|member| member.counted()).filter(|end| end.verdict().result.has_run());
        tried.map(|end| end.started_at.unwrap_or(end.finished_at)).min()
    }

    fn skipped_parts(&self) -> impl Iterator<Item = End> {
        self.ends().filter(|end| end.state == RunState::Skipped && !end.is_failed_part())
    }

    /// Says how many parts did not succeed.
    fn count_of_parts(&self, reason: Option<Reason>) -> Option<String> {
        let failed = || self.members.iter().enumerate().filter(|(_, part)| part.end.is_some_and(|end| end.is_failed_part()));
        let names =
            failed().take(NAMED_MAX).map(|(number, part)| part.worker.as_ref().map_or(format!("shard {number}"), |it| it.0.clone()));
        let names = Vec::from_iter(names.chain((failed().count() > NAMED_MAX).then(|| "…".into()))).join(", ");
        let all = self.members.len();
        match (failed().count(), self.skipped_parts().count()) {
            (0, 0) => None,
            (0, _) if reason == Some(Reason::NoWorker) => Some("all its workers were drained or forgotten".into()),
            (0, skipped) => Some(format!("{skipped} of {all} parts did not run")),
            (failed, 0) => Some(format!("{failed} of {all} parts failed ({names})")),
            (failed, skipped) => Some(format!("{failed} of {all} parts failed ({names}), and {skipped} more did not run")),
        }
    }
}
