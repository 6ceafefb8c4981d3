//! The files `$CHRONO_FLOW_VALUES`. Each run has an empty directory that only its user can enter, and may create the file there.
//!
//! Most runs don't, and cost two calls of lstat(2): the directory still has the time that it was given, so the next run of that user gets
//! it. Only a local file system answers that from memory. As with `scripts`, the guardian leaves all other disk access to others: the
//! starting child creates the directory, and a thread reads the file. The directories are named and removed like those of scripts.

use std::collections::{HashMap, VecDeque};
use std::ffi::CString;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::mpsc::{self, Receiver, Sender};

use rustix::fs::{AtFlags, CWD, FileType, Mode, OFlags, Timespec, Timestamps};
use rustix::io::Errno;
use rustix::process::{Signal, getpid, kill_process};

use crate::guardian::messages::SpawnOrder;
use crate::output::mask;
use crate::users::User;
use chrono_flow_model::flows::values::VALUES_VARIABLE;
use chrono_flow_model::limits::VALUES_BYTES_MAX;
use chrono_flow_model::time::SECOND_MS;
use chrono_flow_model::{EnvValue, Usage, Values};
use chrono_flow_platform::os::clock::{Moment, boottime_ms};

use super::scripts::{Scripts, as_user};

/// The numbers of ext4, XFS, Btrfs, ZFS, F2FS, tmpfs and overlayfs in statfs(2).
const LOCAL_FILE_SYSTEMS: [u32; 7] = [0xef53, 0x5846_5342, 0x9123_683e, 0x2fc1_2fc1, 0xf2f5_2010, 0x0102_1994, 0x794c_7630];
/// Further directories without a run are removed.
const IDLE_MAX: usize = 256;
/// An older directory gets no new run, because programs that clean /tmp remove old ones.
const AGE_S_MAX: u64 = 600;
/// The time of a new directory lies this far back, so any change gives it another one.
const BACKDATED_S: i64 = 10;
const READ_WAIT_MS: u64 = 60_000;

/// The values of a run, or the reason why they can't be used.
type Written = Result<Values, String>;

struct Dir {
    path: PathBuf,
    /// User and group. None without `--run-as`.
    owner: Option<(u32, u32)>,
    modified_s: i64,
}

/// The place for the values of one run. The token is part of the file's name, because a daemon of an earlier run may write there too.
struct ValuesFile {
    token: u64,
    dir: Dir,
    secrets: Vec<String>,
}

/// The part of a start that concerns values.
pub(crate) struct ValuesPlan {
    /// `CHRONO_FLOW_VALUES=…`
    pub variable: CString,
    /// A directory to create, and its time.
    new_dir: Option<(CString, i64)>,
}

/// A run whose processes are gone, and whose end waits for the thread.
struct Reading {
    token: u64,
    usage: Option<Usage>,
    dir: PathBuf,
    until_boot_ms: u64,
}

/// The files of this guardian's runs.
pub(crate) struct ValueFiles {
    is_local: bool,
    places: HashMap<u64, ValuesFile>,
    idle: VecDeque<Dir>,
    /// In the order of the thread. Each keeps a slot of the worker, which limits the channels.
    reading: VecDeque<Reading>,
    to_read: Sender<ValuesFile>,
    read: Receiver<(u64, Written)>,
}

impl ValueFiles {
    pub fn new(scripts: &Scripts) -> io::Result<ValueFiles> {
        let file_system = rustix::fs::statfs(scripts.prefix().with_file_name(""));
        let is_local = file_system.is_ok_and(|is| LOCAL_FILE_SYSTEMS.contains(&(is.f_type as u32)));
        let ((to_read, places), (results, read)) = (mpsc::channel::<ValuesFile>(), mpsc::channel());
        std::thread::Builder::new().name("values".into()).spawn(move || {
            for place in places {
                let _ = results.send((place.token, place.values()));
                let _ = kill_process(getpid(), Signal::CHILD); // Wakes the guardian, and needs no descriptor.
            }
        })?;
        Ok(ValueFiles { is_local, places: HashMap::new(), idle: VecDeque::new(), reading: VecDeque::new(), to_read, read })
    }

    /// Chooses the path for the values of a run.
    pub fn plan(&mut self, order: &SpawnOrder<'_>, user: Option<&User>, scripts: &Scripts) -> io::Result<ValuesPlan> {
        let (owner, now_s) = (user.map(|user| (user.uid, user.gid)), Moment::now().wall.0 / SECOND_MS);
        let (dir, new_dir) = match self.take_idle(owner, now_s, scripts) {
            Some(dir) => (dir, None),
            None => {
                let dir = Dir { path: scripts.new_dir(), owner, modified_s: now_s - BACKDATED_S };
                let new_dir = (CString::new(dir.path.as_os_str().as_bytes())?, dir.modified_s);
                (dir, Some(new_dir))
            }
        };
        let secrets = order.env.iter().filter(|(name, _)| order.spec.env.get(*name).is_some_and(EnvValue::is_secret));
        let place = ValuesFile { token: order.token, dir, secrets: secrets.map(|(_, value)| (*value).to_owned()).collect() };
        let variable = [VALUES_VARIABLE.as_bytes(), b"=", place.dir.path.as_os_str().as_bytes(), b"/", place.name().as_bytes()].concat();
        self.places.insert(order.token, place);
        Ok(ValuesPlan { variable: CString::new(variable)?, new_dir })
    }

