//! Finds the defaults that steps had, and that edits have changed since. A repeat keeps them (PROTOCOL K4), and a resume warns of them.
//!
//! A run stores written values, given ones and defaults alike. So the revisions since its due time tell them apart.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use crate::state::shared::EngineState;
use chrono_flow_engine::query::flow::ancestors;
use chrono_flow_interface::FlowError;
use chrono_flow_ledger::{Group, Ledger, Repair, RepairAction};
use chrono_flow_model::occurrences::history::{Family, parts_of};
use chrono_flow_model::{ErrorCode, Flow, Job, JobId, JobRecord, Run, RunId, Trigger, UnixMs, Values};

/// A flow can be read without the database. It waits this long for the revisions.
const HISTORY_WAIT: Duration = Duration::from_secs(2);
/// A value from before more edits than these counts as an old default.
const REVISIONS_MAX: u32 = 100;

type Declared = BTreeMap<String, Option<String>>;

/// A job that has parameters, and was edited since a due time.
struct Edited {
    job: Job,
    /// The parameters of its revisions since then, newest first. None if they can't all be read.
    earlier: Option<Vec<Declared>>,
}

impl Edited {
    async fn read(inner: &EngineState, ledger: &Ledger, job: JobId, due: UnixMs, until: Instant) -> Option<Edited> {
        ledger.packed_job(job).filter(|job| job.may_have_parameters() && job.head().revision > 1 && job.head().effective_from > due)?;
        let job = ledger.job(job).filter(|job| !job.spec.parameters.is_empty())?;
        let stored = timeout_at(until, inner.store.revisions(job.id, None, REVISIONS_MAX)).await.ok().and_then(Result::ok);
        let unrecorded = ledger.changes().filter(|(_, change)| change.id == job.id).map(|(_, change)| JobRecord::clone(change));
        let mut records = Vec::from_iter(stored.into_iter().flatten().chain(unrecorded));
        records.sort_by_key(|record| std::cmp::Reverse(record.revision));
        let defaults = |record: &JobRecord| Some(record.read_spec()?.parameters);
        let first = records.iter().position(|record| record.effective_from <= due || record.revision == 1);
        Some(Edited { earlier: first.and_then(|first| records[..=first].iter().map(defaults).collect()), job })
    }

    /// The defaults that a run had, where they differ from today's. Without a run, those of the due time.
    fn changed(&self, run: Option<&Run>) -> Values {
        let of_due_time =
            || self.first().into_iter().flatten().filter_map(|(name, default)| Some((name.clone(), default.clone()?))).collect();
        let mut values: Values = run.map_or_else(of_due_time, |run| run.parameters.clone());
        values.retain(|name, value| {
            let has_it = |declared: &Declared| declared.get(name).and_then(Option::as_ref) == Some(value);
            let today = &self.job.spec.parameters;
            today.contains_key(name) && !has_it(today) && self.earlier.as_ref().is_none_or(|earlier| earlier.iter().any(has_it))
        });
        values
    }

    /// The parameters that edits have added, and that a run lacked. A step before it that keeps its result has written none of them.
    fn unwritten(&self, run: Option<&Run>, flow: &Group, is_kept: impl Fn(JobId) -> bool) -> Vec<String> {
        let follows_kept_step = ancestors(flow, self.job.id).into_iter().any(|step| step.has_succeeded() && is_kept(step.job));
        let is_new = |name: &&String| {
            self.first().is_some_and(|first| !first.contains_key(*name)) && run.is_none_or(|run| !run.parameters.contains_key(*name))
        };
        let added = self.job.spec.parameters.keys().filter(is_new);
        added.filter(|name| follows_kept_step && !has_source(flow, self.job.id, name, &is_kept)).cloned().collect()
    }

    fn first(&self) -> Option<&Declared> {
        self.earlier.as_ref()?.last()
    }
}

/// The parameters of a repair that its user should know of.
#[derive(Default)]
pub struct Notable {
    pub old_defaults: BTreeSet<String>,
    pub unwritten: BTreeSet<String>,
}

