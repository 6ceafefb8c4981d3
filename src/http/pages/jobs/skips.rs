//! Finds the runs of a job that are skipped or moved on purpose.

use std::collections::BTreeSet;

use crate::context::Context;
use chrono_flow_api::views::jobs::Next;
use chrono_flow_model::fates::start_of;
use chrono_flow_model::schedule::{Entry, JobFires};
use chrono_flow_model::{Fates, Job, Reason};
use chrono_flow_ui::pages::coming::Exception;

/// The exceptions among the next runs. Leaves out the skips that users have asked for.
pub fn by_calendar(next: &Next) -> Vec<Exception> {
    let all = next.exceptions.iter().filter(|it| it.reason.as_ref().is_none_or(|reason| *reason != Reason::Requested));
    all.map(|it| Exception { at: it.at, count: it.count, is_moved: it.moved_to.is_some(), is_requested: false, cause: it.cause.clone() })
        .collect()
}

/// Has also the skips that lie far ahead, and those of a paused job, so that each can be undone.
pub fn requested(context: &Context, job: &Job) -> Vec<Exception> {
    let skips = context.engine.for_calendars().skips(job, context.now_to_show()).into_iter();
    let skips = skips.map(|skip| (skip.at, format!("{} asked to skip this run", skip.author)));
    skips.map(|(at, cause)| Exception { at, count: 1, is_moved: false, is_requested: true, cause }).collect()
}

/// The steps in which the agenda of the job explains all skipped runs. The counts have no reasons.
pub fn intended(context: &Context, job: &Job, counted: &[(i32, Fates)]) -> BTreeSet<i32> {
    let skipped: Vec<_> = counted.iter().filter(|(_, fates)| fates.skipped > 0).collect();
    let mut found = BTreeSet::new();
    for steps in skipped.chunk_by(|one, next| next.0 - one.0 == 1) {
        let (after, to) = (start_of(steps[0].0) - 1, start_of(steps[steps.len() - 1].0 + 1) - 1);
        let agenda = context.engine.for_calendars().agenda(job, Some(start_of(steps[0].0 + 1)));
        let Some(agenda) = agenda.filter(|agenda| job.spec.calendar.is_some() || !agenda.marks().is_empty()) else { break };
        let skips: Vec<JobFires> =
            agenda.walk(after, to).filter_map(|entry| if let Entry::Skipped { fires, .. } = entry { Some(fires) } else { None }).collect();
        let count = |step: i32| skips.iter().map(|fires| fires.count_between(start_of(step) - 1, start_of(step + 1) - 1)).sum::<u64>();
        found.extend(steps.iter().filter(|(step, fates)| count(*step) >= fates.skipped as u64).map(|(step, _)| *step));
    }
    found
}
