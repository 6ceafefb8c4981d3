//! The files from which a job's `shell` reads its `command`. Each has a directory that only the run's user can enter.
//!
//! A disk that does not respond must not block the guardian. So the starting child writes the file, as the run's user (`spawn`), and a
//! thread removes it. The names begin with the identity of the lock file, so the next guardian finds the scripts that a crash has left.
//! The id of their guardian follows, so it can leave those of kept runs alone.

use std::collections::HashMap;
use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::time::Duration;

use rustix::fs::{Access, Mode, OFlags};
use rustix::process::Pid;

use crate::guardian::PROCESS_NAME;
use crate::guardian::descendants::proc_table::has_name;

const NAME: &str = "chrono-flow-script";
/// Release 2 passed the script as `/dev/fd/20`, and scripts read themselves there.
const SCRIPT_FD: i32 = 20;
/// The places for the scripts of other users, who can't enter the data directory. The first one that is writable is used.
const SHARED_PLACES: [&str; 3] = ["/tmp", "/var/tmp", "/dev/shm"];
/// Programs that refuse a script without this extension.
const EXTENSIONS: [(&str, &str); 3] = [("pwsh", ".ps1"), ("go", ".go"), ("java", ".java")];
/// If more scripts than this wait to be removed, further ones stay until the guardian ends.
const REMOVALS_MAX: usize = 16_384;
/// How long the guardian waits for the last removals when it ends.
const REMOVALS_WAIT: Duration = Duration::from_secs(1);

/// The name of the file with a script for this program.
pub(crate) fn script_name(program: &str) -> String {
    let program = program.rsplit('/').next().unwrap_or(program);
    let extension = EXTENSIONS.iter().find(|(name, _)| *name == program).map_or("", |(_, extension)| extension);
    format!("script{extension}")
}

/// A script that is not written yet.
pub(crate) struct Script {
    dir: CString,
    pub path: CString,
    text: Box<[u8]>,
}

/// The scripts of this guardian's runs.
pub(crate) struct Scripts {
    /// The beginning of the paths of their directories.
    prefix: PathBuf,
    dirs: HashMap<u64, PathBuf>,
    /// The run of each keeper that has a script. It stays until the keeper is empty, because a daemon of the run may read it.
    kept: HashMap<Pid, u64>,
    removals: SyncSender<PathBuf>,
    /// Closes when the thread has ended.
    is_done: Receiver<()>,
}

impl Scripts {
    /// Removes the scripts of earlier guardians with this lock.
    pub fn new(lock: &File, has_other_users: bool) -> io::Result<Scripts> {
        let is = lock.metadata()?;
        let name = format!("{NAME}-{}-{}-", is.dev(), is.ino());
        let data_dir = std::fs::read_link(format!("/proc/self/fd/{}", lock.as_raw_fd()))?.with_file_name("");
        let shared = SHARED_PLACES.into_iter().find(|place| rustix::fs::access(*place, Access::WRITE_OK).is_ok());
        let shared = Path::new(shared.unwrap_or(SHARED_PLACES[0]));
        let own = std::process::id().cast_signed();
        let is_kept = |dir: &PathBuf| {
            let guardian = dir.to_string_lossy().rsplit('-').nth(1).and_then(|pid| pid.parse().ok());
            guardian.is_some_and(|pid| pid != own && has_name(pid, PROCESS_NAME))
        };
        // The last guardian may have had other rules.
        [&data_dir, shared].into_iter().flat_map(|place| find(&place.join(&name))).filter(|dir| !is_kept(dir)).for_each(|dir| remove(&dir));
        let prefix = if has_other_users { shared } else { &data_dir }.join(format!("{name}{own}-"));
        let ((removals, dirs), (done, is_done)) = (mpsc::sync_channel::<PathBuf>(REMOVALS_MAX), mpsc::sync_channel(0));
        let all = prefix.clone();
        std::thread::Builder::new().name("scripts".into()).spawn(move || {
            dirs.into_iter().for_each(|dir| remove(&dir));
            remove_all(&all);
            drop::<SyncSender<()>>(done);
        })?;
        Ok(Scripts { prefix, dirs: HashMap::new(), kept: HashMap::new(), removals, is_done })
    }

    pub fn prefix(&self) -> &Path {
        &self.prefix
    }

    /// Chooses the path for a directory. Nobody can guess it, and create it first.
    pub fn new_dir(&self) -> PathBuf {
        let mut dir = self.prefix.clone().into_os_string();
        dir.push(uuid::Uuid::new_v4().simple().to_string());
        dir.into()
    }

