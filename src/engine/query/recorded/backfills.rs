//! The backfills that were open at a backup. They don't go on after a restore, because the original may have run their rest.

use chrono_flow_ledger::Ledger;
use chrono_flow_model::settings::OPEN_BACKFILLS;
use chrono_flow_model::trouble::trouble;
use chrono_flow_model::{Backfill, BackfillState, Trouble, TroubleCode, UnixMs};

use super::MISSING_SHOWN_MS;

/// The list for a backup. It hands on those that an earlier restore has dropped.
pub fn unfinished(ledger: &Ledger, now: UnixMs) -> Vec<Backfill> {
    let open = ledger.backfills().filter(|it| matches!(it.state, BackfillState::Running | BackfillState::Paused));
    open.cloned().chain(dropped(ledger, now)).collect()
}

/// Those that no new backfill has replaced, until a day after the resume.
fn dropped(ledger: &Ledger, now: UnixMs) -> Vec<Backfill> {
    let recent = ledger.restored().filter(|it| it.resumed_after.is_none_or(|after| now.since(after) < MISSING_SHOWN_MS));
    let Some(restored) = recent else { return Vec::new() };
    let is_replaced = |old: &Backfill| {
        let rest_from = if old.cursor < old.until { old.cursor } else { old.from };
        ledger.backfills().any(|it| it.job_id == old.job_id && it.from < old.until && rest_from < it.until)
    };
    let mut listed = ledger.value(OPEN_BACKFILLS, "").unwrap_or_default();
    listed.retain(|it| it.created_at <= restored.backup_at && ledger.has_job(it.job_id) && !is_replaced(it));
    listed
}

pub fn troubles(ledger: &Ledger, now: UnixMs) -> impl Iterator<Item = Trouble> {
    dropped(ledger, now).into_iter().filter_map(|Backfill { id, job_id, cursor, until, only, total, succeeded, failed, .. }| {
        let name = ledger.job(job_id)?.spec.name;
        let only = serde_json::to_value(only).ok()?;
        let rest = format!("job backfill {job_id} --from {cursor} --until {until} --only {}", only.as_str()?);
        let found = trouble(TroubleCode::BackfillDropped, &format!("the restore has ended a backfill of `{name}`"))
            .about(id)
            .means(&format!("At the backup, {succeeded} of its {total} times had succeeded, and {failed} had failed."))
            .concerns("the restore has ended a backfill", [name.into()]);
        Some(if cursor < until {
            found.advise_command("The original may have run its rest, so check that work first. To run all of it", &rest)
        } else {
            found.advise_command("All its times had begun. See their results", &format!("job history {job_id}"))
        })
    })
}
