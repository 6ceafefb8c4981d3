//! Puts runs together as occurrences, and finds the tries that count (PROTOCOL K1). Pure.
//!
//! - A **round** is one go at the work, with its retries: the first one, or a repair.
//! - A **line** is a run without a flow, or one flow with all its rounds. Backfills and whole repeats begin new lines.
//! - A **family** has all lines of one root for one due time, or for one manual run, timer or delivery.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::testing::mutation::{self, Mutation};
use crate::{JobId, JobStep, Reason, Run, RunId, RunState, Trigger, UnixMs};

use super::occurrence::{CauseStep, MAY_BE_REPAIRED, Occurrence, StepResult};
use crate::runs::cause::Cause;
use crate::runs::roll_back::RollBacks;
use crate::runs::verdict::{OccurrenceResult, Verdict};

/// The edges between today's jobs. They stand in where a root has no flow on record.
pub trait Edges {
    fn has_parents(&self, job: JobId) -> bool;
    /// Whether a manual run at this time could have started later steps.
    fn had_children(&self, job: JobId, at: UnixMs) -> bool;
    /// The flow that a root would have started at this time, with the root first. Empty if it had no later steps.
    fn steps_at(&self, root: JobId, due: UnixMs) -> Vec<JobStep>;
}

/// The occurrences of a root and its steps for one due time.
#[derive(Clone, PartialEq, Debug)]
pub struct Family {
    /// That of the root comes first, if the history has it.
    pub occurrences: Vec<Occurrence>,
    /// All their runs.
    pub runs: Vec<Run>,
}

impl Family {
    /// Sets `may_be_repaired` for the undone work that has not run since a backup. A root stands for all its steps.
    pub fn doubt_up_to(&mut self, backup_at: UnixMs) {
        let mut has_doubt = false;
        for it in self.occurrences.iter_mut().rev() {
            let is_old = || self.runs.iter().any(|run| run.id == it.run_id && run.finished_at.is_some_and(|end| end <= backup_at));
            let is_undone = it.result.is_undone() || it.result == OccurrenceResult::Excused && it.verdict().has_work_left();
            it.may_be_repaired = is_undone && if it.step.is_some() { has_doubt } else { is_old() };
            has_doubt |= it.may_be_repaired;
            it.text.extend(it.may_be_repaired.then(|| format!(" {MAY_BE_REPAIRED}")));
        }
    }

    pub fn of(&self, job: JobId) -> Option<&Occurrence> {
        self.occurrences.iter().find(|occurrence| occurrence.job_id == job)
    }

    /// The steps whose work a handler has taken back, so that a repair must run them anew, with all their parts. A fan-out that has not
    /// succeeded is among them if it has lost a part. That shows only if the family has all parts.
    #[doc(hidden)]
    pub fn rolled_back_steps(&self) -> BTreeSet<JobId> {
        let roll_backs = RollBacks::among(self.runs.iter());
        // A success that came after its loss has the reason in its own row (PROTOCOL F3).
        let is_lost = |run: &Run| roll_backs.have_taken(run) || run.reason == Some(Reason::RolledBack);
        let mut steps = BTreeSet::new();
        for it in &self.occurrences {
            let Some(run) = self.run(it.run_id).filter(|run| run.job_id == it.job_id) else { continue };
            let lacks_parts = run.has_parts() && run.state != RunState::Succeeded;
            if is_lost(run) || lacks_parts && parts_of(run, &self.runs).into_values().any(|part| roll_backs.have_taken(part)) {
                steps.insert(it.job_id);
            }
        }
        steps
    }

    /// The last backfill of this time.
    pub fn found_by(&self) -> Option<RunId> {
        self.runs.iter().filter_map(|run| run.backfill_id).max()
    }

    /// Whether it is only a step that has outlived its flow (PROTOCOL C7).
    pub fn is_stray(&self, edges: &impl Edges) -> bool {
        let is_own = |run: &Run| matches!(run.trigger, Trigger::Schedule | Trigger::CatchUp | Trigger::Backfill) || is_unscheduled(run);
        self.runs.iter().all(|run| run.flow.is_none() && edges.has_parents(run.job_id) && !is_own(run))
    }

    pub fn run(&self, id: RunId) -> Option<&Run> {
        self.runs.iter().find(|run| run.id == id)
    }
}

