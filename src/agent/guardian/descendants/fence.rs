//! Sends signals to processes that were found in /proc, and kills all descendants of this process.
//!
//! A process group lies within one session, and each keeper leads a session. So the group of a run's process has only processes of that
//! run, or its keeper. A signal to the group also reaches members that fork at that moment.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitOptions, getpid, kill_process, kill_process_group, pidfd_open, pidfd_send_signal, wait,
};

use super::proc_table::{self, Process};

/// A process that is alive this long after its SIGKILL can't be killed: it belongs to another user, or hangs in the kernel.
pub(crate) const UNKILLABLE_AFTER: Duration = Duration::from_secs(2);
/// A process that can't be killed may start others without end. The fence gives up after this time.
const FENCE_MAX: Duration = Duration::from_secs(8);
/// The pause between two rounds of killing. It doubles from the first limit to the second.
pub(crate) const ROUND_PAUSE_MS: (u64, u64) = (1, 64);

/// Kills all descendants of this process, which is a subreaper. Returns when no child is left, or returns those that can't be killed.
pub(crate) fn end_everything() -> Vec<Process> {
    let (me, began) = (getpid(), Instant::now());
    let (mut killed, mut progress_at) = (HashSet::new(), began);
    let mut pause_ms = ROUND_PAUSE_MS.0;
    while !reap_all() {
        let found = proc_table::walk(
            me,
            |_| false,
            |process| {
                if kill(process, Some(me)) && killed.insert((process.pid, process.start_time_ticks)) {
                    progress_at = Instant::now();
                }
            },
        );
        if found.is_whole && progress_at.elapsed() >= UNKILLABLE_AFTER || began.elapsed() >= FENCE_MAX {
            return found.living;
        }
        std::thread::sleep(Duration::from_millis(pause_ms));
        pause_ms = if found.is_whole { (pause_ms * 2).min(ROUND_PAUSE_MS.1) } else { ROUND_PAUSE_MS.0 };
    }
    Vec::new()
}

/// Sends one SIGTERM to each of these processes, through their groups. Also sends SIGCONT, because a stopped process does not handle
/// signals. The group `spared` itself gets no signal.
pub(crate) fn terminate(processes: &[Process], spared: Pid) {
    let mut groups = HashSet::new();
    for process in processes {
        match group_of(process, Some(spared)) {
            None => drop([Signal::TERM, Signal::CONT].map(|signal| send(process, signal))),
            Some(group) if groups.contains(&group) => {}
            // The id of a group is not reused while it has a member, so this needs a member that is still there.
            Some(group) if again(process).is_some_and(|now| now.group == process.group) => {
                groups.insert(group);
                // An error does not matter. The caller checks separately whether the processes are gone.
                let _ = [Signal::TERM, Signal::CONT].map(|signal| kill_process_group(group, signal));
            }
            Some(_) => {}
        }
    }
}

/// Sends SIGKILL to a process, and to its group unless that is `spared`. Returns whether the process has got it.
pub(crate) fn kill(process: &Process, spared: Option<Pid>) -> bool {
    let Some(killed) = send(process, Signal::KILL) else { return false };
    if let Some(group) = group_of(&killed, spared) {
        let _ = kill_process_group(group, Signal::KILL);
    }
    true
}

/// Sends a signal to this process, and never to a later one with the same id. Returns its current state if it has got the signal.
pub(crate) fn send(process: &Process, signal: Signal) -> Option<Process> {
    let pid = Pid::from_raw(process.pid)?;
    let handle = pidfd_open(pid, PidfdFlags::empty());
    let now = again(process)?;
    match handle {
        Ok(handle) => pidfd_send_signal(handle, signal),
        // Before Linux 5.3, and in some sandboxes. Linux goes through all other ids before it reuses one, so the check above suffices.
        Err(_) => kill_process(pid, signal),
    }
    .ok()
    .map(|()| now)
}

/// Reads a process again. None if it is gone, even if another one has its id.
fn again(process: &Process) -> Option<Process> {
    proc_table::process(process.pid).filter(|now| now.start_time_ticks == process.start_time_ticks)
}

fn group_of(process: &Process, spared: Option<Pid>) -> Option<Pid> {
    // For kill(2), group 1 means all processes.
    (process.group > 1).then(|| Pid::from_raw(process.group)).flatten().filter(|group| Some(*group) != spared)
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

#[cfg(test)]
mod tests {
    use std::os::unix::process::{CommandExt, ExitStatusExt};

    use super::*;

    #[test]
    fn a_later_process_with_the_same_id_gets_no_signal() {
        let mut child = std::process::Command::new("sleep").arg("1000").process_group(0).spawn().unwrap();
        let process = proc_table::process(child.id() as i32).unwrap();
        let mut earlier = process;
        earlier.start_time_ticks -= 1;
        terminate(&[earlier], getpid());
        assert!(!kill(&earlier, None));
        assert!(send(&process, Signal::VTALARM).is_some());
        assert_eq!(child.wait().unwrap().signal(), Some(libc::SIGVTALRM));
    }
}
