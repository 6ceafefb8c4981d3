//! Connects the ledger with its database. A new leader claims the database for its ledger, and a new ledger imports the settings and
//! the jobs in the database (PROTOCOL A5, A6, F1).

use std::time::Duration;

use crate::occurrences::gaps::record_unknown;
use crate::state::members::IN_PROCESS;
use crate::state::pace::Pace;
use crate::state::peers::keys;
use crate::state::queue::{ENTRY_BYTES_MAX, definition_bytes};
use crate::state::shared::{EngineHandle, EngineState};
use chrono_flow_engine::core::WORKERS_COME_MS;
use chrono_flow_engine::query::recorded;
use chrono_flow_interface::ClockApi;
use chrono_flow_ledger::{Begin, Command, Definition, Import, Imported, Lane, Ledger, Reply, TimerCommand};
use chrono_flow_model::level::RECORDED_SETTINGS;
use chrono_flow_model::level::{MARKED_IMPORTS, level_max};
use chrono_flow_model::settings::INVITED_WORKER;
use chrono_flow_model::settings::UNREADABLE_JOBS;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::trouble::some_names;
use chrono_flow_model::worker::OWN_WORKER;
use chrono_flow_model::{JobId, JobRecord};
use chrono_flow_platform::os::shutdown::Shutdown;
use chrono_flow_store::{Claim, Step, StoreError, StoredSettings, TimerBatch};

use super::{timers, unsealed};

/// Maximum number of jobs in one read.
const JOBS_MAX: u32 = 1_000;
/// The pause after a failure, and between checks of a busy ledger.
const AGAIN: Duration = Duration::from_millis(500);
const LOOK: Duration = Duration::from_millis(50);
/// How often to check the database while nothing else uses it.
const WATCH_EVERY: Duration = Duration::from_secs(5);
/// The gap before the first id of a new job. The old ledger may have used ids that were never recorded.
const ID_GAP: i64 = 1_000_000;
/// Above the position 0 of a database that was only claimed, and below that of any change.
const FIRST_POSITION: u64 = 1;

pub async fn run(engine: EngineHandle, shutdown: Shutdown) {
    let inner = engine.inner.clone();
    let mut watched_at = tokio::time::Instant::now() - WATCH_EVERY;
    let mut pace = Pace::new(&inner, &shutdown);
    while !shutdown.is_requested() {
        let (status, has_begun) = (inner.shared.status(), inner.shared.current().has_begun());
        if status.first_own_applied && !(inner.volatile.database.has_claimed(status.term) && has_begun) {
            match take_over(&engine, status.term).await {
                Ok(()) => inner.shared.news.send_replace(()),
                Err(error) => {
                    log::debug!("can't claim the database for this ledger yet: {error}");
                    shutdown.pause(if inner.shared.current().cluster().is_some() { AGAIN } else { LOOK }).await;
                }
            }
        } else {
            if watched_at.elapsed() >= WATCH_EVERY {
                watched_at = tokio::time::Instant::now();
                // If writing failed, a successful read does not prove that the database works.
                let is_there =
                    if inner.volatile.database.works() { inner.store.cluster().await.map(drop) } else { inner.store.check().await };
                let _ = inner.volatile.database.note(is_there);
            }
            pace.next(LOOK).await;
        }
    }
}

async fn take_over(engine: &EngineHandle, term: u64) -> anyhow::Result<()> {
    let inner = &engine.inner;
    let ledger = inner.shared.ledger();
    anyhow::ensure!(ledger.cluster().is_some(), "the ledger has no name yet");
    let claim = match inner.volatile.database.note(inner.store.claim(ledger.number()).await) {
        Ok(claim) => claim,
        Err(StoreError::ClaimedBy(newer)) if !ledger.has_begun() => {
            propose(inner, Command::Renumber { number: newer + 1 }).await?;
            return Ok(());
        }
        Err(StoreError::ClaimedBy(newer)) => {
            if inner.volatile.database.set_shut_out(Some(newer)) {
                log::error!(
                    "a newer cluster (ledger {newer}) uses the database. This controller (ledger {}) starts no more runs. Stop it",
                    ledger.number()
                );
            }
            anyhow::bail!("a newer cluster (ledger {newer}) uses the database");
        }
        Err(error) => return Err(error.into()),
    };
    inner.volatile.database.set_shut_out(None);
    if !ledger.has_begun() {
        import(engine, claim).await?;
    }
    if inner.shared.current().on_hold_since().is_some() {
        log::warn!("{}", recorded::ON_HOLD);
    }
    inner.volatile.database.set_claimed(Some(term));
    Ok(())
}

