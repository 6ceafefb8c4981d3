//! The likely mistakes in `after` and `needs`.

use std::collections::{HashMap, VecDeque};

use chrono_flow_model::input::numbers::Unit;
use chrono_flow_model::schedule::Agenda;
use chrono_flow_model::text::alike::composed;
use chrono_flow_model::time::SECOND_MS;
use chrono_flow_model::{Code, Edge, Job, JobSpec, Need, On, UnixMs, Warning};

/// A check reads at most this many earlier steps, because each step of a large flow would read all others.
const ANCESTORS_MAX: usize = 200;
/// The period of a job is judged by this many of its coming runs.
const RUNS_READ: usize = 12;

/// The other objects, as far as they are known to the reader.
pub trait Around {
    fn job(&self, name: &str) -> Option<Job>;
    /// None if the calendar of the job is unknown.
    fn agenda(&self, job: &Job) -> Option<Agenda>;
    /// If the job surely finds no secret with this name: the paths of those that it would find.
    fn secrets_instead_of(&self, _job: &JobSpec, _name: &str) -> Option<Vec<String>> {
        None
    }
}

pub fn old_successes(spec: &JobSpec, around: &dyn Around, now: UnixMs) -> Vec<Warning> {
    let check = |(index, Need { job, within_s }): (usize, &Need)| {
        let period_s = period_s(job, around, now).filter(|period_s| i64::from(*within_s) >= *period_s)?;
        let text = format!(
            "`{job}` runs every {}, and `within_s` accepts a success that is {} old. So this job also starts while the newest run of \
             `{job}` is open, or has failed.",
            Unit::Seconds.show(period_s),
            Unit::Seconds.show((*within_s).into()),
        );
        Some(Code::NeedsOldSuccess.warn(text, "Remove `within_s` to wait for the newest due run.").at(format!("needs[{index}]")))
    };
    spec.needs.iter().enumerate().filter(|(_, need)| !need.is_by_due_time()).filter_map(check).collect()
}

/// Without `within_s`, a run waits for the whole flow of its own due time. That must not include this run, or wait for it.
pub fn needs_itself(spec: &JobSpec, around: &dyn Around) -> Option<Warning> {
    let by_due_time = |spec: &JobSpec| Vec::from_iter(spec.needs.iter().filter(|need| need.is_by_due_time()).map(|need| need.job.clone()));
    let stage = |spec: &JobSpec| spec.after.first().map(|edge| edge.on.stage());
    let text = by_due_time(spec).iter().find_map(|name| {
        let own = spec.after.first().map_or_else(|| Some(spec.clone()), |edge| root(&edge.job, around).map(|root| root.spec))?;
        let (needed, its_root) = (around.job(name)?.spec, root(name, around)?.spec);
        // A step's occurrence is its own work, so another step of its flow can wait for it.
        let is_in_flow = its_root.name == own.name && (needed.name == own.name || spec.after.is_empty() || stage(&needed) > stage(spec));
        let is_as_due = own.schedule.is_some() && (&its_root.schedule, &its_root.time_zone) == (&own.schedule, &own.time_zone);
        let is_mutual = is_as_due && by_due_time(&needed).contains(&spec.name);
        (is_in_flow || is_mutual)
            .then(|| format!("This job waits for `{name}`, whose work of the same due time waits for it. So neither ends."))
    })?;
    Some(Code::NeedsItself.warn(text, "Remove this entry of `needs`. Within a flow, use `after`.").at("needs"))
}

/// The root chooses the worker, and knows nothing of the labels that its steps ask for.
pub fn not_on_same_worker(spec: &JobSpec, around: &dyn Around) -> Option<Warning> {
    let edge = spec.after.first().filter(|_| !spec.worker_selector.is_empty() && !spec.fan_out.is_some_and(|it| it.each_worker))?;
    let root = root(&edge.job, around).filter(|root| root.spec.same_worker)?.spec;
    let (name, value) = spec.worker_selector.iter().find(|(name, value)| root.worker_selector.get(*name) != Some(value))?;
    let text = format!("This step runs on the worker of `{}`, and is skipped if that lacks the label {name}={value}.", root.name);
    Some(Code::NotOnSameWorker.warn(text, "Add the label to `worker_selector` of the root.").at("worker_selector"))
}