/// Whether the verdict on this run depends on the runs of its parts. All other parts need not be read.
pub fn needs_parts(run: &Run) -> bool {
    let may_lack_parts = run.state == RunState::Succeeded && run.error.is_some();
    run.has_parts() && (may_lack_parts || matches!(run.state, RunState::Skipped | RunState::Cancelled))
}

/// `runs` must have each run once. With a run, it needs the others of its job and due time, and the steps of its flow.
pub fn families(runs: Vec<Run>, edges: &impl Edges) -> Vec<Family> {
    let places = places(&runs);
    // A step that has outlived its flow is a family of its own, until a repair runs it again (PROTOCOL C7).
    let strays = runs.iter().filter(|run| run.flow.is_none() && run.key.is_none() && edges.has_parents(run.job_id));
    let strays = BTreeSet::from_iter(strays.map(|run| (run.job_id, run.scheduled_at)));
    let repairs = runs.iter().filter(|run| run.flow.is_some() && strays.contains(&(run.job_id, run.scheduled_at)) && counts(run));
    let repaired = BTreeSet::from_iter(
        repairs.filter(|run| is_repair(run) && run.reason != Some(Reason::Unknown)).map(|run| (run.job_id, run.scheduled_at)),
    );
    let has_stray_parts = runs.iter().any(Run::is_stray_part);
    let wholes = runs.iter().filter(|run| has_stray_parts && !run.is_part() && run.reason != Some(Reason::Unknown));
    let wholes = BTreeSet::from_iter(wholes.map(|run| (run.job_id, run.scheduled_at)));
    let mut families: BTreeMap<FamilyId, Vec<(RunId, Run)>> = BTreeMap::new();
    for ((family, line), run) in places.into_iter().zip(runs) {
        families.entry(family).or_insert_with(|| Vec::with_capacity(1)).push((line, run));
    }
    let family = |(id, mut runs): (FamilyId, Vec<(RunId, Run)>)| {
        runs.sort_by_key(|(line, run)| (*line, round_of(run), run.attempt));
        let lines = runs.chunk_by(|one, other| one.0 == other.0).map(|line| Line::of(line.iter().map(|(_, run)| run).collect()));
        let mut lines = Vec::from_iter(lines.filter(|line| !line.steps.is_empty()));
        lines.sort_by_key(Line::rank);
        let had_steps = runs.iter().any(|(_, run)| has_steps(run));
        let counting = lines.pop();
        let mut occurrences = counting.as_ref().map(|line| line.occurrences(id, had_steps, edges)).unwrap_or_default();
        let alone = runs.iter().map(|(_, run)| run).filter(|run| run.is_stray_part() && !wholes.contains(&(run.job_id, run.scheduled_at)));
        match (of_stray_parts(alone), occurrences.first_mut()) {
            // The row for an unknown time can be marked as done, which a part can't.
            (Some(parts), Some(whole)) if whole.job_id == parts.job_id => *whole = Occurrence { run_id: whole.run_id, ..parts },
            (parts, _) => occurrences.extend(parts),
        }
        // A step that has run, and has left the flow since, keeps the result of the last line that had it.
        let earlier = Vec::from_iter(lines.iter().rev().flat_map(|line| line.occurrences(id, had_steps, edges)));
        for step in &earlier {
            let has_run = || earlier.iter().any(|it| it.job_id == step.job_id && it.result.has_run());
            if occurrences.iter().all(|it| it.job_id != step.job_id) && has_run() {
                occurrences.push(step.clone());
            }
        }
        let has_own_run = |job: JobId| runs.iter().any(|(_, run)| run.job_id == job && (!run.is_part() || run.is_stray_part()));
        // A stray knows more than the row that a backup has left in its flow.
        let is_placeholder = |it: &Occurrence| !has_own_run(it.job_id) || it.flow_id.is_some() && it.cause == Some(Cause::Restored);
        occurrences.retain(|it| !(strays.contains(&(it.job_id, it.due_at)) && is_placeholder(it)));
        if let Some(line) = counting {
            line.add_steps(&mut occurrences);
        }
        let mut family = Family { occurrences, runs: runs.into_iter().map(|(_, run)| run).collect() };
        if !repaired.is_empty() && family.is_stray(edges) {
            family.occurrences.retain(|it| !repaired.contains(&(it.job_id, it.due_at)));
        }
        family
    };
    families.into_iter().map(family).collect()
}