/// Imports the settings and the jobs of the database from where the import stopped, and then lets the ledger decide.
async fn import(engine: &EngineHandle, claim: Claim) -> anyhow::Result<()> {
    let inner = &engine.inner;
    // At a lower level, the jobs would fire without their steps and calendars.
    let is_risen = inner.common_level().is_some_and(|common| inner.shared.current().level() >= common);
    anyhow::ensure!(is_risen || claim.newest_job == 0, "not all controllers have told their level");
    if claim.newest_job > 0 && inner.shared.current().imported() == JobId(0) {
        mark_database(inner).await?;
    }
    let stored = inner.volatile.database.note(inner.store.settings().await)?;
    if !inner.shared.current().earlier_ledger().has_its_settings() && level_max() >= RECORDED_SETTINGS {
        import_settings(inner, &stored).await?;
    }
    let mut left_out = Vec::new();
    let mut last_said = tokio::time::Instant::now();
    let mut chunk = read_chunk(inner, inner.shared.current().imported(), &mut left_out).await?;
    while chunk.up_to != chunk.after {
        // Reads the next chunk while this one is committed.
        let reading = read_chunk(inner, chunk.up_to, &mut left_out);
        ((), chunk) = futures::future::try_join(propose(inner, Command::Import(chunk)), reading).await?;
        if last_said.elapsed() >= Duration::from_secs(2) {
            last_said = tokio::time::Instant::now();
            log::info!("reading the jobs from the database: {} so far", inner.shared.current().job_count());
        }
    }
    timers::import::read(inner).await?;
    let usual = begin(engine, claim).await?;
    // After a restore, the original can run more of them until the hold ends.
    timers::import::settle(inner, usual.watermark, stored.mark.is_none()).await?;
    // A restored database stays as its backup has it.
    if claim.newest_job > 0 && stored.mark.is_none() {
        inner.volatile.database.note(inner.store.reserve_jobs(JobId(usual.next_job - 1)).await)?;
    }
    // A restored ledger begins at its backup, so that the fires since then get their rows (PROTOCOL A6).
    let watermark = inner.shared.current().on_hold_since().map_or(usual.watermark, |backup_at| backup_at.min(usual.watermark));
    chunk.begin = Some(Begin { watermark, ..usual });
    let mut commands = vec![Command::Import(chunk)];
    if stored.mark.is_some_and(|mark| !mark.is_on_hold) {
        commands.push(Command::Resume { after: Some(usual.watermark + WORKERS_COME_MS) });
    }
    commands.extend(expect_mark(&inner.shared.ledger()));
    propose_all(inner, commands).await?;
    finish(inner, claim);
    if !left_out.is_empty() {
        propose(inner, inner.put(UNREADABLE_JOBS, "", Some(some_names(&left_out).as_str()), &Default::default())?).await?;
    }
    Ok(())
}

/// Moves the lanes of jobs and timers to their first position, before the ledger reads them. An older copy that replaces the database
/// later lacks this position, so the recorder writes both anew (PROTOCOL F6).
async fn mark_database(inner: &EngineState) -> anyhow::Result<()> {
    let step = Step { ledger: inner.shared.current().number(), from: 0, to: FIRST_POSITION };
    inner.volatile.database.note(inner.store.record_changes(step, Vec::new()).await)?;
    inner.volatile.database.note(inner.store.record_timers(step, TimerBatch::default()).await)?;
    Ok(())
}

/// The commands after which the recorder expects the position that [`mark_database`] has written.
fn expect_mark(ledger: &Ledger) -> Vec<Command> {
    // At a lower level, a leader that writes no mark may have begun the import.
    if ledger.imported() == JobId(0) || ledger.level() < MARKED_IMPORTS {
        return Vec::new();
    }
    vec![
        Command::Recorded { lane: Lane::Changes, up_to: FIRST_POSITION, without_output: Vec::new() },
        Command::Timer(TimerCommand::Recorded { up_to: FIRST_POSITION }),
    ]
}

