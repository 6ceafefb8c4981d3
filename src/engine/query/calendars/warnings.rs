//! Warns of a backfill that may not do what its author expects.

use std::collections::BTreeSet;

use chrono_flow_api::warnings::{reads_clock, reads_last_success, repair_lacks_last_success};
use chrono_flow_ledger::Ledger;
use chrono_flow_model::flows::member::DATE_VARIABLE;
use chrono_flow_model::{BackfillRequest, Code, Job, Only, UnixMs};

const OTHERS: &str = "The runs of a deleted job with this name don't count.";

/// A warning names this many jobs.
const NAMED_MAX: usize = 10;

pub fn warnings(ledger: &Ledger, job: &Job, request: &BackfillRequest, now: UnixMs) -> Vec<String> {
    let steps = Vec::from_iter(ledger.later_steps(job.id).into_iter().filter_map(|step| ledger.job(step)));
    let all = || [job].into_iter().chain(&steps);
    let is_paused = |job: &&Job| !job.spec.is_enabled || ledger.paused_until(&job.spec.name).is_some_and(|until| until > now);
    let is_before = |start: &UnixMs| request.from < *start;
    let takes_today =
        |job: &&Job| reads_clock(&job.spec) && !job.spec.ignore_warnings.iter().any(|it| **it == *Code::BackfillReadsClock.name());
    let warnings = [
        (request.until > now + 60_000).then(|| "`until` is in the future, so the backfill ends now.".into()),
        (request.parallel_max > 1 && ledger.is_strict(job.id)).then(|| "The `overlap` of the job allows only one run at a time.".into()),
        is_paused(&job).then(|| "The job is paused. The backfill runs it anyway.".into()),
        ledger.children_of(job.id).next().map(|_| "Each run starts the later steps of its flow.".into()),
        job.spec.starts_at.filter(is_before).map(|start| format!("The job has no instants before its `starts_at`, {start}.")),
        (request.only == Only::Missing && is_before(&job.created_at)).then(|| {
            format!("The job was created at {}. Earlier instants count as missing, unless a backfill ran them. {OTHERS}", job.created_at)
        }),
        ledger.days().zones_since(job.id, request.from).next_back().map(|(until, zone)| {
            format!("Until {until}, the job had the zone {zone}. The backfill takes today's, so it can run days that are done.")
        }),
        names(ledger, job, steps.iter().filter(is_paused)).map(paused_steps),
        names(ledger, job, all().filter(|job| has_drained_worker(ledger, job))).map(drained_workers),
        names(ledger, job, all().filter(takes_today)).map(wrong_day),
        names(ledger, job, all().filter(|job| reads_last_success(&job.spec))).map(repair_lacks_last_success),
        names(ledger, job, all().filter(|job| job.spec.needs.iter().any(|need| !need.is_by_due_time()))).map(needs_by_age),
    ];
    warnings.into_iter().flatten().collect()
}

/// Whether `each_worker` would now leave out a worker of this job.
pub fn has_drained_worker(ledger: &Ledger, job: &Job) -> bool {
    job.spec.fan_out.is_some_and(|fan_out| fan_out.each_worker) && ledger.workers_for(&job.spec).iter().any(|it| ledger.is_drained(it))
}

fn drained_workers(jobs: String) -> String {
    format!("The backfill leaves out the drained workers of {jobs}. Its times will be `done` without their parts. Undo the drain first.")
}

fn paused_steps(steps: String) -> String {
    format!(
        "The backfill skips the steps that are paused: {steps}. Those times will be `incomplete`, and no longer missing. \
         Resume the steps first, or run another backfill with `only: failed` afterwards."
    )
}

fn wrong_day(jobs: String) -> String {
    let text = format!("The command of {jobs} calls `date`, which gives today's date in every run of the backfill.");
    Code::BackfillReadsClock.warn(text, format!("For the due time, use ${DATE_VARIABLE} or $CHRONO_FLOW_SCHEDULED_AT.")).to_string()
}

fn needs_by_age(jobs: String) -> String {
    format!(
        "The `needs` of {jobs} has `within_s`, which is judged by the present: one recent success lets all times run, and \
         backfills of the needed job don't count. Without `within_s`, each time waits for the work that was due then."
    )
}

/// Lists jobs as the users of the root may see them. None if there is no job.
fn names<'a>(ledger: &Ledger, root: &Job, jobs: impl Iterator<Item = &'a Job>) -> Option<String> {
    let names = BTreeSet::from_iter(jobs.map(|job| ledger.name_for(root.id, &job.spec.name)));
    let more = if names.len() > NAMED_MAX { " and others" } else { "" };
    (!names.is_empty()).then(|| Vec::from_iter(names.into_iter().take(NAMED_MAX)).join(", ") + more)
}
