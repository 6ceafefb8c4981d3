//! The size of the file: how much output still fits, and how free pages return to the file system.

use std::path::Path;
use std::time::{Duration, Instant};

use rusqlite::{Connection, OpenFlags};

use crate::Result;
use chrono_flow_platform::os::disk::Room;

/// The file keeps this many free bytes for reuse, or a quarter of its size, unless the disk is nearly full.
const FREE_BYTES_KEPT: u64 = 4 << 20;
/// One transaction returns this many pages, or the first number if the disk is short. It needs room for them in the write-ahead log.
const PAGES_AT_ONCE: [u32; 2] = [64, 512];
/// One call works for this long. SQLite has no queue for its write lock, so the writer gets its turn only in the pauses.
const WORK_MAX: Duration = Duration::from_secs(2);
const PAUSE_MIN: Duration = Duration::from_millis(15);
/// A file from an earlier release shrinks only by a complete copy, which stops all writes. That is done up to this size of its content.
const COPIED_BYTES_MAX: u64 = 256 << 20;
/// A long reader, such as a backup, must not hold up the writer through this connection.
const BUSY_WAIT: Duration = Duration::from_millis(200);
/// The value of `PRAGMA auto_vacuum` with which a file can shrink in steps.
const INCREMENTAL: u64 = 2;

fn pragma(connection: &Connection, name: &str) -> rusqlite::Result<u64> {
    connection.pragma_query_value(None, name, |row| row.get::<_, i64>(0)).map(i64::unsigned_abs)
}

fn log_bytes(path: &Path) -> u64 {
    let mut log = path.as_os_str().to_owned();
    log.push("-wal");
    std::fs::metadata(log).map_or(0, |log| log.len())
}

/// Output is first written to the log, and later copied into the file. So it needs its room twice, and the content of the log once more.
pub(in crate::sqlite) fn room_for_output(connection: &Connection, path: &Path) -> Result<u64> {
    let Some(room) = Room::of(path).map(Room::for_output) else { return Ok(u64::MAX) };
    let reusable = pragma(connection, "freelist_count")? * pragma(connection, "page_size")?;
    Ok(room.min((room + reusable).saturating_sub(log_bytes(path)) / 2))
}

/// Blocks. It has a connection of its own, because none of this works inside a transaction. Returns whether work is left.
pub(in crate::sqlite) fn shrink(path: &Path) -> Result<bool> {
    let connection = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX)?;
    connection.busy_timeout(BUSY_WAIT)?;
    let page_bytes = pragma(&connection, "page_size")?;
    let free_pages = pragma(&connection, "freelist_count")?;
    let (free, all) = (free_pages * page_bytes, pragma(&connection, "page_count")? * page_bytes);
    let room = Room::of(path).map_or(u64::MAX, Room::for_output);
    let is_short = room <= 2 * log_bytes(path);
    if free < FREE_BYTES_KEPT.max(all / 4) && !is_short {
        return Ok(false);
    }
    let empty_log = || connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get::<_, i64>(0)).map(|is_busy| is_busy == 0);
    if pragma(&connection, "auto_vacuum")? == INCREMENTAL {
        let (pages, began) = (PAGES_AT_ONCE[usize::from(!is_short)], Instant::now());
        let mut step = connection.prepare(&format!("PRAGMA incremental_vacuum({pages})"))?;
        for _ in 0..free_pages.div_ceil(pages.into()) {
            let step_began = Instant::now();
            if !empty_log()? || began.elapsed() >= WORK_MAX {
                return Ok(true);
            }
            // It frees one page for each row that is read.
            step.query_map([], |_| Ok(()))?.collect::<rusqlite::Result<()>>()?;
            std::thread::sleep(step_began.elapsed().max(PAUSE_MIN));
        }
    } else if free >= FREE_BYTES_KEPT && all - free <= COPIED_BYTES_MAX.min(Room::of(path).map_or(u64::MAX, |room| room.free / 3)) {
        connection.execute_batch("PRAGMA auto_vacuum = INCREMENTAL; VACUUM")?;
    }
    Ok(!empty_log()?)
}
