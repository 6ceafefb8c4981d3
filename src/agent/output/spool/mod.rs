//! The spool: output that is too large for a report. Each run has a file until the database has its output (PROTOCOL E4). The size of the
//! folder is limited. Above the limit, output is lost, and the error of the run says so. The worker stops accepting runs well before that
//! (B10).
//!
//! - `file`: the file of one run. `batch`: one block of it.

mod batch;
mod file;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use uuid::Uuid;

pub use batch::{BATCH_BYTES, Batch, append_part};
pub use file::{Keep, PageReader, SpoolFile};

use chrono_flow_model::RunId;
use chrono_flow_platform::os::disk::Room;

/// From this fill level, the worker declines new runs. The rest is for running ones.
const DECLINE_PERCENT: u64 = 80;
/// Below this fill level, it accepts runs again.
const ACCEPT_PERCENT: u64 = 70;
/// With less room than this, the journal may not be able to note the end of a run.
const DISK_FULL_BYTES: u64 = 64 << 10;
const DISK_LOOK_EVERY: Duration = Duration::from_millis(500);

pub struct Spool {
    dir: PathBuf,
    bytes_max: u64,
    /// The size of all files, and of small outputs in memory and in the journal.
    used: u64,
    inline: u64,
    inline_bytes_max: u64,
    is_declining: bool,
    /// The last look at the disk, and whether it was full.
    disk: Option<(Instant, bool)>,
}

impl Spool {
    /// Opens the spool in `dir`, and creates it if necessary.
    pub fn open(dir: PathBuf, bytes_max: u64, inline_bytes_max: u64) -> Result<Spool> {
        // Other users must not read the output of commands.
        let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(&dir);
        made.with_context(|| format!("can't create {}", dir.display()))?;
        for entry in fs::read_dir(&dir).with_context(|| format!("can't read {}", dir.display()))?.flatten() {
            file::refuse_newer(&entry.path())?;
        }
        Ok(Spool { dir, bytes_max, used: 0, inline: 0, inline_bytes_max, is_declining: false, disk: None })
    }

    pub fn path(&self, run: RunId) -> PathBuf {
        path(&self.dir, run)
    }

    /// Removes the files of runs that are not in `wanted`. Returns their number.
    pub fn remove_orphans(&self, wanted: &BTreeSet<RunId>) -> Result<usize> {
        let mut removed = 0;
        for entry in fs::read_dir(&self.dir).with_context(|| format!("can't read {}", self.dir.display()))? {
            let path = entry.with_context(|| format!("can't read {}", self.dir.display()))?.path();
            let run = path.file_stem().and_then(|stem| stem.to_str()).and_then(|stem| Uuid::parse_str(stem).ok()).map(RunId);
            if run.is_none_or(|run| !wanted.contains(&run)) {
                fs::remove_file(&path).with_context(|| format!("can't remove {}", path.display()))?;
                removed += 1;
            }
        }
        Ok(removed)
    }

    /// Creates the file for a run.
    pub fn create(&mut self, run: RunId, keep: Keep) -> io::Result<SpoolFile> {
        self.check_room()?;
        let file = SpoolFile::create(&self.path(run), run, keep)?;
        self.used += file.disk_bytes();
        Ok(file)
    }

    /// Calls `write` to extend a file, if there is space. Counts the additional size.
    pub fn write(&mut self, file: &mut SpoolFile, write: impl FnOnce(&mut SpoolFile) -> io::Result<()>) -> io::Result<()> {
        self.check_room()?;
        let before = file.disk_bytes();
        let written = write(file);
        self.used += file.disk_bytes() - before;
        written
    }

    fn check_room(&self) -> io::Result<()> {
        if self.used >= self.bytes_max {
            return Err(io::Error::new(
                io::ErrorKind::StorageFull,
                format!("the spool of the worker has reached its limit of {} bytes", self.bytes_max),
            ));
        }
        if Room::of(&self.dir).is_some_and(|room| room.for_output() == 0) {
            return Err(io::Error::new(
                io::ErrorKind::StorageFull,
                "No space left on device for output: the worker keeps the rest for itself",
            ));
        }
        Ok(())
    }

    /// Whether there is room for more small outputs in memory.
    pub fn has_inline_room(&self, bytes: u64) -> bool {
        self.inline + bytes <= self.inline_bytes_max
    }

    /// Counts the output in memory of a run that has ended. Its file is counted already.
    pub fn hold_inline(&mut self, bytes: u64) {
        self.inline += bytes;
        self.used += bytes;
    }

    /// Counts a file from before the restart.
    pub fn hold_file(&mut self, bytes: u64) {
        self.used += bytes;
    }

    pub fn release_inline(&mut self, bytes: u64) {
        self.inline = self.inline.saturating_sub(bytes);
        self.used = self.used.saturating_sub(bytes);
    }

    /// Removes the file of a run. `bytes` is its size.
    pub fn remove(&mut self, run: RunId, bytes: u64) {
        self.used = self.used.saturating_sub(bytes);
        let path = self.path(run);
        if let Err(error) = fs::remove_file(&path)
            && error.kind() != io::ErrorKind::NotFound
        {
            log::warn!("can't remove {}: {error}", path.display());
        }
    }

    /// The reason why the worker declines new runs, if it does.
    pub fn trouble(&mut self) -> Option<String> {
        if self.disk.is_none_or(|(looked_at, _)| looked_at.elapsed() >= DISK_LOOK_EVERY) {
            self.disk = Some((Instant::now(), Room::of(&self.dir).is_some_and(|room| room.free < DISK_FULL_BYTES)));
        }
        if self.disk.is_some_and(|(_, is_full)| is_full) {
            return Some("the disk with its data directory is full".into());
        }
        let percent = if self.is_declining { ACCEPT_PERCENT } else { DECLINE_PERCENT };
        self.is_declining = self.used >= self.bytes_max / 100 * percent;
        self.is_declining
            .then(|| format!("its spool is almost full: {} of {} bytes of output wait for the database", self.used, self.bytes_max))
    }
}

/// The path of a run's spool file in the folder `dir`.
pub fn path(dir: &Path, run: RunId) -> PathBuf {
    dir.join(format!("{run}.out"))
}
