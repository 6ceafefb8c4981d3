//! Lets the earlier work of a job keep its day when the job changes. `read::days` finds that day.

use crate::packed::PackedJob;
use crate::read::days::clock_in;
use crate::state::Ledger;
use chrono_flow_model::{JobId, SpecText, UnixMs, level};

/// A job is being deleted, or gets this new text. Its earlier work keeps its day, and so do the flows that are planned.
pub(crate) fn keep_day(ledger: &mut Ledger, at: UnixMs, root: &PackedJob, new: Option<&SpecText>) {
    if ledger.level() < level::PAST_OF_JOBS {
        return;
    }
    let job = root.head().id;
    let zone = clock_in(root.spec_text()).zone_name();
    let leaves_zone = new.is_none_or(|new| clock_in(new.as_str()).zone_name() != zone);
    if new.is_none() {
        ledger.zones.forget_job(job);
    } else if leaves_zone {
        ledger.zones.add(job, at, zone);
    }
    let may_merge = root.mentions("when_closed") || new.is_some_and(|new| new.as_str().contains("when_closed"));
    if leaves_zone || may_merge {
        keep_root(ledger, job);
    }
}

/// The flows of a job go on with the present revision of its root.
fn keep_root(ledger: &mut Ledger, job: JobId) {
    let may_have_flows = ledger.ties(job).is_some() || ledger.graph().has_children(job) || ledger.flows.open_of(job).next().is_some();
    let Some(first) = ledger.jobs.get(&ledger.graph().root_of(job)).filter(|_| may_have_flows).cloned() else { return };
    ledger.flows.keep_root(job, &first);
}
