//! Notices when a whole flow ends, for its metrics and its span.
//!
//! A flow has no row, and no effect tells of its end. So for each flow in which a step has ended, this compares the ledger before the
//! update with that after it.

use foldhash::HashMap;

use chrono_flow_ledger::Ledger;
use chrono_flow_model::{Membership, Run, RunId, RunState, Trigger, UnixMs, Verdict};

/// The first turn in each open round that did not begin at its due time, by flow and round. The ledger does not keep these times.
///
/// Without them, the span of a flow that failed on Monday and was resumed on Wednesday would last two days.
#[derive(Default)]
pub(super) struct RoundStarts(HashMap<(RunId, u32), UnixMs>);

impl RoundStarts {
    /// Takes in a step or a part that has ended.
    pub fn note(&mut self, run: &Run, place: &Membership) {
        if place.resumes > 0 || run.is_backfill() {
            let first = self.0.entry((place.id, place.resumes)).or_insert(place.released_at);
            *first = place.released_at.min(*first);
        }
    }

    pub fn forget_ended(&mut self, ledger: &Ledger) {
        self.0.retain(|(flow, _), _| ledger.group(*flow).is_some_and(|flow| flow.ended_at.is_none()));
    }
}

/// The last step of each flow that has ended in one update.
#[derive(Default)]
pub(super) struct LastSteps<'a>(HashMap<RunId, LastStep<'a>>);

struct LastStep<'a> {
    place: &'a Membership,
    finished_at: UnixMs,
    /// A step of its flow that has ended in this update has tried its command.
    has_run: bool,
}

pub(super) struct EndedFlow {
    /// Stands for the whole flow, and has its id.
    pub row: Run,
    /// The time since it was due. None for a repair or a backfill, where that says nothing about its speed.
    pub duration_ms: Option<i64>,
}

impl<'a> LastSteps<'a> {
    /// Takes in a step or a part that has ended.
    pub fn note(&mut self, run: &Run, place: &'a Membership) {
        if !run.is_part()
            && let Some(finished_at) = run.finished_at
        {
            let has_run = Verdict::of_run(run).result.has_run() || self.0.get(&place.id).is_some_and(|earlier| earlier.has_run);
            self.0.insert(place.id, LastStep { place, finished_at, has_run });
        }
    }

    /// The flows of these steps that have ended between two states of the ledger.
    pub fn ended_flows(self, before: &Ledger, after: &Ledger, starts: &RoundStarts) -> impl Iterator<Item = EndedFlow> {
        self.0.into_values().filter_map(move |step| step.ended_flow(before, after, starts))
    }
}

impl LastStep<'_> {
    fn ended_flow(self, before: &Ledger, after: &Ledger, starts: &RoundStarts) -> Option<EndedFlow> {
        let LastStep { place, finished_at, has_run } = self;
        let old = before.group(place.id);
        // This round was counted when it ended, and the step is only a late outcome (PROTOCOL F3).
        if old.is_some_and(|old| old.ended_at.is_some() && old.resumes >= place.resumes) {
            return None;
        }
        // A repair that never started replaces no result (PROTOCOL K1).
        let had_run = old.is_some_and(|old| old.resumes == place.resumes) && before.flows().has_run(place.id);
        if place.resumes > 0 && !has_run && !had_run {
            return None;
        }
        let (flow, state) = match after.group(place.id) {
            Some(open) if open.ended_at.is_none() => return None,
            Some(kept) => (kept, kept.state()),
            // The ledger forgets a flow that has succeeded.
            None => (old?, RunState::Succeeded),
        };

        let started_at = starts.0.get(&(place.id, place.resumes)).copied();
        let row = Run {
            job_name: flow.members.first()?.name.to_string(),
            flow: Some(Box::new(place.clone())),
            started_at,
            finished_at: Some(finished_at),
            ..Run::blank(place.id, flow.job(), Trigger::Schedule, flow.scheduled_at, state)
        };
        let duration_ms = if started_at.is_some() { None } else { Some(finished_at.since(flow.scheduled_at)) };
        Some(EndedFlow { row, duration_ms })
    }
}
