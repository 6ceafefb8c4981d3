//! Access to the disk: one file for the log, and other files that are written once as a whole. A trait, so that tests can lose data that
//! was not synced.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The log, a redb file.
pub const LOG_FILE: &str = "log.redb";
/// The suffix of files that may be incomplete after a crash. The next start removes them.
pub const TEMPORARY_SUFFIX: &str = ".tmp";
const NEW_LOG_FILE: &str = "log.redb.tmp";
/// A large file is synced in such pieces, because an fsync of the log may have to wait for all unwritten data.
pub(super) const PIECE_BYTES: usize = 8 << 20;

/// The directory of a node.
pub trait Disk: Clone + Send + Sync + 'static {
    type Log: redb::StorageBackend;
    /// Opens the log file. It must exist.
    fn open_log(&self) -> io::Result<Self::Log>;
    /// Creates an empty log under a temporary name. `adopt_log` gives it the real name. So a crash during the founding leaves no incomplete
    /// log.
    fn create_log(&self) -> io::Result<Self::Log>;
    /// Durably renames a log from `create_log` that is written and closed.
    fn adopt_log(&self) -> io::Result<()>;
    /// The names of all files.
    fn list(&self) -> io::Result<Vec<String>>;
    /// The size of a file. `None` if it does not exist.
    fn len(&self, name: &str) -> io::Result<Option<u64>>;
    fn read(&self, name: &str) -> io::Result<Vec<u8>>;
    /// Writes a complete file. After `Ok`, it survives a crash. After an error, the old file or none exists, but never a part of the new
    /// one.
    fn write_durably(&self, name: &str, bytes: &[u8]) -> io::Result<()>;
    fn remove(&self, name: &str) -> io::Result<()>;
    /// The path of the file for messages.
    fn path(&self, name: &str) -> PathBuf;
}

/// A directory in the file system.
#[derive(Clone, Debug)]
pub struct Directory {
    dir: PathBuf,
}

impl Directory {
    /// Opens the directory, and creates it if it is missing.
    pub fn open(dir: &Path) -> io::Result<Directory> {
        if !dir.is_dir() {
            std::fs::create_dir_all(dir)?;
            if let Some(parent) = dir.parent().filter(|parent| !parent.as_os_str().is_empty()) {
                sync_directory(parent)?;
            }
        }
        Ok(Directory { dir: dir.to_owned() })
    }
}

impl Disk for Directory {
    type Log = redb::backends::FileBackend;

    fn open_log(&self) -> io::Result<Self::Log> {
        let file = OpenOptions::new().read(true).write(true).open(self.path(LOG_FILE))?;
        redb::backends::FileBackend::new(file).map_err(|error| io::Error::other(error.to_string()))
    }

    fn create_log(&self) -> io::Result<Self::Log> {
        let path = self.path(NEW_LOG_FILE);
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(true).open(path)?;
        redb::backends::FileBackend::new(file).map_err(|error| io::Error::other(error.to_string()))
    }

    fn adopt_log(&self) -> io::Result<()> {
        File::open(self.path(NEW_LOG_FILE))?.sync_all()?;
        std::fs::rename(self.path(NEW_LOG_FILE), self.path(LOG_FILE))?;
        sync_directory(&self.dir)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(&self.dir)? {
            names.extend(entry?.file_name().into_string());
        }
        names.sort();
        Ok(names)
    }

    fn len(&self, name: &str) -> io::Result<Option<u64>> {
        match std::fs::metadata(self.path(name)) {
            Ok(metadata) => Ok(Some(metadata.len())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        std::fs::read(self.path(name))
    }

    fn write_durably(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let temporary = self.path(&format!("{name}{TEMPORARY_SUFFIX}"));
        let written = (|| {
            let mut file = File::create(&temporary)?;
            for piece in bytes.chunks(PIECE_BYTES) {
                file.write_all(piece)?;
                if piece.len() == PIECE_BYTES {
                    file.sync_data()?;
                }
            }
            file.sync_all()?;
            std::fs::rename(&temporary, self.path(name))
        })();
        if let Err(error) = written {
            // The disk may be full, so the incomplete file is removed.
            let _ = std::fs::remove_file(&temporary);
            return Err(error);
        }
        sync_directory(&self.dir)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let large = File::open(self.path(name)).ok().filter(|file| file.metadata().is_ok_and(|it| it.len() > PIECE_BYTES as u64));
        std::fs::remove_file(self.path(name))?;
        // Its last close frees the blocks.
        large.into_iter().for_each(drop_aside);
        Ok(())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }
}

/// Frees something large on another thread, so that the node misses no heartbeat.
pub(super) fn drop_aside(large: impl Send + 'static) {
    drop(std::thread::Builder::new().name("freeing".into()).spawn(|| drop(large)));
}

fn sync_directory(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}
