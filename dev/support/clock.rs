//! A separate wall clock for one node, which the test can set (libfaketime). BOOTTIME does not change, as when somebody sets the clock of a
//! machine.

use std::path::{Path, PathBuf};

use crate::node::Node;

/// The path of Debian's package `faketime`, for any processor.
const LIBRARY: &str = "faketime/libfaketimeMT.so.1";

pub struct Clock {
    path: PathBuf,
}

impl Clock {
    /// Gives a clock to a node, from its next start on.
    pub fn give(node: &mut Node) -> Clock {
        let clock = Clock { path: node.dir().join("clock") };
        let library = library().expect("libfaketime is missing: install the package `faketime`");
        clock.set(0);
        sweep();
        let yes = || PathBuf::from("1");
        node.env = vec![
            ("LD_PRELOAD", library),
            ("FAKETIME_TIMESTAMP_FILE", clock.path.clone()),
            ("FAKETIME_NO_CACHE", yes()),
            ("DONT_FAKE_MONOTONIC", yes()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", yes()),
            ("NO_FAKE_STAT", yes()),
        ];
        clock
    }

    /// Sets how far the clock is ahead of the others.
    pub fn set(&self, ahead_s: i64) {
        // The node reads this file each time it needs the time, so the file is replaced atomically.
        let next = self.path.with_extension("next");
        std::fs::write(&next, format!("{ahead_s:+}\n")).expect("a file");
        std::fs::rename(next, &self.path).expect("a file");
    }
}

impl Drop for Clock {
    fn drop(&mut self) {
        sweep();
    }
}

/// libfaketime leaves shared memory behind if its process is killed. A later process with the same pid would fail because of it.
fn sweep() {
    for file in std::fs::read_dir("/dev/shm").into_iter().flatten().flatten() {
        let name = file.file_name().to_string_lossy().into_owned();
        let pid = name.strip_prefix("faketime_shm_").or_else(|| name.strip_prefix("sem.faketime_sem_"));
        if pid.is_some_and(|pid| pid.parse::<u32>().is_ok() && !Path::new("/proc").join(pid).exists()) {
            let _ = std::fs::remove_file(file.path());
        }
    }
}

fn library() -> Option<PathBuf> {
    let folders = std::fs::read_dir("/usr/lib").ok()?.flatten().map(|entry| entry.path());
    folders.chain([Path::new("/usr/lib").to_owned()]).map(|folder| folder.join(LIBRARY)).find(|path| path.exists())
}
