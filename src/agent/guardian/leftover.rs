//! Kills runs that remain after a guardian was killed. They then belong to init, and nothing supervises them. The journal has their process
//! ids.

use std::os::unix::fs::MetadataExt;
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process_group};
use serde::{Deserialize, Serialize};

use super::proc_table::{self, Process};

/// How long to wait until a killed group is gone.
const GONE_WAIT: Duration = Duration::from_secs(5);
const GONE_POLL: Duration = Duration::from_millis(5);

/// The result of [`kill_leftover`].
#[derive(Serialize, Deserialize, Debug, Clone, Copy, PartialEq, Eq)]
pub enum Leftover {
    /// No process of the run was alive.
    Gone,
    /// The group was alive. It was killed and is gone.
    Killed,
    /// The group is not gone: a process still hangs in the kernel after 5 s, or belongs to another user.
    Remains,
}

/// Ensures that the process group of an earlier run is dead (PROTOCOL E2). `pid` and `start_time_ticks` come from [`super::Spawned`], so an
/// unrelated process with the same pid is not killed. Blocks up to 5 s.
///
/// Call it only while no other guardian uses the data directory, and only on the same boot. After a reboot, nothing is left.
pub fn kill_leftover(pid: u32, start_time_ticks: u64) -> Leftover {
    let Some(group) = i32::try_from(pid).ok().and_then(Pid::from_raw) else { return Leftover::Gone };
    if !is_ours(group, start_time_ticks) {
        return Leftover::Gone;
    }
    let started = Instant::now();
    while started.elapsed() < GONE_WAIT {
        if kill_process_group(group, Signal::KILL) == Err(Errno::PERM) {
            break;
        }
        if living_members(group).next().is_none() {
            return Leftover::Killed;
        }
        std::thread::sleep(GONE_POLL);
    }
    Leftover::Remains
}

/// Whether this process group belongs to the run. If its main process is alive, the start time shows that.
///
/// The kernel does not reuse the number of a group that has members. So if the main process is gone, the group belongs to the run, or to a
/// later process with the same pid that is gone, too. The members show which: those of the run did not start earlier, and are in the
/// session of a dead guardian that did not lead the group.
fn is_ours(group: Pid, start_time_ticks: u64) -> bool {
    let number = group.as_raw_nonzero().get();
    if let Some(main) = proc_table::process(number)
        && (!main.is_dead || main.start_time_ticks != start_time_ticks)
    {
        return main.start_time_ticks == start_time_ticks && main.group == number;
    }
    let is_from_dead_guardian = |member: Process| {
        let is_led = proc_table::process(member.session).is_some();
        member.start_time_ticks >= start_time_ticks && member.session != number && !is_led
    };
    living_members(group).next().is_some_and(is_from_dead_guardian)
}

/// The users of the processes in a group.
pub(super) fn owners(group: u32) -> impl Iterator<Item = u32> {
    let group = i32::try_from(group).ok().and_then(Pid::from_raw);
    let members = group.into_iter().flat_map(living_members);
    members.filter_map(|member| std::fs::metadata(format!("/proc/{}", member.pid)).ok()).map(|is| is.uid())
}

fn living_members(group: Pid) -> impl Iterator<Item = Process> {
    let number = group.as_raw_nonzero().get();
    proc_table::processes().filter(move |process| process.group == number && !process.is_dead)
}
