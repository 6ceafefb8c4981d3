//! Keeps the settings in the database equal to those of the ledger (PROTOCOL F8).
//!
//! There is no lane for them. The leader compares both after each change and every few seconds, and writes the difference. That also covers
//! an upgrade, a new secret, and a database that was lost. Followers only read, for their list of troubles.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use uuid::Uuid;

use crate::secrets::upkeep::{Upkeep, has_old_seals};
use crate::state::pace::Pace;
use crate::state::peers::keys;
use crate::state::shared::EngineState;
use crate::volatile::database::SettingsSeen;
use chrono_flow_engine::query::recorded;
use chrono_flow_ledger::SettingsMap;
use chrono_flow_model::level::RECORDED_SETTINGS;
use chrono_flow_model::settings::named::Settings;
use chrono_flow_platform::os::shutdown::Shutdown;

use super::revisions;

/// The shortest pause between checks of the ledger.
const POLL: Duration = Duration::from_millis(50);
/// The pause between reads of the database if nothing changes. Each row makes the pause longer.
const COMPARE_EVERY: Duration = Duration::from_secs(3);
const PAUSE_PER_ROW: Duration = Duration::from_millis(3);
/// A change costs as much as all settings, and moved runs can be very many. So changes collect for this long. A backup waits for them.
const POLL_PER_ROW: Duration = Duration::from_micros(80);
const POLL_MAX: Duration = Duration::from_secs(8);
/// More rows than this are opened and sealed on a separate thread.
const FEW_ROWS: usize = 200;

pub async fn run(inner: Arc<EngineState>, shutdown: Shutdown) {
    if inner.peers.secret().is_none() {
        log::warn!("this controller has no cluster secret, so the database gets no tokens, pauses or other settings");
    }
    let (mut all, mut settings) = (SettingsMap::new(), Arc::new(Settings::new()));
    let (mut compared, mut next) = (None, Instant::now());
    let mut pace = Pace::new(&inner, &shutdown);
    let mut seals = Upkeep::default();
    while !shutdown.is_requested() {
        seals.tend(&inner).await;
        let is_writer = is_writer(&inner);
        if let Some(ledger) = is_writer.then(|| inner.shared.ledger()).filter(|ledger| !all.ptr_eq(ledger.all_settings())) {
            (all, settings) = (ledger.all_settings().clone(), Arc::new(recorded::settings(&ledger)));
        }
        let state = Some((is_writer, inner.peers.secret(), settings.clone()));
        if state != compared || Instant::now() >= next {
            let pause = compare(&inner).await.unwrap_or_else(|error| {
                log::debug!("the settings wait for the database: {error}");
                COMPARE_EVERY
            });
            next = Instant::now() + pause;
            if pause.is_zero() {
                inner.shared.news.send_replace(());
            }
        }
        compared = state;
        pace.next((POLL_PER_ROW * settings.len() as u32).clamp(POLL, POLL_MAX)).await;
    }
}

/// Whether this controller writes the settings. It does so only after the import.
fn is_writer(inner: &EngineState) -> bool {
    inner.may_write() && inner.shared.current().level() >= RECORDED_SETTINGS
}

/// Returns the pause until the next comparison.
async fn compare(inner: &EngineState) -> anyhow::Result<Duration> {
    let stored = inner.store.settings().await?;
    let (is_writer, ledger, secret) = (is_writer(inner), inner.shared.ledger(), inner.peers.secret());
    let (number, rows, keys) = (ledger.number(), stored.rows.len(), keys(secret.as_deref()));
    if is_writer && stored.mark.is_some() && ledger.unknown_until().is_none() {
        inner.store.delete_restore_mark(number).await?;
    }
    let is_small = rows.max(ledger.all_settings().len()) <= FEW_ROWS;
    let plan = move || {
        let (opened, origin) = (keys.open(&stored.rows), ledger.earlier_ledger().settings_origin().and_then(|origin| origin.ledger));
        let change = || keys.change(&opened, &recorded::settings(&ledger), (number, ledger.applied()), origin, Uuid::new_v4());
        (is_writer.then(change).flatten(), opened)
    };
    let (change, opened) = if is_small { plan() } else { inner.in_turn(&inner.reads.searches(), plan).await };
    inner.volatile.database.set_settings(SettingsSeen {
        is_blank: rows == 0 && stored.mark.is_none(),
        left_out: recorded::listed(&opened.left_out),
        sealed_with: secret.filter(|secret| !opened.needs_old_secret && !has_old_seals(&opened.settings, secret)),
    });
    let Some(change) = change else { return Ok(COMPARE_EVERY + PAUSE_PER_ROW * rows as u32) };
    inner.volatile.database.note(inner.store.record_settings(number, change).await)?;
    // If the database had lost the settings, it has lost jobs, too.
    revisions::record(inner, &inner.shared.current()).await?;
    // The next comparison shows whether another controller was first.
    Ok(Duration::ZERO)
}
