//! Finds the jobs that name a deleted job, a missing lock or a missing calendar, and the workers that are too old for flows.
//! It also reports the jobs without a worker, the hooks that can start nothing, the steps that refuse the values of other folders, and an
//! invariant that `apply` has found broken.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::state::binding;
use crate::state::shared::EngineState;
use crate::step_rules::refusals;
use chrono_flow_engine::query::troubles::{trouble, unmatched};
use chrono_flow_ledger::Ledger;
use chrono_flow_model::level::FLOWS;
use chrono_flow_model::limits::FLOW_KEPT_MS;
use chrono_flow_model::settings::LOCK;
use chrono_flow_model::trouble::some_names;
use chrono_flow_model::{Trouble, TroubleCode, UnixMs};
use chrono_flow_platform::os::lock::Locked;

/// The pause between two looks. If a look takes long, the pause is this many times longer, up to a limit.
const LOOK: Duration = Duration::from_secs(1);
const REST: u32 = 200;
const REST_MAX: Duration = Duration::from_secs(30);

pub async fn watch(inner: &Arc<EngineState>) {
    // Only an import brings jobs without their calendar (PROTOCOL J1). So once all have theirs, they keep it.
    // The search reads every job, so it waits until the start is over.
    let (mut has_calendars, started_at) = (false, Instant::now());
    loop {
        let (began, ledger) = (Instant::now(), inner.shared.ledger());
        let mut lacking = Vec::new();
        if ledger.has_begun() && !has_calendars && started_at.elapsed() >= LOOK {
            lacking = inner.look_aside(ledger.clone(), super::calendars::missing).await;
            has_calendars = lacking.is_empty();
        }
        let broken = broken_invariant(&ledger);
        let mut unmatched = None;
        if ledger.open_runs().next().is_some() {
            let now = inner.clock.wall();
            unmatched = inner.look_aside(ledger.clone(), move |ledger| unmatched::troubles(ledger, now)).await;
        }
        inner.forget_deleted_hooks();
        let has_hooks = ledger.has_begun() && binding::names(&ledger).next().is_some();
        let hooks = if has_hooks { inner.look_aside(ledger.clone(), binding::broken).await } else { None };
        let steps = if refusals::are_noted(&ledger) { inner.look_aside(ledger.clone(), refusals::trouble).await } else { None };
        // During an import, a parent may still come.
        let has_ties = ledger.has_begun() && ledger.tied_jobs().next().is_some();
        let mut found = if has_ties {
            let old = inner.volatile.workers.below(&ledger, FLOWS);
            inner.look_aside(ledger, move |ledger| troubles(ledger, &old)).await
        } else {
            drop(ledger);
            Vec::new()
        };
        let means = "Their working days are Monday to Friday, without holidays.";
        found.extend(
            of_jobs(TroubleCode::CalendarMissing, "some jobs name calendars that don't exist", means, lacking)
                .map(|found| found.advise_command("Remove `calendar` from these jobs, or create the calendar again", "calendar set NAME")),
        );
        found.extend(broken.into_iter().chain(unmatched).chain(hooks).chain(steps));
        *inner.job_health.broken_ties.locked() = found;
        inner.clock.rest((began.elapsed() * REST).clamp(LOOK, REST_MAX)).await;
    }
}

fn troubles(ledger: &Ledger, old_workers: &[String]) -> Vec<Trouble> {
    let (mut links, mut locks) = (Vec::new(), Vec::new());
    for (job, ties) in ledger.tied_jobs() {
        let naming = |name: &str| Some((ledger.packed_job(job)?.head().name.to_owned(), name.to_owned()));
        links.extend(ledger.deleted_links(job).iter().filter_map(|name| naming(name)));
        locks.extend(ties.locks.iter().filter(|name| ledger.setting(LOCK.name, name).is_none()).filter_map(|name| naming(name)));
    }
    let means = "Their flows or schedules no longer start them.";
    let links = of_jobs(TroubleCode::ParentDeleted, "some jobs depend on deleted jobs", means, links).map(|found| {
        found.advise("Remove the name from `after` or `needs`. Or create the deleted job again, and then save the other job again.")
    });
    let means = "Such a lock admits one run at a time in the whole cluster.";
    let locks = of_jobs(TroubleCode::LockMissing, "some jobs name locks that don't exist", means, locks)
        .map(|found| found.advise_command("Remove the name from `locks`, or declare the lock", "lock set NAME"));
    let workers = (!old_workers.is_empty()).then(|| some_names(old_workers)).map(|workers| {
        trouble(TroubleCode::WorkersTooOld, &format!("some workers are too old for flows and locks: {workers}"))
            .means("They get no runs of jobs with steps after them, or with `after`, `needs`, `fan_out`, `locks` or `priority`.")
            .advise("Upgrade these workers.")
    });
    [links, locks, workers].into_iter().flatten().collect()
}

/// `namers` has the jobs, each with the name that it uses in vain. None if there are none.
fn of_jobs(code: TroubleCode, lead: &str, impact: &str, namers: Vec<(String, String)>) -> Option<Trouble> {
    let each = Vec::from_iter(namers.iter().map(|(job, name)| format!("`{job}` names `{name}`")));
    let found = (!each.is_empty()).then(|| trouble(code, &format!("{lead}: {}", some_names(&each))))?;
    Some(found.means(impact).concerns(lead, namers.into_iter().map(|(job, _)| job)))
}

/// It lasts as long as a flow from that time could be resumed, and as long as one is open.
fn broken_invariant(ledger: &Ledger) -> Option<Trouble> {
    let lasts = |at: UnixMs| ledger.watermark().since(at) <= FLOW_KEPT_MS || ledger.open_flows().any(|(_, flow)| flow.scheduled_at <= at);
    let (at, what) = ledger.occurrences().broken_invariant().filter(|(at, _)| lasts(*at))?;
    Some(
        trouble(TroubleCode::LedgerInconsistent, &format!("at {at}, the ledger was inconsistent: {what}"))
            .means("This is a bug. A flow of that time may hang, or lack a step or a message.")
            .advise("Check the occurrences of that time, and repair those that are not done. Please report it."),
    )
}
