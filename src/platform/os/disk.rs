//! The room on the disk of a data directory. Output is the first thing to go when it runs short, so that the ledger can still be written.

use std::fs;
use std::path::Path;

use rustix::fs::{FallocateFlags, fallocate, statvfs};

use super::privacy;

/// Output leaves this much free, or a tenth of a small disk.
const SPARED_BYTES_MAX: u64 = 256 << 20;
/// A file without content. Deleting it lets a server start, and go on for a while, on a disk that others have filled.
const RESERVE: &str = "reserve";
/// Its size, or an eighth of a small disk. At each start, the journal of the worker alone takes 5 MiB.
const RESERVE_BYTES_MAX: u64 = 16 << 20;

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

    fn reserve_bytes(self) -> u64 {
        RESERVE_BYTES_MAX.min(self.total / 8)
    }
}

/// Deletes the reserve if the disk is full.
pub fn spend_reserve(dir: &Path) {
    if Room::of(dir).is_some_and(|room| room.free < room.reserve_bytes() / 2) && fs::remove_file(dir.join(RESERVE)).is_ok() {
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
