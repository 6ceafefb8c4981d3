//! A small disk: a file system in memory that a test can fill and empty.

use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::{StatVfs, statvfs};
use rustix::thread::{UnshareFlags, unshare_unsafe};

/// The size of a file for filling the disk.
const CHUNK_BYTES: usize = 64 * 1024;

/// Dropped before the directory in which it is mounted.
pub struct SmallDisk {
    path: PathBuf,
}

impl SmallDisk {
    /// Mounts it in a directory, which is created if necessary. Only processes that this thread starts afterwards see it, and it disappears
    /// with them.
    pub fn mount(path: &Path, size: &str) -> SmallDisk {
        std::fs::create_dir_all(path).expect("a directory");
        see_mounts_alone().expect("only root can mount a tmpfs");
        let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", &format!("size={size},mode=0700"), "tmpfs"]).arg(path).output();
        assert!(mounted.as_ref().is_ok_and(|output| output.status.success()), "can't mount a tmpfs: {mounted:?}");
        SmallDisk { path: path.to_owned() }
    }

    fn filler(&self) -> PathBuf {
        self.path.join("filler")
    }

    /// Uses all free space.
    pub fn fill(&self) {
        use std::io::Write;
        let mut file = std::fs::OpenOptions::new().create(true).append(true).open(self.filler()).expect("a file");
        for size in [CHUNK_BYTES, 4096, 1] {
            while file.write_all(&vec![7; size]).is_ok() {}
        }
    }

    pub fn free(&self) {
        std::fs::remove_file(self.filler()).expect("it was full");
    }

    pub fn free_bytes(&self) -> u64 {
        let StatVfs { f_bavail, f_frsize, .. } = statvfs(&self.path).expect("it is mounted");
        f_bavail * f_frsize
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.path).status();
    }
}

/// Gives this thread its own list of mounts.
fn see_mounts_alone() -> rustix::io::Result<()> {
    // SAFETY: file descriptors stay shared. Only the mounts are separate.
    unsafe { unshare_unsafe(UnshareFlags::NEWNS) }?;
    let made = Command::new("mount").args(["--make-rprivate", "/"]).status();
    if made.is_ok_and(|status| status.success()) { Ok(()) } else { Err(rustix::io::Errno::PERM) }
}
