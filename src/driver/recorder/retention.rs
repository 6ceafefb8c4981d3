//! Keeps the history within its limits: by age, by number and by size.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::state::pace::Pace;
use crate::state::shared::{EngineConfig, EngineState};
use chrono_flow_ledger::{CalendarCommand, Command};
use chrono_flow_model::UnixMs;
use chrono_flow_model::time::DAY_MS;
use chrono_flow_platform::os::shutdown::Shutdown;
use chrono_flow_store::{Retention, RunCursor, Spared};

const POLL: Duration = Duration::from_millis(500);
/// How often to delete old history, and how many runs to delete in one step.
const CUT_EVERY: Duration = Duration::from_secs(60);
const RUNS_AT_ONCE: u32 = 1_000;
/// How often to check the size and the disk. If that takes long, the pause is this many times longer.
const SIZE_EVERY: Duration = Duration::from_secs(5);
const SIZE_REST: u32 = 50;
/// A run counts with this size, beside its output. That is about its row with its indexes.
const RUN_BYTES: u64 = 500;
/// Each spared run makes the time this much longer until all of them are checked again.
const PAUSE_PER_SPARED: Duration = Duration::from_millis(10);
const OUTPUT_DELETED: &str = "it was deleted to keep the history below --history-bytes";

/// Deletes old history until shutdown.
pub async fn run(inner: Arc<EngineState>, config: EngineConfig, shutdown: Shutdown) {
    let mut pace = Pace::new(&inner, &shutdown);
    let mut cutter = Cutter { inner: &inner, config, passed: None, pass_began: Instant::now(), spared: 0, may_shrink: false };
    let mut cut_at = Instant::now() + CUT_EVERY;
    let mut sized_at = Instant::now();
    while !shutdown.is_requested() {
        // Every controller follows its clock, so that a new leader knows about a jump.
        let now = inner.volatile.clocks.steady(&inner.clock);
        // A restored server may have lower limits than its original. Until the resume, the operator can correct them.
        if inner.may_write() && inner.shared.current().on_hold_since().is_none() {
            if Instant::now() >= cut_at {
                cut_at = Instant::now() + CUT_EVERY;
                cutter.cut(now).await.unwrap_or_else(|error| log::warn!("can't delete old history: {error}"));
            }
            if Instant::now() >= sized_at {
                let began = Instant::now();
                let pause = cutter.keep_size(now).await.map(|()| match cutter.may_shrink {
                    true => SIZE_EVERY,
                    false => (began.elapsed() * SIZE_REST).clamp(SIZE_EVERY, CUT_EVERY),
                });
                let pause = pause.inspect_err(|error| log::warn!("can't limit the size of the history: {error}"));
                sized_at = Instant::now() + pause.unwrap_or(CUT_EVERY);
            }
        }
        pace.next(POLL).await;
    }
}

struct Cutter<'a> {
    inner: &'a EngineState,
    config: EngineConfig,
    /// The runs up to this one were spared. There can be a million, so they are not checked each time.
    passed: Option<RunCursor>,
    pass_began: Instant,
    spared: u32,
    may_shrink: bool,
}

impl Cutter<'_> {
    fn older_than(&self, now: UnixMs) -> UnixMs {
        now - i64::from(self.config.history_days) * DAY_MS
    }

    async fn cut(&mut self, now: UnixMs) -> anyhow::Result<()> {
        let (inner, older_than) = (self.inner, self.older_than(now));
        let removed = self.prune(now, Some(older_than), self.config.history_runs).await?;
        if inner.shared.current().days().marks_before(older_than).next().is_some() {
            inner.proposer.propose(vec![Command::Calendar(CalendarCommand::Forget { before: older_than })]).await?;
        }
        if removed > 0 {
            let EngineConfig { history_days, history_runs, .. } = self.config;
            log::info!("history: deleted {removed} runs above the limits of {history_days} days and {history_runs} runs");
            self.may_shrink = true;
        }
        Ok(())
    }

    /// Returns the number of deleted rows.
    async fn prune(&mut self, now: UnixMs, older_than: Option<UnixMs>, runs_max: u64) -> anyhow::Result<u64> {
        if self.pass_began.elapsed() >= PAUSE_PER_SPARED * self.spared {
            (self.passed, self.pass_began, self.spared) = (None, Instant::now(), 0);
        }
        let limits = self.config.history;
        let spared = Spared { occurrences: limits.occurrences_kept, since: limits.are_days_strict.then(|| self.older_than(now)) };
        let retention = Retention { older_than, runs_max: Some(runs_max), batch_max: RUNS_AT_ONCE };
        let mut removed = 0;
        loop {
            let step = self.inner.volatile.database.note(self.inner.store.prune_sparing(retention, spared, self.passed).await)?;
            removed += step.removed;
            self.passed = step.passed;
            self.spared = self.spared.saturating_add(step.spared as u32);
            if step.is_done {
                return Ok(removed);
            }
            tokio::task::yield_now().await;
        }
    }

    async fn keep_size(&mut self, now: UnixMs) -> anyhow::Result<()> {
        let inner = self.inner;
        if let Some(bytes_max) = self.config.history.bytes_max {
            let size = inner.store.history_size().await?;
            let mut excess = (size.output_bytes + size.runs * RUN_BYTES).saturating_sub(bytes_max);
            self.may_shrink |= excess > 0;
            while excess > 0 {
                match inner.store.prune_output(excess, OUTPUT_DELETED).await? {
                    0 => break,
                    deleted => excess = excess.saturating_sub(deleted),
                }
            }
            if excess > 0 {
                self.prune(now, None, bytes_max / RUN_BYTES).await?;
            }
        }
        if self.may_shrink || inner.store.room_for_output().await? < ROOM_BYTES_MIN {
            self.may_shrink = inner.store.shrink().await?;
        }
        match inner.store.room_for_output().await? {
            ..ROOM_BYTES_MIN => inner.volatile.database.lacks_room(ROOM_BYTES_MIN),
            room => inner.volatile.database.has_room(room, Instant::now()),
        }
        Ok(())
    }
}

/// With less room, the output of a run with the default limit does not fit.
const ROOM_BYTES_MIN: u64 = 1 << 20;
