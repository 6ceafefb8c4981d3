//! The directory of a worker of release 1. Its journal has the same header as today's, but other records.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::aside::Aside;
use super::formats::{Ended, Record, decode};
use chrono_flow_agent::read_spooled;
use chrono_flow_model::failpoint;
use chrono_flow_model::{OutputPart, RunId, limits};

/// The folder of the worker in a data directory.
const WORKER: &str = "worker";
const REPORT: &str = "journal-report.txt";
/// The magic and the version of a file.
const BEGINNING: &[u8] = b"CFWJRNL\n\x01\0\0\0";
const HEADER_BYTES: usize = 56;
/// A file names its session within this many bytes.
const HEAD_BYTES: u64 = 4_096;
/// How long to wait for the guardian of release 1, which may still be stopping commands.
const GUARDIAN_WAIT: Duration = Duration::from_secs(30);

/// The state of a run in the journal.
#[derive(Default)]
struct Known {
    job_name: String,
    may_have_started: bool,
    ended: Option<Ended>,
    /// The index at which the leader has closed it.
    closed_at: Option<u64>,
}

/// If the worker's journal is from release 1, reports the runs that the database may lack, and moves the worker's directory aside.
pub fn set_journal_aside(data_dir: &Path) -> Result<()> {
    let (dir, aside) = (data_dir.join(WORKER), Aside::of(data_dir));
    // If the directory can't be read, the agent names the cause.
    let entries = fs::read_dir(&dir).into_iter().flatten().flatten();
    let mut files: Vec<PathBuf> =
        entries.filter(|file| file.file_name().to_string_lossy().starts_with("journal-")).map(|file| file.path()).collect();
    if !files.iter().any(|file| is_old(file)) {
        return Ok(());
    }
    files.sort();
    wait_for_guardian(&dir)?;
    let (mut records, mut losses) = (Vec::new(), Vec::new());
    for file in files {
        let bytes = fs::read(&file).with_context(|| format!("can't read {}", file.display()))?;
        let rest = read_records(&bytes, &mut records);
        if rest.iter().any(|byte| *byte != 0) {
            losses.push(format!("the last {} bytes of {:?}, which can't be read", rest.len(), file.file_name().unwrap_or_default()));
        }
    }
    for (run, known) in unconfirmed(records) {
        let result = match &known.ended {
            Some(Ended { outcome, .. }) => {
                let code = outcome.exit_code.map_or(String::new(), |code| format!(" with exit code {code}"));
                format!("it ended as `{}`{code} at {}, which the database may lack", outcome.state.name(), outcome.finished_at)
            }
            None => "it may have started, and its result is unknown".to_owned(),
        };
        let output = match output(&dir, run, known.ended).as_slice() {
            [] => String::new(),
            bytes => format!(". Its output is in {}", aside.write(&format!("output/{run}"), bytes)?.display()),
        };
        losses.push(format!("run {run} of job {:?}: {result}{output}", known.job_name));
    }
    aside.report(REPORT, "the worker starts with a new journal", &losses)?;
    failpoint!("upgrade-before-journal-moved");
    aside.take(WORKER)?;
    failpoint!("upgrade-after-journal-moved");
    Ok(())
}

/// Since release 2, the record of a session has one more number.
fn is_old(file: &Path) -> bool {
    let (mut head, mut records) = (Vec::new(), Vec::new());
    let _ = File::open(file).and_then(|file| file.take(HEAD_BYTES).read_to_end(&mut head));
    read_records(&head, &mut records);
    head.starts_with(BEGINNING) && records.iter().any(|record| matches!(record, Record::Session { .. }))
}

/// Appends the records of a file. Returns the bytes after the last one that can be read.
fn read_records<'a>(file: &'a [u8], records: &mut Vec<Record>) -> &'a [u8] {
    let frame = |bytes: &'a [u8]| {
        let (length, bytes) = bytes.split_first_chunk()?;
        let (checksum, bytes) = bytes.split_first_chunk()?;
        let (body, rest) = bytes.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        Some((decode(body).filter(|_| crc32fast::hash(body) == u32::from_le_bytes(*checksum))?, rest))
    };
    let mut bytes = file.get(HEADER_BYTES..).unwrap_or_default();
    while let Some((record, rest)) = frame(bytes) {
        records.push(record);
        bytes = rest;
    }
    bytes
}

/// The runs that may have started, and for which no leader has confirmed that the database has them.
fn unconfirmed(records: Vec<Record>) -> BTreeMap<RunId, Known> {
    let (mut runs, mut recorded_up_to) = (BTreeMap::<RunId, Known>::new(), 0);
    for record in records {
        match record {
            Record::Accepted { run, job_name, .. } => runs.entry(run).or_default().job_name = job_name,
            Record::Starting { run } | Record::Started { run, .. } => runs.entry(run).or_default().may_have_started = true,
            Record::NotStarted { run } => runs.entry(run).or_default().may_have_started = false,
            Record::Ended(ended) => {
                let known = runs.entry(ended.run).or_default();
                (known.job_name, known.ended) = (ended.job_name.clone(), Some(ended));
            }
            Record::Acknowledged { run, closed_at } => runs.entry(run).or_default().closed_at = Some(closed_at),
            Record::RecordedUpTo { index } => recorded_up_to = recorded_up_to.max(index),
            Record::Session { .. } | Record::Revoked { .. } | Record::NotWhole => {}
        }
    }
    // A run without a name was finished in a file that the worker has removed.
    runs.retain(|_, run| {
        let has_run = (run.may_have_started || run.ended.is_some()) && !run.job_name.is_empty();
        has_run && run.closed_at.is_none_or(|index| index > recorded_up_to)
    });
    runs
}

/// Both streams of a run, from the journal or from the spool, whose format has not changed.
fn output(dir: &Path, run: RunId, ended: Option<Ended>) -> Vec<u8> {
    let spooled =
        || read_spooled(&dir.join(format!("spool/{run}.out")), run, 0, limits::MAX_OUTPUT_BYTES_MAX.into()).map(|page| page.parts);
    let parts: Vec<OutputPart> = ended.and_then(|ended| ended.output).or_else(|| spooled().ok()).unwrap_or_default();
    parts.into_iter().flat_map(|part| part.bytes).collect()
}

/// The guardian holds its lock until all of its commands have ended. In the new directory, the next guardian would not wait for that.
fn wait_for_guardian(dir: &Path) -> Result<()> {
    let path = dir.join("guardian.lock");
    let Ok(lock) = File::open(&path) else { return Ok(()) };
    let began = Instant::now();
    while matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock)) {
        ensure!(began.elapsed() < GUARDIAN_WAIT, "commands of release 1 are still running ({} is locked). Try again later", path.display());
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}
