//! The room on the disk of a data directory. Output is the first thing to go when it runs short, so that the ledger can still be written.

use std::fs;
use std::path::Path;

use rustix::fs::{FallocateFlags, fallocate, statvfs};

use super::privacy;

/// Output leaves this much free, or a tenth of a small disk.
const SPARED_BYTES_MAX: u64 = 256 << 20;
/// A file without content. Deleting it lets a server start, and go on for a while, on a disk that others have filled.
const RESERVE: &str = "reserve";
/// Its part for the ledger and the worker, or an eighth of a small disk. At each start, the journal of the worker alone takes 5 MiB.
const RESERVE_BYTES_MAX: u64 = 16 << 20;
/// The content of the database's write-ahead log needs its room once more when it is copied into the file. So the reserve has that, too.
pub const LOG_BYTES_MAX: u64 = 32 << 20;

const INODES_MIN: u64 = 100;

#[derive(Clone, Copy, Debug)]
pub struct Room {
    pub free: u64,
    pub total: u64,
    /// Whether there are inodes for new files.
    pub takes_files: bool,
}

impl Room {
    /// None if the file system does not tell its size.
    pub fn of(path: &Path) -> Option<Room> {
        let disk = statvfs(path).ok().filter(|disk| disk.f_blocks > 0)?;
        let (free, total) = (disk.f_bavail.saturating_mul(disk.f_frsize), disk.f_blocks.saturating_mul(disk.f_frsize));
        // Some file systems have no limit, and report 0.
        Some(Room { free, total, takes_files: disk.f_files == 0 || disk.f_favail >= INODES_MIN })
    }

    pub fn for_output(self) -> u64 {
        self.free.saturating_sub(SPARED_BYTES_MAX.min(self.total / 10))
    }

    /// The size at which the write-ahead log must be copied.
    pub fn for_log(self) -> u64 {
        LOG_BYTES_MAX.min(self.total / 32)
    }

    fn reserve_bytes(self) -> u64 {
        self.for_log() + RESERVE_BYTES_MAX.min(self.total / 8)
    }

    fn is_full(self) -> bool {
        self.free < self.for_log().midpoint(self.reserve_bytes())
    }
}

/// Deletes the reserve if the disk is full.
pub fn spend_reserve(dir: &Path) {
    if Room::of(dir).is_some_and(Room::is_full) && fs::remove_file(dir.join(RESERVE)).is_ok() {
        log::error!("the disk of {} is full. The server uses its last reserve. Free some space now", dir.display());
    }
}

/// Spends the reserve, or creates it if there is room.
pub fn tend_reserve(dir: &Path) {
    spend_reserve(dir);
    let path = dir.join(RESERVE);
    let Some(room) = Room::of(dir).filter(|room| room.for_output() > room.reserve_bytes() && !path.exists()) else { return };
    // If the file system can't reserve space, the file stays empty.
    let _ = privacy::open_file(&path).map(|file| fallocate(file, FallocateFlags::empty(), 0, room.reserve_bytes()));
}