/// The occurrence of a fan-out of which only some parts have outlived their ledger.
fn of_stray_parts<'a>(parts: impl Iterator<Item = &'a Run>) -> Option<Occurrence> {
    let part = parts.max_by_key(|part| (!part.state.is_final(), part.state.is_failure(), part.id))?;
    let line = Line { runs: vec![part], steps: BTreeMap::from([(0, part)]), roll_backs: RollBacks::default() };
    Some(line.occurrence(part, Verdict::of_stray_part(part)))
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FamilyId {
    Scheduled(JobId, UnixMs),
    Manual(RunId),
    /// Times that were skipped together, or a flow whose root is no longer on record.
    Apart(RunId),
}

/// The family and the line of each run.
fn places(runs: &[Run]) -> Vec<(FamilyId, RunId)> {
    let has_retries = runs.iter().any(|run| run.retry_of.is_some());
    let by_id: HashMap<RunId, &Run> = runs.iter().filter(|_| has_retries).map(|run| (run.id, run)).collect();
    let roots = runs.iter().filter(|run| step_of(run) == 0 && !run.is_part());
    let roots: HashMap<RunId, &Run> = roots.filter_map(|run| Some((run.flow.as_ref()?.id, run))).collect();
    let place = |run: &Run| {
        let flow = run.flow.as_ref().map(|place| place.id);
        let root = flow.map_or(Some(run), |flow| roots.get(&flow).copied());
        // The limit ends a circle in a damaged history.
        let first = std::iter::successors(root, |run| by_id.get(&run.retry_of?).copied()).take(runs.len()).last();
        let line = flow.or(first.map(|first| first.id)).unwrap_or(run.id);
        let family = match first {
            Some(first) if is_unscheduled(first) => FamilyId::Manual(first.id),
            Some(first) if first.skipped_count.is_none() => FamilyId::Scheduled(first.job_id, first.scheduled_at),
            _ => FamilyId::Apart(line),
        };
        (family, line)
    };
    runs.iter().map(place).collect()
}

/// Whether a run is surely for no time of the schedule. The run of a timer can lose its key with a ledger (PROTOCOL C7).
pub fn is_unscheduled(run: &Run) -> bool {
    run.trigger == Trigger::Manual || run.trigger.is_timer() || run.key.is_some()
}

fn step_of(run: &Run) -> u32 {
    run.flow.as_ref().map_or(0, |place| place.step)
}

pub fn has_steps(run: &Run) -> bool {
    run.flow.as_ref().is_some_and(|place| place.steps > 1)
}

fn round_of(run: &Run) -> u32 {
    run.flow.as_ref().map_or(0, |place| place.resumes)
}

/// Whether a try replaces the ones before it. One that never started doesn't.
fn counts(run: &Run) -> bool {
    let never_started = matches!(Verdict::of_run(run).result, OccurrenceResult::Missed | OccurrenceResult::Excused);
    !never_started || mutation::is(Mutation::UnstartedTryCounts)
}

/// The try that counts for each part of a fan-out, by the number of the part. `runs` are in the order of [`Family::runs`].
pub fn parts_of<'a>(whole: &Run, runs: impl IntoIterator<Item = &'a Run>) -> BTreeMap<u32, &'a Run> {
    let mut parts: BTreeMap<u32, &Run> = BTreeMap::new();
    let Some(own) = &whole.flow else { return parts };
    for run in runs {
        let place = run.flow.as_ref().filter(|place| place.id == own.id && place.step == own.step && place.resumes <= own.resumes);
        let Some(number) = place.and_then(|place| place.part).filter(|number| Some(*number) < own.parts) else { continue };
        // A first attempt shows that a repair has selected the part anew.
        if counts(run) || run.retry_of.is_none() || parts.get(&number).is_none_or(|earlier| !counts(earlier)) {
            parts.insert(number, run);
        }
    }
    parts
}

struct Line<'a> {
    /// The runs of the rounds that count, in their order.
    runs: Vec<&'a Run>,
    /// The try that counts for each step.
    steps: BTreeMap<u32, &'a Run>,
    roll_backs: RollBacks,
}

