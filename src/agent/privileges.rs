//! Separates the rights if commands run as other users. The guardian keeps the right to change the user. The rest of the server, which uses
//! the network, gives it up before it opens its first file. So it never depends on files that it can't open later.
//!
//! The server can be started as root, or as an ordinary user with three capabilities (`AmbientCapabilities=` of systemd).

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Context, Result, anyhow, bail, ensure};
use rustix::process::geteuid;
use rustix::thread::{CapabilitySet, CapabilitySets, set_capabilities};

use chrono_flow_platform::os::privacy;

use super::guardian::{Guardian, Setuid, Waiting};
use super::users::{RunAs, User, Users, can_become_others};

const SUID_DUMPABLE: &str = "/proc/sys/fs/suid_dumpable";

/// Starts the guardian, which keeps the current rights. If commands run as other users, this process gives up its own rights. Must be
/// called first, while the process has one thread.
///
/// `own` is the user that a server started as root changes to. None means the owner of the data directory.
pub fn begin(run_as: &[RunAs], own: Option<&str>, data_dir: &Path) -> Result<Waiting> {
    begin_with(run_as, own, None, data_dir)
}

/// Like [`begin`], with a choice whether setuid programs work in commands. None means the default.
pub fn begin_with(run_as: &[RunAs], own: Option<&str>, setuid: Option<Setuid>, data_dir: &Path) -> Result<Waiting> {
    let exe = Path::new("/proc/self/exe");
    if setuid == Some(Setuid::Allowed) && rustix::thread::no_new_privs() == Ok(true) {
        log::warn!(
            "--allow-setuid has no effect, because this process was started without the right to gain privileges. Change \
             NoNewPrivileges= of its systemd unit, or no-new-privileges of its container"
        );
    }
    let setuid = setuid.unwrap_or_else(|| Setuid::unless_run_as(run_as));
    if run_as.is_empty() {
        ensure!(own.is_none(), "--user needs --run-as, which allows commands to run as other users");
        return Ok(Guardian::start_with(exe, run_as, setuid)?);
    }
    let (me, can_become_others) = (geteuid(), can_become_others());
    let users = Users::of(run_as).map_err(|why| anyhow!("--run-as: {why}"))?;
    if let Some(other) = users.all().find(|user| !can_become_others && user.uid != me.as_raw()) {
        bail!(
            "--run-as contains the user `{}`, but this server can't start commands as another user. Start it as root, or with the \
             capabilities CAP_SETUID, CAP_SETGID and CAP_KILL",
            other.name
        );
    }
    // With 1, the user of a command could read a process that is about to become the command, and still shares the guardian's memory.
    let is_open = std::fs::read_to_string(SUID_DUMPABLE).is_ok_and(|value| value.trim() == "1");
    ensure!(!is_open, "--run-as is not safe while {SUID_DUMPABLE} is 1. Set it to 0 or 2");
    let successor = if me.is_root() { Some(successor(own, data_dir)?) } else { None };
    ensure!(own.is_none() || successor.is_some(), "--user works only if you start the server as root");
    let guardian = Guardian::start_with(exe, run_as, setuid)?;
    if let Some(user) = &successor {
        become_user(user).with_context(|| format!("can't switch to the user `{}`", user.name))?;
        log::info!("the server now runs as the user `{}`. Only its guardian can start commands as other users", user.name);
    }
    set_capabilities(None, CapabilitySets { effective: NONE, permitted: NONE, inheritable: NONE }).context("can't give up capabilities")?;
    privacy::hide_memory(); // A change of the user may have undone it.
    Ok(guardian)
}

const NONE: CapabilitySet = CapabilitySet::empty();

/// The user that a server started as root changes to.
fn successor(own: Option<&str>, data_dir: &Path) -> Result<User> {
    let user = match own {
        Some(name) => User::named(name).map_err(|why| anyhow!("--user: {why}"))?,
        None => {
            let owner = data_dir.metadata().map_or(0, |is| is.uid());
            User::with_id(owner).with_context(|| format!("{} belongs to user {owner}, who has no name", data_dir.display()))?
        }
    };
    ensure!(
        user.uid != 0,
        "with --run-as, the server itself does not run as root. Choose its user with --user, or change the owner of the data \
         directory {} to that user",
        data_dir.display()
    );
    Ok(user)
}

/// Changes the user of a process with one thread.
fn become_user(user: &User) -> std::io::Result<()> {
    let checked = |result| if result == 0 { Ok(()) } else { Err(std::io::Error::last_os_error()) };
    // SAFETY: the length of the list of groups is correct, and the other calls take numbers.
    unsafe {
        checked(libc::setgroups(user.groups.len(), user.groups.as_ptr()))?;
        checked(libc::setresgid(user.gid, user.gid, user.gid))?;
        checked(libc::setresuid(user.uid, user.uid, user.uid))
    }
}