async fn import_settings(inner: &EngineState, stored: &StoredSettings) -> anyhow::Result<()> {
    let audit = inner.volatile.database.note(inner.store.audit(None, 1).await)?;
    if *stored == StoredSettings::default() && audit.is_empty() {
        return Ok(());
    }
    anyhow::ensure!(inner.shared.current().level() >= RECORDED_SETTINGS, "not all controllers have told their level");
    let mut opened = keys(inner.peers.secret().as_deref()).open(&stored.rows);
    if mutation::is(Mutation::BeginsWithoutSettings) {
        opened.settings.clear();
    }
    if inner.shared.status().members.iter().any(|member| member.address == IN_PROCESS) {
        // In a cluster, an invited worker may have had the name of this server's own one.
        opened.settings.remove(&(INVITED_WORKER.name.into(), OWN_WORKER.into()));
    }
    if let Some(mark) = stored.mark {
        record_unknown(inner, unsealed::open_rows(&opened, mark.backup_at)).await?;
    }
    for name in &opened.left_out {
        log::error!("a setting in the database is left out, because it is missing, was changed, or needs another cluster secret: {name}");
    }
    let (mut chunk, mut bytes) = (Vec::new(), 0);
    for (kind, key, text) in unsealed::to_import(opened, stored.mark, audit.first()) {
        if bytes >= ENTRY_BYTES_MAX {
            propose(inner, Command::ImportSettings(std::mem::take(&mut chunk))).await?;
            bytes = 0;
        }
        bytes += kind.len() + key.len() + text.len();
        chunk.push((kind, key, text));
    }
    propose(inner, Command::ImportSettings(chunk)).await
}

async fn read_chunk(inner: &EngineState, after: JobId, left_out: &mut Vec<String>) -> anyhow::Result<Import> {
    let page = inner.volatile.database.note(inner.store.jobs_to_import(after, JOBS_MAX).await)?;
    let (jobs, up_to) = readable(page, after, left_out);
    Ok(Import { after, up_to, jobs, begin: None })
}

/// The readable jobs that fit into one entry, and the last id that was read.
fn readable(page: Vec<Result<JobRecord, (JobId, String)>>, after: JobId, left_out: &mut Vec<String>) -> (Vec<Imported>, JobId) {
    let (mut jobs, mut up_to, mut bytes) = (Vec::new(), after, 0);
    for row in page {
        let read = row.and_then(|JobRecord { id, revision, created_at, updated_at, effective_from, spec, .. }| {
            let text = spec.ok_or((id, "its fields are missing".to_owned()))?;
            let definition = Definition::read(text).map_err(|error| (id, error.to_string()))?;
            Ok(Imported { id, revision, created_at, updated_at, effective_from, definition })
        });
        let id = *read.as_ref().map_or_else(|(id, _)| id, |job| &job.id);
        match read {
            Ok(job) => {
                bytes += definition_bytes(&job.definition);
                if bytes > ENTRY_BYTES_MAX && !jobs.is_empty() {
                    return (jobs, up_to);
                }
                jobs.push(job);
            }
            Err((id, why)) => {
                log::error!("can't read job {id} from the database, so it is skipped: {why}");
                left_out.push(id.to_string());
            }
        }
        up_to = id;
    }
    (jobs, up_to)
}

/// The first watermark of the new ledger. It is after every fire that a lost ledger can have staged.
async fn begin(engine: &EngineHandle, claim: Claim) -> anyhow::Result<Begin> {
    let now = engine.checked_now().await?;
    let is_new = claim.newest_job == 0 || mutation::is(Mutation::BeginsNow);
    let watermark = if is_new { now } else { engine.inner.settings.staged_up_to(now) };
    let next_job = if claim.newest_job == 0 { 1 } else { claim.newest_job + ID_GAP };
    let (usual, shared) = (Begin { next_job, watermark }, &engine.inner.shared);
    match &shared.succession {
        Some(succession) => succession(shared.current().number(), usual).await,
        None => Ok(usual),
    }
}

fn finish(inner: &EngineState, claim: Claim) {
    let ledger = inner.shared.ledger();
    if claim.newest_job > 0 {
        log::info!("the new ledger has {} jobs from the database (ledger {})", ledger.job_count(), ledger.number());
    }
}

async fn propose(inner: &EngineState, command: Command) -> anyhow::Result<()> {
    propose_all(inner, vec![command]).await
}

async fn propose_all(inner: &EngineState, commands: Vec<Command>) -> anyhow::Result<()> {
    let applied = inner.proposer.propose(commands).await?;
    anyhow::ensure!(applied.replies.first() != Some(&Reply::Refused), "another leader has continued it");
    Ok(())
}