impl<'a> Line<'a> {
    fn of(mut runs: Vec<&'a Run>) -> Line<'a> {
        let first_round = runs.first().map(|run| round_of(run));
        let repairs = runs.iter().filter(|run| Some(round_of(run)) > first_round);
        let started: BTreeSet<u32> = repairs.filter(|run| counts(run)).map(|run| round_of(run)).collect();
        runs.retain(|run| Some(round_of(run)) == first_round || started.contains(&round_of(run)));

        let mut steps: BTreeMap<u32, &Run> = BTreeMap::new();
        for run in runs.iter().filter(|run| !run.is_part()) {
            if counts(run) || steps.get(&step_of(run)).is_none_or(|earlier| round_of(earlier) < round_of(run)) {
                steps.insert(step_of(run), run);
            }
        }
        let roll_backs = RollBacks::among(runs.iter().copied());
        Line { runs, steps, roll_backs }
    }

    /// The line with the highest rank gives the result: an open one, the last that has started, the fire itself, or the first repair.
    fn rank(&self) -> (u8, Option<i64>, bool, Option<u32>) {
        // A repair that has outlived its ledger has lost its round with its flow.
        let repairs = self.runs.iter().filter(|run| is_repair(run) || matches!(run.trigger, Trigger::Resume | Trigger::Repeat));
        let repaired_at =
            repairs.filter_map(|run| run.flow.as_ref().map(|place| place.released_at).or(run.decided_at).or(run.finished_at)).max();
        let any = |is_so: fn(&Run) -> bool| self.runs.iter().any(|run| is_so(run));
        let class = match () {
            () if any(|run| !run.state.is_final()) => 4,
            () if any(counts) => 3,
            () if repaired_at.is_some() => 0,
            // A moved fire can land on the instant of a closed one.
            () if any(|run| matches!(run.reason, Some(Reason::Calendar | Reason::Superseded))) => 1,
            () => 2,
        };
        let order = repaired_at.map(|at| if class == 0 { -at.0 } else { at.0 });
        // A worker may report a run after its time was recorded as unknown.
        let is_known = any(|run| run.reason != Some(Reason::Unknown));
        // A retry begins a line of its own if its job has got `fan_out` meanwhile.
        (class, order, is_known, self.runs.iter().map(|run| run.attempt).max())
    }

    fn verdict(&self, run: &Run) -> Verdict {
        // The attempt before this one would count.
        if run.trigger == Trigger::Retry && !counts(run) {
            return Verdict::NO_RECORD;
        }
        if self.roll_backs.have_taken(run) {
            return Verdict::ROLLED_BACK;
        }
        let own = Verdict::of_run(run);
        if !needs_parts(run) {
            return own;
        }
        own.with_parts(parts_of(run, self.runs.iter().copied()).values().map(|part| Verdict::of_run(part)))
    }

    /// `had_steps`: any line of the family has later steps on record.
    fn occurrences(&self, family: FamilyId, had_steps: bool, edges: &impl Edges) -> Vec<Occurrence> {
        let Some(first) = self.steps.values().next().copied() else { return Vec::new() };
        let recorded = first.flow.as_ref().map_or(1, |place| place.steps);
        let Run { job_id: job, scheduled_at: due, .. } = *first;
        let is_manual = matches!(family, FamilyId::Manual(_));
        // A try that has outlived its ledger has no flow on record (PROTOCOL C7).
        let lacks_flow = first.flow.is_none() && (!is_manual || had_steps || first.key.is_some() && first.reason == Some(Reason::Unknown));
        let is_partial = is_manual && (recorded == 1 && !lacks_flow && edges.had_children(job, due) || edges.has_parents(job));
        let planned = if lacks_flow { edges.steps_at(job, due) } else { Vec::new() };

        let verdicts = self.verdicts(first, recorded, &planned);
        let own = self.steps.iter().filter_map(|(step, run)| {
            let verdict = if *step == 0 { Verdict::of_flow(&verdicts) } else { *verdicts.get(*step as usize)? };
            Some(self.occurrence(run, verdict))
        });
        let unstarted = planned.into_iter().zip(verdicts.iter().copied()).skip(1);
        let lost = self.lost_steps(first, edges).map(|step| (step, Verdict::NO_RECORD));
        let without_runs = unstarted.chain(lost).filter_map(|(step, verdict)| {
            let of_root = self.occurrence(first, verdict);
            Some(Occurrence { job_id: step.job_id?, job_name: step.job_name?, parameters: BTreeMap::new(), started_at: None, ..of_root })
        });
        own.chain(without_runs).map(|occurrence| Occurrence { is_manual, is_partial, moved_from: first.moved_from, ..occurrence }).collect()
    }

    /// The occurrence of a root has the verdict on its flow. This adds those on its own command and on its steps.
    fn add_steps(&self, occurrences: &mut [Occurrence]) {
        let [root, later @ ..] = occurrences else { return };
        let Some(run) = self.steps.get(&0).filter(|run| run.job_id == root.job_id && !later.is_empty()) else { return };
        let Verdict { result, cause, .. } = self.verdict(run);
        let Run { started_at, finished_at, .. } = **run;
        let own = StepResult { result, cause, is_repaired: is_repair(run), started_at, finished_at, ..StepResult::of(root) };
        root.steps = std::iter::once(own).chain(later.iter().map(StepResult::of)).collect();
    }

    /// The steps without a row, if a recorded flow lacks some. Only today's edges can name them.
    fn lost_steps(&self, root: &Run, edges: &impl Edges) -> impl Iterator<Item = JobStep> {
        let lacks_rows = root.flow.as_ref().is_some_and(|place| place.step == 0 && place.steps as usize > self.steps.len());
        let steps = if lacks_rows { edges.steps_at(root.job_id, root.scheduled_at) } else { Vec::new() };
        steps.into_iter().filter(|step| self.steps.values().all(|run| Some(run.job_id) != step.job_id))
    }

    /// The verdicts on the recorded steps, and on the planned ones that a root without a flow has not started.
    fn verdicts(&self, root: &Run, recorded: u32, planned: &[JobStep]) -> Vec<Verdict> {
        let tries = (0..recorded).map(|step| match self.steps.get(&step) {
            Some(run) => (self.verdict(run), run.flow.as_ref().map_or(&[][..], |place| &place.after)),
            None => (Verdict::NO_RECORD, &[][..]),
        });
        let unstarted = match Verdict::of_run(root) {
            verdict @ Verdict { result: OccurrenceResult::Open | OccurrenceResult::Unknown, .. } => verdict,
            // The root has outlived the ledger that had its flow (PROTOCOL C7). Release 3 has no reason for that.
            Verdict::DONE => Verdict::NO_RECORD,
            _ => Verdict::new(OccurrenceResult::Missed, Cause::Upstream),
        };
        Verdict::of_steps(tries.chain(planned.iter().skip(1).map(|step| (unstarted, &step.after[..]))))
    }

    fn occurrence(&self, run: &Run, verdict: Verdict) -> Occurrence {
        let number = step_of(run);
        let runs = Vec::from_iter(self.runs.iter().filter(|other| (number == 0 || step_of(other) == number) && !other.is_part()));
        let own = || runs.iter().copied();
        let last_round = own().map(|run| round_of(run)).max();
        let last = || own().filter(|run| Some(round_of(run)) == last_round);
        let culprit = self.steps.get(&verdict.step);
        let step = (verdict.step > 0).then(|| CauseStep {
            number: verdict.step,
            job_id: culprit.map(|run| run.job_id),
            job_name: culprit.map(|run| run.job_name.clone()),
            run_id: culprit.map(|run| run.id),
        });
        Occurrence {
            job_id: run.job_id,
            job_name: run.job_name.clone(),
            due_at: run.scheduled_at,
            moved_from: None,
            date: None,
            result: verdict.result,
            cause: verdict.cause,
            text: verdict.sentence(culprit.map(|run| &*run.job_name)),
            // A step that waits for its turn has the id of its flow.
            run_id: self.steps.get(&0).filter(|_| run.flow.as_ref().is_some_and(|place| place.id == run.id)).map_or(run.id, |root| root.id),
            flow_id: run.flow.as_ref().map(|place| place.id),
            step,
            key: self.runs.iter().find_map(|run| run.key.clone()),
            is_manual: false,
            is_partial: false,
            may_be_repaired: false,
            redone_by: None,
            is_repaired: own().any(|run| is_repair(run)),
            // A mark gets no values, but the try before it had them.
            parameters: own()
                .rfind(|it| run.trigger == Trigger::MarkDone && Some(it.id) == run.retry_of)
                .unwrap_or(&run)
                .parameters
                .clone(),
            started_at: last().filter_map(|run| run.started_at).min(),
            finished_at: last().filter_map(|run| run.finished_at).max().filter(|_| verdict != Verdict::OPEN),
            count: run.skipped_count.unwrap_or(1),
            first_due_at: run.skipped_from,
            steps: Vec::new(),
        }
    }
}

pub fn is_repair(run: &Run) -> bool {
    round_of(run) > 0 || run.is_backfill()
}
