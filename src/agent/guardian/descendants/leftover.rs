//! Kills runs that remain after a guardian and its keepers were killed. They then belong to init, and nothing supervises them. The journal
//! has the ids of their main processes. Also finds the processes that an earlier guardian could not kill.

use std::collections::{HashMap, HashSet};
use std::os::unix::fs::MetadataExt;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal};
use serde::{Deserialize, Serialize};

use super::fence::{self, UNKILLABLE_AFTER};
use super::proc_table::{self, Named, Process};

const GONE_POLL: Duration = Duration::from_millis(5);
/// The wait for a run after another one could not be killed. Many such runs must not delay a restart.
const SHORT_WAIT: Duration = Duration::from_millis(50);

/// The result of [`kill_leftover`].
#[derive(Serialize, Deserialize, Debug, Clone, Copy, PartialEq, Eq)]
pub enum Leftover {
    /// No process of the run was alive.
    Gone,
    /// Processes of the run were alive. They were killed and are gone.
    Killed,
    /// The guardian has not killed the run: it runs nothing as the users of these processes, or did not respond.
    Remains,
    /// This process can't be killed: it hangs in the kernel, or belongs to another user.
    Survives(Named),
}

/// Ensures that the processes of an earlier run are dead (PROTOCOL E2). `pid` and `start_time_ticks` come from `Spawned`, so an
/// unrelated process with the same pid is not killed. Blocks up to 2 s.
///
/// Call it only while no other guardian uses the data directory, and only on the same boot. After a reboot, nothing is left.
pub fn kill_leftover(pid: u32, start_time_ticks: u64) -> Leftover {
    Leftovers::default().kill(pid, start_time_ticks, |_| true)
}

/// Kills earlier runs, one after the other.
#[derive(Default)]
pub(crate) struct Leftovers {
    /// The processes that the last guardian could not kill: the id of their main process, their own id, and their start time.
    survivors: Vec<[u64; 3]>,
    is_impatient: bool,
    /// By id and start time. Thousands of requests may name one process.
    results: HashMap<(u32, u64), Leftover>,
}

impl Leftovers {
    /// Reads the notes of the last guardian in its lock file.
    pub fn of(notes: &str) -> Leftovers {
        let numbers = |line: &str| line.split(' ').map(|number| number.parse().ok()).collect::<Option<Vec<u64>>>()?.try_into().ok();
        Leftovers { survivors: notes.lines().filter_map(numbers).collect(), ..Leftovers::default() }
    }

    /// A line for the lock file, about a process that can't be killed.
    pub(crate) fn note(main: Pid, survivor: &Process) -> String {
        format!("{} {} {}\n", main.as_raw_nonzero(), survivor.pid, survivor.start_time_ticks)
    }

    /// Like [`kill_leftover`], but kills only processes of users for which `is_allowed` is true.
    pub fn kill(&mut self, pid: u32, start_time_ticks: u64, is_allowed: impl Fn(u32) -> bool) -> Leftover {
        let known = self.results.get(&(pid, start_time_ticks)).copied();
        let result = known.unwrap_or_else(|| self.kill_anew(pid, start_time_ticks, is_allowed));
        self.results.insert((pid, start_time_ticks), result);
        result
    }

    fn kill_anew(&mut self, pid: u32, start_time_ticks: u64, is_allowed: impl Fn(u32) -> bool) -> Leftover {
        let Some(group) = i32::try_from(pid).ok().filter(|group| *group > 1) else { return Leftover::Gone };
        let noted = self.survivors.iter().filter(|[main, _, since]| *main == u64::from(pid) && *since >= start_time_ticks);
        let is_alive = |process: &Process, since: u64| !process.is_dead && process.start_time_ticks == since;
        let mut noted = noted.filter_map(|[_, id, since]| proc_table::process(i32::try_from(*id).ok()?).filter(|is| is_alive(is, *since)));
        if let Some(survivor) = noted.next() {
            return Leftover::Survives(survivor.named());
        }
        if !is_ours(group, start_time_ticks) {
            return Leftover::Gone;
        }
        let until = Instant::now() + if self.is_impatient { SHORT_WAIT } else { UNKILLABLE_AFTER };
        let may_kill = |process: &Process| std::fs::metadata(format!("/proc/{}", process.pid)).map_or(true, |is| is_allowed(is.uid()));
        let mut sessions = HashSet::new();
        loop {
            let (own, foreign): (Vec<Process>, Vec<Process>) = members(group, &mut sessions).into_iter().partition(may_kill);
            match (own.first(), foreign.first()) {
                (None, None) => return Leftover::Killed,
                (None, Some(_)) => return Leftover::Remains,
                (Some(survivor), _) if Instant::now() >= until => {
                    self.is_impatient = true;
                    return Leftover::Survives(survivor.named());
                }
                _ if foreign.is_empty() => own.iter().for_each(|process| _ = fence::kill(process, Pid::from_raw(process.session))),
                _ => own.iter().for_each(|process| _ = fence::send(process, Signal::KILL)),
            }
            std::thread::sleep(GONE_POLL);
        }
    }
}

/// Whether this process group belongs to the run. If its main process is alive, the start time shows that.
///
/// The kernel does not reuse the number of a group that has members. So if the main process is gone, the group belongs to the run, or to a
/// later process with the same pid that is gone, too. The members show which: those of the run did not start earlier, and are in the
/// session of a dead keeper that did not lead the group.
fn is_ours(group: i32, start_time_ticks: u64) -> bool {
    if let Some(main) = proc_table::process(group)
        && (!main.is_dead || main.start_time_ticks != start_time_ticks)
    {
        return main.start_time_ticks == start_time_ticks && main.group == group;
    }
    let is_from_dead_keeper =
        |member: Process| member.start_time_ticks >= start_time_ticks && member.session != group && !is_led(member.session);
    proc_table::processes().find(|process| process.group == group && !process.is_dead).is_some_and(is_from_dead_keeper)
}

fn is_led(session: i32) -> bool {
    session == 0 || proc_table::process(session).is_some_and(|leader| !leader.is_dead)
}

/// The living processes of the run with this group: the group, its descendants, and the sessions that the run has for itself. Those are
/// added to `sessions`, so that their members are still found when their parents are dead.
fn members(group: i32, sessions: &mut HashSet<i32>) -> Vec<Process> {
    let mut others: Vec<Process> = proc_table::processes().filter(|process| !process.is_dead).collect();
    let (mut found, mut pids) = (Vec::new(), HashSet::new());
    loop {
        let belongs =
            |process: &mut Process| process.group == group || sessions.contains(&process.session) || pids.contains(&process.parent);
        let more: Vec<Process> = others.extract_if(.., belongs).collect();
        if more.is_empty() {
            return found;
        }
        pids.extend(more.iter().map(|process| process.pid));
        sessions.extend(more.iter().filter(|it| it.session == it.pid || it.group == group && !is_led(it.session)).map(|it| it.session));
        found.extend(more);
    }
}
