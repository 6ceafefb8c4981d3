//! The warnings before a repeat is sent. None of them stops it.

use crate::api::Api;
use crate::commands::runs::flows::advice;
use crate::commands::runs::member::{warn_of_lost, warn_of_lost_work};
use crate::commands::runs::waiting;
use crate::screen::{note, warn};
use chrono_flow_api::warnings::{reads_last_success, repair_lacks_last_success};
use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::{JobId, JobSpec, Reason, RunState};

use super::repeat::{Extent, Repeat, Work};

/// The commands of at most this many steps are checked.
const JOBS_READ_MAX: usize = 20;

/// A command that was lost with its worker may have finished, or may still run.
pub(super) fn of_lost_work(work: &Work) {
    if let Some(flow) = &work.flow {
        warn_of_lost_work(flow);
    } else if let Some(run) = &work.named {
        let is_lost = run.reason.as_ref().is_some_and(|reason| *reason == Reason::WorkerLost);
        let lost_on = if is_lost { run.worker_id.as_ref() } else { None };
        warn_of_lost(&run.job_name, lost_on);
    }
}

/// A repeat with an option keeps the old edges, and `--rest` also keeps all results. The API's `cautions` has the cases.
pub(super) fn of_kept_work(api: &Api, repeat: &Repeat) {
    if repeat.work.flow.is_none() {
        return;
    }
    match &repeat.extent {
        Extent::Rest => {
            advice::warn_of_cautions(api, &repeat.id, None);
        }
        Extent::From(step) => advice::warn_of_old_edges(api, &repeat.id, step),
        Extent::Whole | Extent::Only(_) => {}
    }
}

/// 5 of the 8 parts of `load` have succeeded, and the user may expect a repeat to run only the other 3.
pub(super) fn of_parts_that_run_again(repeat: &Repeat) {
    let Some(flow) = &repeat.work.flow else { return };
    for step in &flow.steps {
        let may_run_anew = match &repeat.extent {
            Extent::Whole | Extent::From(_) => true,
            Extent::Only(only) => only == step.name(),
            Extent::Rest => false,
        };
        if may_run_anew && !step.parts_in(RunState::Succeeded).is_empty() {
            note(format_args!("warning: a repeat of {} also runs its parts that have succeeded. With --rest, it would not", step.name()));
        }
    }
}

/// A repeat gets no last success of its job. A command that loads everything since then falls back to its first date, and does all
/// earlier work again.
pub(super) fn of_last_success(api: &Api, repeat: &Repeat) {
    let mut readers = Vec::new();
    for job in jobs_without_last_success(repeat).into_iter().take(JOBS_READ_MAX) {
        let Some(spec) = waiting::read::<JobSpec>(api, &format!("/jobs/{job}")) else { continue };
        if reads_last_success(&spec) {
            readers.push(format!("`{}`", spec.name));
        }
    }
    if !readers.is_empty() {
        warn(&[repair_lacks_last_success(some_of(readers))]);
    }
}

fn jobs_without_last_success(repeat: &Repeat) -> Vec<JobId> {
    match (&repeat.work.flow, &repeat.work.named) {
        // A flow that the ledger still has keeps the value, unless all of it runs anew.
        (Some(flow), _) if flow.is_resumable && !matches!(repeat.extent, Extent::Whole) => Vec::new(),
        (Some(flow), _) => flow.steps.iter().filter_map(|step| step.job_id).collect(),
        (None, Some(run)) => vec![run.job_id],
        (None, None) => Vec::new(),
    }
}