/// Lets a repeat or a mark keep the old defaults. Fails if today's rule refuses one.
pub async fn keep(inner: &EngineState, ledger: &Ledger, repair: &mut Repair, family: &Family) -> Result<Notable, Box<FlowError>> {
    let Some(mut flow) = repair.past.as_ref().map(|past| past.steps.clone()).or_else(|| Some(Group::clone(ledger.group(repair.flow)?)))
    else {
        return Ok(Notable::default());
    };
    let until = Instant::now() + HISTORY_WAIT;
    let selections = repair.action.select(&flow);
    let jobs = Vec::from_iter(flow.members.iter().map(|step| step.job));
    let is_kept = |job: JobId| jobs.iter().zip(&selections).any(|(it, selection)| *it == job && !selection.is_selected());
    let mut notable = Notable::default();
    for (job, step) in jobs.iter().copied().zip(0..) {
        let Some(edited) = Edited::read(inner, ledger, job, flow.scheduled_at, until).await else { continue };
        let old = edited.changed(last_try(family, job));
        if let Some(past) = repair.past.as_mut().filter(|_| step == 0 && edited.earlier.is_some())
            && let Some(given) = &mut past.steps.parameters
        {
            // In the history, an old default of the root looks like a given value, which later steps would get too.
            Arc::make_mut(given).retain(|name, value| !old.contains_key(name) || past.is_manual && was_given(ledger, family, name, value));
            flow.parameters = Some(given.clone());
        }
        let mut used = old.clone();
        used.retain(|name, _| {
            let is_of_mark = matches!(&repair.action, RepairAction::MarkDone { values, .. } if values.contains_key(name));
            !is_kept(job) && !repair.action.marks(job) && !is_of_mark && !has_source(&flow, job, name, is_kept)
        });
        if let Err(refusal) = edited.job.spec.declared().check_given(&used) {
            let cause = format!("{refusal}. That is today's rule of the job, and this work keeps its old default");
            let advice = "Change the rule. Or do the work with today's default: a resume, a backfill and a new run do";
            return Err(FlowError::new(ErrorCode::ValueRefused, cause, advice).about(vec![edited.job.spec.name.into()]).into());
        }
        notable.old_defaults.extend(used.into_keys());
        // A mark checks the values of later steps itself.
        if !is_kept(job) && !matches!(repair.action, RepairAction::MarkDone { .. }) {
            notable.unwritten.extend(edited.unwritten(last_try(family, job), &flow, is_kept));
        }
        repair.defaults.extend((!old.is_empty()).then_some((step, old)));
    }
    Ok(notable)
}

/// Fills `changed_defaults` and `new_parameters` of a flow that can be resumed. `rows` are those that could be read.
pub async fn show(inner: &EngineState, ledger: &Ledger, flow: &mut Flow, rows: &HashMap<RunId, &Run>) {
    let Some(kept) = ledger.group(flow.id) else { return };
    let until = Instant::now() + HISTORY_WAIT;
    for (step, member) in flow.steps.iter_mut().zip(&kept.members) {
        let Some(edited) = Edited::read(inner, ledger, member.job, flow.scheduled_at, until).await else { continue };
        let parts = step.parts.iter().filter_map(|part| rows.get(&part.run_id?).copied());
        let run = first_started(parts).or_else(|| rows.get(&step.run.as_ref()?.id).copied());
        step.new_parameters = edited.unwritten(run, kept, |_| true);
        step.changed_defaults = match run {
            Some(run) => edited.changed(Some(run)).into_keys().collect(),
            None => edited.job.spec.parameters.into_iter().filter_map(|(name, default)| default.map(|_| name)).collect(),
        };
        step.changed_defaults.retain(|name| !has_source(kept, member.job, name, |_| true));
    }
}

/// Whether the flow was given this value, or an earlier step that keeps its result has written it.
fn has_source(flow: &Group, job: JobId, name: &str, is_kept: impl Fn(JobId) -> bool) -> bool {
    flow.parameters.as_ref().is_some_and(|given| given.contains_key(name))
        || ancestors(flow, job).into_iter().any(|step| step.has_succeeded() && is_kept(step.job) && step.values.contains_key(name))
}

/// Whether a manual flow was started with this value. If the ledger has dropped the flow, only the rows of later steps can show it.
fn was_given(ledger: &Ledger, family: &Family, name: &str, value: &String) -> bool {
    let Some(root) = family.occurrences.first() else { return true };
    match root.flow_id.and_then(|flow| ledger.group(flow)) {
        Some(kept) => kept.parameters.as_ref().is_some_and(|given| given.contains_key(name)),
        None => family.runs.iter().any(|run| run.job_id != root.job_id && run.parameters.get(name) == Some(value)),
    }
}

/// The run that shows the parameters of a step. A mark has none, but the try before it has.
fn last_try(family: &Family, job: JobId) -> Option<&Run> {
    let run = family.run(family.of(job)?.run_id).filter(|run| run.job_id == job)?;
    let run = if run.trigger == Trigger::MarkDone { family.run(run.retry_of?)? } else { run };
    first_started(parts_of(run, &family.runs).into_values()).or(Some(run))
}

/// The row of a whole fan-out has the defaults at its end, which its parts may not have had.
fn first_started<'a>(parts: impl Iterator<Item = &'a Run>) -> Option<&'a Run> {
    parts.filter(|part| part.started_at.is_some()).min_by_key(|part| part.started_at)
}

/// The warning for a backfill of this job from this time on. It gets today's defaults.
pub async fn of_backfill(inner: &EngineState, ledger: &Ledger, root: &Job, first: UnixMs) -> Option<String> {
    let until = Instant::now() + HISTORY_WAIT;
    for job in [root.id].into_iter().chain(ledger.later_steps(root.id)) {
        if let Some(edited) = Edited::read(inner, ledger, job, first, until).await.filter(|it| !it.changed(None).is_empty()) {
            let name = ledger.name_for(root.id, &edited.job.spec.name);
            return Some(format!(
                "An edit has changed a default of {name} since {first}. The backfill gets today's. `chrono-flow repair` keeps the old one."
            ));
        }
    }
    None
}