    pub fn remove_dir(&self, dir: PathBuf) {
        let _ = self.removals.try_send(dir);
    }

    /// Chooses the path for the script of a run.
    pub fn plan(&mut self, token: u64, program: &str, text: &str) -> io::Result<Script> {
        let dir = self.new_dir().into_os_string();
        let path = Path::new(&dir).join(script_name(program)).into_os_string();
        self.dirs.insert(token, dir.clone().into());
        Ok(Script { dir: CString::new(dir.into_vec())?, path: CString::new(path.into_vec())?, text: text.as_bytes().into() })
    }

    pub fn keep(&mut self, token: u64, keeper: Pid) {
        if self.dirs.contains_key(&token) {
            self.kept.insert(keeper, token);
        }
    }

    /// Removes the script of a keeper that has no process left.
    pub fn remove_of(&mut self, keeper: Pid) {
        if let Some(token) = self.kept.remove(&keeper) {
            self.remove(token);
        }
    }

    /// Removes the script of a run, if it has one.
    pub fn remove(&mut self, token: u64) {
        if let Some(dir) = self.dirs.remove(&token) {
            self.remove_dir(dir);
        }
    }

    /// Removes all scripts.
    pub fn finish(self) {
        drop(self.removals);
        let _ = self.is_done.recv_timeout(REMOVALS_WAIT);
    }
}

impl Script {
    /// Writes the file, and leaves it open as [`SCRIPT_FD`]. Allocates nothing, so that a starting child can call it.
    pub fn write(&self) -> rustix::io::Result<()> {
        rustix::fs::mkdir(self.dir.as_c_str(), Mode::RWXU)?;
        let file = rustix::fs::open(self.path.as_c_str(), OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC, Mode::RWXU)?;
        // Node.js takes the type of a script from the nearest package.json above it.
        let dir = rustix::fs::open(self.dir.as_c_str(), OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        rustix::io::write(rustix::fs::openat(&dir, c"package.json", flags, Mode::RUSR)?, b"{}")?;
        let mut rest = &*self.text;
        while !rest.is_empty() {
            rest = rest.split_at(rustix::io::write(&file, rest)?).1;
        }
        let to_read = rustix::fs::open(self.path.as_c_str(), OFlags::RDONLY, Mode::empty())?;
        if to_read.as_raw_fd() == SCRIPT_FD {
            std::mem::forget(to_read);
            return Ok(());
        }
        // SAFETY: the call takes numbers, and the child has a table of descriptors of its own.
        let copied = unsafe { syscalls::syscall!(syscalls::Sysno::dup3, to_read.as_raw_fd(), SCRIPT_FD, 0) };
        copied.map(drop).map_err(|errno| rustix::io::Errno::from_raw_os_error(errno.into_raw()))
    }
}

/// Removes all directories of scripts whose paths begin with `prefix`.
pub(crate) fn remove_all(prefix: &Path) {
    find(prefix).iter().for_each(|dir| remove(dir));
}

fn find(prefix: &Path) -> Vec<PathBuf> {
    let (Some(place), Some(name)) =
        (prefix.parent(), prefix.file_name().filter(|name| name.as_encoded_bytes().starts_with(NAME.as_bytes())))
    else {
        return Vec::new();
    };
    let entries = std::fs::read_dir(place).into_iter().flatten().flatten();
    let ours = entries.filter(|entry| entry.file_name().as_encoded_bytes().starts_with(name.as_encoded_bytes()));
    ours.map(|entry| entry.path()).collect()
}

/// Removes a directory with everything that its run has put there. Does it as its owner: the guardian may have no right to enter it, or
/// more rights than the owner should borrow.
fn remove(dir: &Path) {
    let Ok(is) = dir.symlink_metadata() else { return };
    let _ = as_user(is.uid(), is.gid(), || std::fs::remove_dir_all(dir)); // If it fails, the next guardian tries again.
}

/// Accesses files with the rights of this user. On the main thread, the access must be one that can't hang.
pub(crate) fn as_user<T>(uid: u32, gid: u32, access: impl FnOnce() -> T) -> T {
    // SAFETY: these calls take numbers, and change only this thread. Without the right to change the user, they do nothing.
    let become_user = |uid, gid| unsafe { (libc::setfsuid(uid).cast_unsigned(), libc::setfsgid(gid).cast_unsigned()) };
    let (uid, gid) = become_user(uid, gid);
    let result = access();
    become_user(uid, gid);
    result
}