/// People set `same_worker` for the files on that worker. With a mount, a template or a network, the author has thought of sharing.
pub fn files_not_shared(spec: &JobSpec, around: &dyn Around) -> Option<Warning> {
    spec.container.as_ref().filter(|it| it.mounts.is_empty() && it.template.is_none() && it.network.is_none())?;
    let is_tied = match spec.after.first() {
        None => spec.same_worker,
        // Steps with other edges often only send a message.
        Some(edge) => edge.on == On::Success && !spec.fan_out.is_some_and(|it| it.each_worker) && root(&edge.job, around)?.spec.same_worker,
    };
    let text = "The flow has `same_worker`, but this container shares no files with the worker or with other steps.";
    let remedy = "Add their folder to `container.mounts`, or on Kubernetes a volume to a Pod template.";
    is_tied.then(|| Code::FilesNotShared.warn(text, remedy).at("container"))
}

/// Without the field, a roll-back leaves its work `done`, and a harmless clean-up stops each repair with a question.
pub fn undoes_unset(spec: &JobSpec) -> Option<Warning> {
    if !spec.is_final_step() || spec.undoes.is_some() {
        return None;
    }
    let text = "This final step does not say whether it takes back the work of its flow, so a repair can't tell what is left.";
    let remedy = "Set `undoes: true` if it removes anything that a repair would need, and `undoes: false` if not.";
    Some(Code::UndoesUnset.warn(text, remedy).at("undoes"))
}

pub fn root(name: &str, around: &dyn Around) -> Option<Job> {
    std::iter::successors(around.job(name), |job| around.job(&job.spec.after.first()?.job)).take(ANCESTORS_MAX).last()
}

/// The usual time between two runs of a job, or of the root of its flow.
fn period_s(name: &str, around: &dyn Around, now: UnixMs) -> Option<i64> {
    let root = root(name, around)?;
    let runs: Vec<UnixMs> = around.agenda(&root)?.without_skips().runs(now, now).map(|due| due.at).take(RUNS_READ).collect();
    let mut gaps: Vec<i64> = runs.windows(2).map(|pair| pair[1].since(pair[0]) / SECOND_MS).filter(|gap| *gap > 0).collect();
    gaps.sort_unstable();
    // The shortest one may be that of a clock change.
    gaps.get(1).copied()
}

/// A parent that has succeeded or failed has run, so all its own edges have held. Together, they must not ask for both ends of one job.
pub fn excluding_edges(spec: &JobSpec, around: &dyn Around) -> Option<Warning> {
    let is_binding = |edge: &&Edge| matches!(edge.on, On::Success | On::Failure);
    // Each with the edge of this job that leads to it.
    let mut next: VecDeque<(Edge, &Edge)> = spec.after.iter().filter(is_binding).map(|edge| (edge.clone(), edge)).collect();
    // With one edge, the mistake would be that of an earlier step.
    next.get(1)?;
    let (mut asked, mut read) = (HashMap::<String, (On, &Edge)>::new(), 0..ANCESTORS_MAX);
    while let Some((Edge { job, on }, own)) = next.pop_front() {
        match asked.insert(composed(&job), (on, own)) {
            Some((other_on, other)) if other_on != on => return Some(never_runs(&job, other, own)),
            Some(_) => {}
            None => {
                let parent = read.next().and_then(|_| around.job(&job));
                next.extend(parent.iter().flat_map(|parent| &parent.spec.after).filter(is_binding).map(|edge| (edge.clone(), own)));
            }
        }
    }
    None
}

fn never_runs(job: &str, one: &Edge, other: &Edge) -> Warning {
    let [one, other] = [one, other].map(|edge| format!("the {} of `{}`", edge.on.name(), edge.job));
    Code::EdgesExclude
        .warn(
            format!("This step can never run. It waits for both {one} and {other}, so `{job}` would have to succeed and to fail."),
            "All edges must hold. To run after any failure, name only the root, with `on: flow_failure`.",
        )
        .at("after")
}
