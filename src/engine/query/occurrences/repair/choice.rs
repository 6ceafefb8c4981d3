//! Chooses the steps that `repair` runs (PROTOCOL K8).

use chrono_flow_ledger::{Group, Member, Selection};
use chrono_flow_model::runs::roll_back::takes_back;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, OccurrenceResult, On, Run, Stage, Verdict};

use super::planner::{Planner, has_started_command};

/// One entry for each step of a flow. Parents come before their children.
pub(super) struct Choice<'a>(Vec<Chosen<'a>>);

#[derive(Clone, Copy)]
pub(super) struct Chosen<'a> {
    pub member: &'a Member,
    selection: Selection,
    /// Its own work was done before this repair.
    is_done: bool,
    /// Its work is void, and so is all that was built on it.
    starts_over: bool,
    /// It is a handler, or follows one, and the work that it is about runs again. So it gets a new turn.
    handles_new_work: bool,
    /// It runs if all steps before it succeed. A roll-back is selected, but not expected.
    is_expected: bool,
}

impl Chosen<'_> {
    pub fn is_selected(&self) -> bool {
        self.selection.is_selected()
    }

    pub fn runs_anew(&self) -> bool {
        self.selection == Selection::Anew
    }

    pub fn is_kept_success(&self) -> bool {
        self.is_done && !self.is_selected()
    }
}

impl<'a> Choice<'a> {
    pub fn steps(&self) -> impl Iterator<Item = &Chosen<'a>> {
        self.0.iter()
    }

    pub fn expected(&self) -> impl Iterator<Item = &Chosen<'a>> {
        self.steps().filter(|step| step.is_expected)
    }

    pub fn kept(&self) -> impl Iterator<Item = &Chosen<'a>> {
        self.steps().filter(|step| step.is_kept_success())
    }

    pub fn has(&self, job: JobId) -> bool {
        self.steps().any(|step| step.member.job == job)
    }

    fn parents(&self, member: &Member) -> impl Iterator<Item = (On, &Chosen<'a>)> {
        member.after.iter().filter_map(|edge| Some((edge.on, self.0.get(edge.step as usize)?)))
    }

    /// Whether the edges of a step hold if each step that runs succeeds.
    fn holds_after_success(&self, member: &Member) -> bool {
        self.parents(member).all(|(on, parent)| match on {
            On::Success => parent.is_expected || parent.is_kept_success(),
            On::Done | On::FlowEnd => true,
            On::Failure | On::FlowFailure => false,
        })
    }
}

impl Planner<'_> {
    /// The steps in `from` start over.
    pub(super) fn choose<'a>(&self, flow: &'a Group, from: &[JobId]) -> Choice<'a> {
        let rolled_back = self.family.rolled_back_steps();
        let mut choice = Choice(Vec::new());
        for member in &flow.members {
            let verdict = self.verdict_of_step(member.job);
            let is_done = verdict.is_some_and(|verdict| verdict.result == OccurrenceResult::Done);
            // In a new flow, a step has no end yet. Its edges may hold there.
            let was_not_needed = member.end.is_some() && verdict.is_some_and(|verdict| !verdict.has_work_left());
            let starts_over = from.contains(&member.job)
                || rolled_back.contains(&member.job)
                || choice.parents(member).any(|(_, parent)| parent.starts_over);

            let handles_new_work = match member.stage() {
                Stage::Ordinary => choice.parents(member).any(|(on, parent)| match on {
                    On::Failure => parent.is_selected(),
                    On::Success => parent.handles_new_work,
                    On::Done | On::FlowFailure | On::FlowEnd => false,
                }),
                stage => choice.steps().any(|earlier| earlier.member.stage() < stage && earlier.is_selected()),
            };
            let follows_new_work = choice.parents(member).any(|(_, parent)| parent.is_selected());
            let selection = if starts_over || handles_new_work || mutation::is(Mutation::ResumesEverything) {
                Selection::Anew
            } else if is_done || (was_not_needed && !follows_new_work) {
                Selection::Kept
            } else if member.has_succeeded() {
                // The flow would take it for done, although the history does not.
                Selection::Anew
            } else {
                Selection::Rest
            };
            let is_expected = selection.is_selected() && choice.holds_after_success(member);
            choice.0.push(Chosen { member, selection, is_done, starts_over, handles_new_work, is_expected });
        }
        choice
    }

    /// The verdict on the own command of a step. None if it was not in the flow.
    pub(super) fn verdict_of_step(&self, job: JobId) -> Option<Verdict> {
        if self.root.steps.is_empty() && job == self.root.job_id {
            return Some(self.root.verdict());
        }
        self.root.steps.iter().find(|step| step.job_id == job).map(|step| step.verdict())
    }

    /// The runs of handlers that have started after the last try of a step, and may have taken back its work.
    pub(super) fn handlers_after(&self, job: JobId) -> impl Iterator<Item = &Run> {
        let own = self.counted_run(job).and_then(|run| run.flow.as_deref());
        self.family.runs.iter().filter(move |run| {
            let (Some(own), Some(place)) = (own, run.flow.as_deref()) else { return false };
            let is_handler = place.after.iter().any(|edge| edge.on.starts_handler());
            let is_about_it = is_handler && takes_back(&place.after, own.step, Stage::of(&own.after));
            has_started_command(run) && is_about_it && place.id == own.id && place.resumes >= own.resumes
        })
    }
}
