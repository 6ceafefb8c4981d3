//! Entry points for the fuzz targets: readers of files that a command writes, or that a crash or a bad disk can damage.

use std::path::Path;

use chrono_flow_model::{OutputPart, RunId};

use super::journal;
use super::output::buffer;
use super::output::spool::SpoolFile;
use super::recover::Past;
use super::runs::Record;

pub use super::containers::fuzz::{read_login, read_pod_log};
pub use chrono_flow_model::flows::values::{are_valid as are_valid_values, parse as read_values};

/// Reads the frames after the header of a journal file, and combines their records. Returns the number of records.
pub fn read_journal(bytes: &[u8]) -> usize {
    let mut records: Vec<Record> = Vec::new();
    let _ = journal::read_frames(bytes, &mut records);
    let count = records.len();
    let _ = Past::of(records).session_record();
    count
}

/// Reads a page from a spool file, as for a leader's request. None if it is not a spool file.
pub fn read_spool(path: &Path, run: RunId, from: u64, bytes_max: u64) -> Option<Vec<OutputPart>> {
    buffer::read_spooled(path, run, from, bytes_max).ok().map(|page| page.parts)
}

/// Opens a spool file as after a crash, which cuts off an incomplete end. Returns the size of the file.
pub fn recover_spool(path: &Path, run: RunId) -> Option<u64> {
    SpoolFile::recover(path, run).ok().map(|file| file.end())
}
