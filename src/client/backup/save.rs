//! `chrono-flow backup`: checks the backup while it arrives, and keeps it only if it is whole.

use std::fs::File;
use std::io::{self, ErrorKind, IsTerminal, Read, Write};
use std::os::fd::AsFd;
use std::path::Path;

use indicatif::HumanBytes;

use crate::api::{Api, Ask};
use crate::cli::Backup;
use crate::failure::{Failure, Outcome};
use crate::progress::Progress;
use crate::screen::Screen;
use chrono_flow_api::backup::{BackupError, Contents, Head, MAGIC, Reader};
use chrono_flow_api::parameters::WITH_OUTPUT;
use chrono_flow_platform::os::new_file::NewFile;
use chrono_flow_platform::os::privacy;

use super::summary;

/// The file is synced in steps. One large sync would hold up those of a server on the same disk, and so its runs.
const UNSYNCED_BYTES_MAX: usize = 4 * 1024 * 1024;

pub fn run(api: &Api, screen: &Screen, Backup { file, without_output }: &Backup) -> Outcome {
    privacy::hide_memory();
    let unwritable = |error| Failure::Failed(format!("can't write {}: {error}", file.display()));
    if file == Path::new("-") {
        if io::stdout().is_terminal() {
            return Err(Failure::Usage("a backup is binary, and contains the cluster secret. Send it to a file or a pipe".to_owned()));
        }
        let out = File::from(io::stdout().as_fd().try_clone_to_owned().map_err(unwritable)?);
        return fetch(api, !without_output, &out).map(|_| 0);
    }
    let new = require_replaceable(file).and_then(|()| NewFile::create(file)).map_err(unwritable)?;
    let (head, contents, bytes) = fetch(api, !without_output, &new.file)?;
    new.finish().map_err(unwritable)?;
    if screen.is_json() {
        return screen.json(&summary::json(&head, &contents).to_string()).map(|()| 0);
    }
    summary::show(screen, &head, &contents)?;
    let warning = "It contains the cluster secret, so keep it as safe as an admin's password.";
    screen.line(format_args!("Wrote {} ({}). {warning}", file.display(), HumanBytes(bytes))).map(|()| 0)
}

fn require_replaceable(path: &Path) -> io::Result<()> {
    let mut first = Vec::new();
    let found = match path.symlink_metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound && !path.to_string_lossy().ends_with('/') => return Ok(()),
        found => found?,
    };
    if !found.is_file() {
        return Err(io::Error::other("it is a directory, a link or a device. Name a file, or `-` for standard output"));
    }
    File::open(path)?.take(MAGIC.len() as u64).read_to_end(&mut first)?;
    if MAGIC.starts_with(&first) { Ok(()) } else { Err(io::Error::other("it exists, and is not a backup. Choose another name")) }
}

/// Also returns the size.
fn fetch(api: &Api, has_output: bool, to: &File) -> Result<(Head, Contents, u64), Failure> {
    let from = api.open(&Ask::send("POST", format!("/backup?{WITH_OUTPUT}={has_output}"), None).repeatable())?;
    let progress = Progress::waiting("saving");
    let read = || {
        let (mut reader, mut contents) = (Reader::open(Tee { from, to, unsynced: 0 })?, Contents::default());
        loop {
            match reader.next() {
                Ok(Some(batch)) => contents.add(&batch),
                Ok(None) => return Ok((reader.head.clone(), contents, reader.position())),
                // The checksum is right, and only a restore needs to understand the rows.
                Err(BackupError::Newer(_)) => {}
                Err(error) => return Err(error),
            }
            progress.say(&format!("saving: {contents}"));
        }
    };
    read().map_err(|error| Failure::Failed(format!("the backup has failed: {error}")))
}

/// Writes everything that is read.
struct Tee<'a, R> {
    from: R,
    to: &'a File,
    unsynced: usize,
}

impl<R> Tee<'_, R> {
    fn keep(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.to.write_all(bytes)?;
        self.unsynced += bytes.len();
        if self.unsynced >= UNSYNCED_BYTES_MAX {
            self.unsynced = 0;
            if self.to.metadata()?.is_file() {
                self.to.sync_data()?;
            }
        }
        Ok(())
    }
}

impl<R: Read> Read for Tee<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.from.read(buffer).map_err(|error| io::Error::other(format!("the response broke off: {error}")))?;
        self.keep(&buffer[..count]).map_err(|error| io::Error::other(format!("can't write it: {error}")))?;
        Ok(count)
    }
}
