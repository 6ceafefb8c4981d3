//! Kills process groups and all descendants of the guardian.

use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, getpgrp, getpid, kill_process, kill_process_group, test_kill_process_group, wait};

use super::proc_table;

/// The pause between two rounds of killing. It doubles from the first limit to the second.
const ROUND_PAUSE_MS: (u64, u64) = (1, 64);
/// A read of /proc is not a snapshot, so a process can be missed. Only after this many rounds is it certain that just harmless processes
/// are left.
const ROUNDS_HARMLESS: u32 = 8;

/// Kills these groups and all descendants of this process. Returns when no child is left. It never gives up: if a process can't be killed
/// because it hangs in the kernel, the guardian stays and keeps the lock. Only `harmless` processes, which never run a command, may remain.
pub(super) fn end_everything(groups: impl Iterator<Item = Pid>, harmless: &[Pid]) {
    for group in groups {
        kill_group(group);
    }
    let mut pause_ms = ROUND_PAUSE_MS.0;
    let mut rounds_harmless = 0;
    while !reap_all() {
        rounds_harmless = if kill_descendants(harmless) { 0 } else { rounds_harmless + 1 };
        if !harmless.is_empty() && rounds_harmless == ROUNDS_HARMLESS {
            return;
        }
        std::thread::sleep(Duration::from_millis(pause_ms));
        pause_ms = (pause_ms * 2).min(ROUND_PAUSE_MS.1);
    }
}

/// Sends SIGTERM to a group. Also sends SIGCONT, because a stopped process does not handle signals.
pub(super) fn terminate_group(group: Pid) {
    // An error does not matter. The group may be gone, or have a process of another user. The caller checks separately whether it is gone.
    let _ = kill_process_group(group, Signal::TERM);
    let _ = kill_process_group(group, Signal::CONT);
}

/// Sends SIGKILL to a group.
pub(super) fn kill_group(group: Pid) {
    let _ = kill_process_group(group, Signal::KILL);
}

/// Whether the group has a process, including zombies.
pub(super) fn group_exists(group: Pid) -> bool {
    test_kill_process_group(group) != Err(Errno::SRCH)
}

/// Reaps all children that have ended. Returns true if no child is left.
fn reap_all() -> bool {
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some(_)) | Err(Errno::INTR) => {}
            Ok(None) => return false,
            Err(_) => return true, // ECHILD: wait has no other error for these arguments.
        }
    }
}

/// Kills all descendants, and also their groups: members of a group can't escape its kill by forking. Returns true if there were any that
/// are not harmless.
fn kill_descendants(harmless: &[Pid]) -> bool {
    let own_group = getpgrp();
    let mut has_harmful = false;
    for process in proc_table::living_descendants(getpid().as_raw_nonzero().get()) {
        if let Some(group) = Pid::from_raw(process.group).filter(|group| *group != own_group) {
            kill_group(group);
        }
        if let Some(pid) = Pid::from_raw(process.pid) {
            let _ = kill_process(pid, Signal::KILL);
            has_harmful |= !harmless.contains(&pid);
        }
    }
    has_harmful
}
