//! A private file that gets its name only when it is whole and on disk.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::privacy;

/// Until `finish`, the name ends with `.partial`. Dropping it removes that file. After a kill, the next attempt reuses it.
pub struct NewFile {
    pub file: File,
    path: PathBuf,
    partial: PathBuf,
}

impl NewFile {
    pub fn create(path: &Path) -> io::Result<NewFile> {
        let partial = path.with_added_extension("partial");
        let file = privacy::open_file(&partial)?;
        // Another process may have finished the file between the two calls.
        if matches!(file.try_lock(), Err(fs::TryLockError::WouldBlock)) || !is_named(&file, &partial) {
            return Err(io::Error::other("another process is writing it"));
        }
        file.set_len(0)?;
        Ok(NewFile { file, path: path.to_owned(), partial })
    }

    /// Replaces a file of the same name.
    pub fn finish(self) -> io::Result<()> {
        self.file.sync_all()?;
        fs::rename(&self.partial, &self.path)?;
        File::open(self.path.with_file_name("."))?.sync_all()
    }

    pub fn write(path: &Path, content: &[u8]) -> io::Result<()> {
        let mut new = NewFile::create(path)?;
        new.file.write_all(content)?;
        new.finish()
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if is_named(&self.file, &self.partial) {
            let _ = fs::remove_file(&self.partial);
        }
    }
}

fn is_named(file: &File, path: &Path) -> bool {
    matches!((file.metadata(), path.metadata()), (Ok(open), Ok(named)) if open.ino() == named.ino())
}
