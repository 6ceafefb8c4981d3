//! The data directory of a worker. Only one agent can use it at a time, and its UUID never changes (PROTOCOL C1).

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use rustix::fs::{FlockOperation, flock};
use uuid::Uuid;

use chrono_flow_platform::os::privacy;

const ID_FILE: &str = "worker.id";
const ID_MAGIC: &str = "chrono-flow worker 1";
const LOCK_FILE: &str = "worker.lock";

/// A locked data directory. Dropping it releases the lock.
pub struct DataDir {
    pub path: PathBuf,
    pub id: Uuid,
    _lock: Lock,
}

/// Closing the file would not release the lock while a child process has a copy of the descriptor.
struct Lock(File);

impl Drop for Lock {
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}

impl DataDir {
    /// Opens the directory, and creates it if necessary.
    ///
    /// Fails if another agent uses the directory, if it can't be read or written, or if its id file is not valid.
    pub fn open(path: &Path) -> Result<DataDir> {
        // The journal contains short outputs of commands.
        privacy::take_dir(path)?;
        let lock_path = path.join(LOCK_FILE);
        let lock = privacy::open_file(&lock_path).with_context(|| format!("can't open {}", lock_path.display()))?;
        match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {}
            Err(rustix::io::Errno::WOULDBLOCK) => {
                bail!("another worker uses the data directory {}. Stop it, or give this one another --data-dir", path.display())
            }
            Err(error) => return Err(error).with_context(|| format!("can't lock {}", lock_path.display())),
        }
        let lock = Lock(lock);
        let id = read_or_make_id(path)?;
        Ok(DataDir { path: path.to_path_buf(), id, _lock: lock })
    }
}

fn read_or_make_id(dir: &Path) -> Result<Uuid> {
    let path = dir.join(ID_FILE);
    match fs::read_to_string(&path) {
        Ok(text) => {
            let version = text.strip_prefix("chrono-flow worker ").and_then(|rest| rest.split(' ').next()?.parse::<u32>().ok());
            let is_newer = version.is_some_and(|version| version > 1);
            ensure!(!is_newer, "{} was written by a newer version of chrono-flow. Use the newer version", path.display());
            let id = text.strip_prefix(ID_MAGIC).and_then(|id| Uuid::parse_str(id.trim()).ok());
            id.with_context(|| {
                format!(
                    "{} contains no valid worker id. Restore the original file, or move the data directory away to start with a new one",
                    path.display()
                )
            })
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            let has_journal = fs::read_dir(dir)
                .with_context(|| format!("can't read {}", dir.display()))?
                .flatten()
                .any(|entry| entry.file_name().to_string_lossy().starts_with("journal-"));
            ensure!(
                !has_journal,
                "{} is missing. Restore the file, or move the data directory away to start with a new one",
                path.display()
            );
            make_id(dir, &path)
        }
        Err(error) => Err(error).with_context(|| format!("can't read {}", path.display())),
    }
}

/// Writes the id to a temporary file, syncs it and renames it. So the id file is complete or missing.
fn make_id(dir: &Path, path: &Path) -> Result<Uuid> {
    let id = Uuid::new_v4();
    let aside = dir.join("worker.id.new");
    let write = || -> std::io::Result<()> {
        // The temporary file may remain from an earlier attempt.
        match fs::remove_file(&aside) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let mut file = File::create_new(&aside)?;
        writeln!(file, "{ID_MAGIC} {id}")?;
        file.sync_all()?;
        fs::rename(&aside, path)?;
        File::open(dir)?.sync_all()
    };
    write().with_context(|| format!("can't write {}", path.display()))?;
    Ok(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_stays_and_a_second_agent_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let first = DataDir::open(dir.path()).unwrap();
        let id = first.id;
        let error = DataDir::open(dir.path()).err().unwrap().to_string();
        assert!(error.contains("another worker uses the data directory"), "{error}");
        drop(first);
        assert_eq!(DataDir::open(dir.path()).unwrap().id, id);
    }

    #[test]
    fn an_inherited_descriptor_does_not_keep_the_lock() {
        let dir = tempfile::tempdir().unwrap();
        let first = DataDir::open(dir.path()).unwrap();
        let _inherited = first._lock.0.try_clone().unwrap();
        drop(first);
        DataDir::open(dir.path()).unwrap();
    }

    #[test]
    fn a_foreign_or_missing_id_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(ID_FILE), "something else").unwrap();
        assert!(DataDir::open(dir.path()).err().unwrap().to_string().contains("worker.id contains no valid worker id"));
        fs::remove_file(dir.path().join(ID_FILE)).unwrap();
        fs::write(dir.path().join("journal-0000000001"), "").unwrap();
        assert!(DataDir::open(dir.path()).err().unwrap().to_string().contains("worker.id is missing"));
    }
}
