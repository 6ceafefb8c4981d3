//! The facts that tie a job to others: its parents, the jobs that it needs, its locks, and its fan-out.

use std::collections::BTreeMap;

use maud::{Markup, html};

use crate::pages::flow::{condition, spread};
use crate::widgets::{NAMES_LISTED, for_viewers, icon, listed, lock_link, plural};
use chrono_flow_model::input::numbers::Unit;
use chrono_flow_model::{Job, JobFlow, JobId, JobSpec, JobStep};

#[derive(Default)]
pub struct Ties {
    pub flow: JobFlow,
    /// The root of this step, if its rule reports failures, or if the reader may not know that.
    pub reporting_root: Option<JobStep>,
    /// The jobs in `after` and `needs` that the reader may see.
    pub linked: BTreeMap<Box<str>, JobId>,
    /// The names in `after` and `needs` whose jobs were deleted.
    pub deleted: Vec<String>,
    /// The reader may start the job, but not all of its later steps.
    pub is_flow_forbidden: bool,
    /// The names of the hooks that start the job.
    pub hooks: Vec<String>,
}

pub fn has_later_steps(flow: &JobFlow, job: JobId) -> bool {
    let own = flow.steps.iter().position(|step| step.job_id == Some(job));
    flow.steps.iter().flat_map(|step| &step.after).any(|edge| Some(edge.step as usize) == own)
}

pub fn is_root(flow: &JobFlow, job: &Job) -> bool {
    job.spec.after.is_empty() && has_later_steps(flow, job.id)
}

impl Ties {
    pub(super) fn warning(&self) -> Markup {
        html! {
            @if !self.deleted.is_empty() {
                div.notice.skipped {
                    (icon("skipped"))
                    p {
                        "This job waits for " b { bdi { (listed(self.deleted.iter().cloned())) } } ", which " (plural(self.deleted.len(), "was", "were"))
                        " deleted. Remove the name from this job, or create a job with that name and save this one again."
                    }
                }
            }
        }
    }

    pub(super) fn parents(&self, spec: &JobSpec) -> Markup {
        html! {
            "After "
            @for (index, edge) in spec.after.iter().take(NAMES_LISTED).enumerate() { @if index > 0 { ", " } (self.link(&edge.job)) (condition(edge.on)) }
            @if spec.after.len() > NAMES_LISTED { " and " (spec.after.len() - NAMES_LISTED) " more" }
        }
    }

    pub(super) fn facts(&self, spec: &JobSpec) -> Markup {
        let duration = |seconds: u32| Unit::Seconds.show(seconds.into());
        let wait = html! { dd.muted { "Waits up to " (duration(spec.wait_max_s)) } };
        html! {
            @if let Some(fan_out) = spec.fan_out {
                div {
                    dt { "Fan-out" }
                    dd { (spread(fan_out)) @if let Some(count) = fan_out.parallel_max { ", " (count) " at once" } }
                    @if let Some(count) = fan_out.failures_max { dd.muted { "Halts after " (count + 1) (plural(count + 1, " failure", " failures")) } }
                }
            }
            @if !spec.needs.is_empty() {
                div {
                    dt { "Needs a success of" }
                    @for need in &spec.needs {
                        dd { (self.link(&need.job)) @if need.is_by_due_time() { " for its newest due time" } @else { " within " (duration(need.within_s)) } }
                    }
                    (wait)
                }
            }
            @if !spec.locks.is_empty() {
                div {
                    dt { "Locks" }
                    dd { @for (index, lock) in spec.locks.iter().enumerate() { @if index > 0 { ", " } (for_viewers(&**lock, &html! { a href=(lock_link(lock)) { bdi { (lock) } } })) } }
                    (wait)
                }
            }
            @if !self.hooks.is_empty() { div { dt { "Hooks" } dd { a href="/ui/hooks" { bdi { (listed(self.hooks.iter().cloned())) } } } } }
            @if spec.priority != 0 { div { dt { "Priority" } dd { (spec.priority) } } }
        }
    }

    pub(super) fn reported_by_root(&self) -> Markup {
        let Some(root) = &self.reporting_root else { return html! {} };
        html! {
            @match root.job_id.zip(root.job_name.as_ref()) {
                Some((id, name)) => { dd { "The rule of " a href={ "/ui/jobs/" (id) } { bdi { (name) } } " reports its failures" } }
                None => { dd { "The root of its flow may report its failures" } }
            }
        }
    }

    fn link(&self, name: &str) -> Markup {
        html! {
            @if self.deleted.iter().any(|gone| gone == name) { bdi { (name) } " (deleted)" }
            @else if let Some(id) = self.linked.get(name) { a href={ "/ui/jobs/" (id) } { bdi { (name) } } }
            @else { bdi { (name) } }
        }
    }
}

/// The same facts in a few words, for the list of jobs.
pub fn in_short(spec: &JobSpec) -> Vec<String> {
    let names = |word: &str, names: String| (!names.is_empty()).then(|| format!("{word} {names}"));
    let all = [
        spec.fan_out.map(|fan_out| spread(fan_out).to_lowercase()),
        names("needs", listed(spec.needs.iter().map(|need| need.job.to_string()))),
        names("locks", listed(spec.locks.iter().map(|lock| lock.to_string()))),
        (spec.priority != 0).then(|| format!("priority {}", spec.priority)),
    ];
    all.into_iter().flatten().collect()
}