    fn take_idle(&mut self, owner: Option<(u32, u32)>, now_s: i64, scripts: &Scripts) -> Option<Dir> {
        loop {
            let dir = self.idle.remove(self.idle.iter().rposition(|dir| dir.owner == owner)?)?;
            if dir.modified_s.abs_diff(now_s) <= AGE_S_MAX && dir.is_untouched() {
                return Some(dir);
            }
            scripts.remove_dir(dir.path);
        }
    }

    /// Forgets a run that never became its command.
    pub fn discard(&mut self, token: u64, scripts: &Scripts) {
        if let Some(place) = self.places.remove(&token) {
            scripts.remove_dir(place.dir.path);
        }
    }

    /// The processes of a run are gone. Returns false if it surely has no values. Otherwise [`ValueFiles::next_read`] returns it later.
    pub fn begin_read(&mut self, token: u64, usage: Option<Usage>, scripts: &Scripts) -> bool {
        let Some(place) = self.places.remove(&token) else { return false };
        if self.is_local && place.dir.is_untouched() {
            self.idle.push_back(place.dir);
            self.idle.drain(..self.idle.len().saturating_sub(IDLE_MAX)).for_each(|dir| scripts.remove_dir(dir.path));
            return false;
        }
        self.reading.push_back(Reading { token, usage, dir: place.dir.path.clone(), until_boot_ms: boottime_ms() + READ_WAIT_MS });
        let _ = self.to_read.send(place); // Without the thread, the wait ends by its limit.
        true
    }

    /// The next run whose file is read, or has taken too long.
    pub fn next_read(&mut self, scripts: &Scripts) -> Option<(u64, Option<Usage>, Written)> {
        let first = self.reading.front()?;
        let written = match self.read.try_iter().find(|(token, _)| *token == first.token) {
            Some((_, written)) => written,
            None if boottime_ms() < first.until_boot_ms => return None,
            None => Err(format!("its disk has not responded for {} s", READ_WAIT_MS / 1000)),
        };
        let Reading { token, usage, dir, .. } = self.reading.pop_front()?;
        scripts.remove_dir(dir);
        Some((token, usage, written))
    }

    pub fn next_due_boot_ms(&self) -> Option<u64> {
        self.reading.front().map(|first| first.until_boot_ms)
    }
}

impl ValuesPlan {
    /// Allocates nothing, so that a starting child can call it. A full disk must not stop commands that write no values, so errors are left
    /// to those that do.
    pub fn create_dir(&self) {
        if let Some((path, modified_s)) = &self.new_dir
            && rustix::fs::mkdir(path.as_c_str(), Mode::RWXU).is_ok()
        {
            let time = Timespec { tv_sec: *modified_s, tv_nsec: 0 };
            let times = Timestamps { last_access: time, last_modification: time };
            let _ = rustix::fs::utimensat(CWD, path.as_c_str(), &times, AtFlags::SYMLINK_NOFOLLOW);
        }
    }
}

impl Dir {
    fn is_untouched(&self) -> bool {
        self.path.symlink_metadata().is_ok_and(|is| {
            is.is_dir() && self.is_owner(is.uid()) && (is.mode() & 0o777, is.mtime(), is.mtime_nsec()) == (0o700, self.modified_s, 0)
        })
    }

    fn is_owner(&self, uid: u32) -> bool {
        self.owner.is_none_or(|(owner, _)| owner == uid)
    }
}

impl ValuesFile {
    fn name(&self) -> String {
        format!("values-{}", self.token)
    }

    fn values(&self) -> Written {
        // Without this look, a run that wrote nothing would fail when no descriptor is left, or when its user can't enter /tmp.
        if rustix::fs::lstat(self.dir.path.join(self.name())).is_err_and(|error| error == Errno::NOENT) {
            return Ok(Values::new());
        }
        match self.dir.owner.map_or_else(|| self.read(), |(uid, gid)| as_user(uid, gid, || self.read())) {
            Ok(bytes) => mask::read_values(&bytes, &self.secrets),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Values::new()),
            Err(error) if error.raw_os_error() == Some(libc::ELOOP) => Err("it is a symbolic link. Copy the file instead".into()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Reads up to one byte more than the limit.
    fn read(&self) -> io::Result<Vec<u8>> {
        let flags = OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let dir = rustix::fs::open(&self.dir.path, flags | OFlags::PATH | OFlags::DIRECTORY, Mode::empty())?;
        let file = rustix::fs::openat(&dir, self.name(), flags | OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY, Mode::empty())?;
        let is = rustix::fs::fstat(&file)?;
        if FileType::from_raw_mode(is.st_mode) != FileType::RegularFile {
            return Err(io::Error::other("it is not a regular file"));
        }
        if !self.dir.is_owner(is.st_uid) || !self.dir.is_owner(rustix::fs::fstat(&dir)?.st_uid) {
            return Err(io::Error::other("it does not belong to the user of the job"));
        }
        let mut bytes = Vec::new();
        File::from(file).take(VALUES_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}
