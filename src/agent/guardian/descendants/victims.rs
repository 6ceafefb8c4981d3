//! When memory runs out, the kernel must kill commands, and not the server. It picks the largest process, and a run may have many small
//! ones. So the processes of each run get a higher `oom_score_adj`, which their later children inherit.
//!
//! A child can't set that before its exec: it shares the value with the guardian, whose memory it uses. So the guardian sets it afterwards.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;

use rustix::process::Pid;

use super::proc_table;

/// Shorter runs cost nothing. In this time, a run can't take much memory.
const AFTER_MS: u64 = 10;
/// Commands get this much more than the server, up to the maximum of the kernel. Each then counts as half of all memory larger. A
/// higher value would let the kernel kill all commands before any other process that has really used up the memory.
const RAISED_BY: i32 = 500;
const SCORE_MAX: i32 = 1_000;

pub(crate) struct Victims {
    own_score: String,
    /// The runs that still have the score of the server, by token: when it is raised, and their keepers.
    waiting: BTreeMap<u64, (u64, Pid)>,
    /// By token: the number of processes that the kernel had killed before the run.
    kills_before: BTreeMap<u64, u64>,
}

impl Victims {
    pub fn new() -> Victims {
        let own_score = fs::read_to_string("/proc/self/oom_score_adj").unwrap_or_default();
        Victims { own_score, waiting: BTreeMap::new(), kills_before: BTreeMap::new() }
    }

    /// The main process must have left the memory of the guardian.
    pub fn add(&mut self, token: u64, keeper: Pid, now_boot_ms: u64) {
        self.waiting.insert(token, (now_boot_ms + AFTER_MS, keeper));
    }

    pub fn remove(&mut self, token: u64) {
        self.waiting.remove(&token);
        self.kills_before.remove(&token);
    }

    pub fn next_due_boot_ms(&self) -> Option<u64> {
        self.waiting.values().map(|(at, _)| *at).min()
    }

    /// `as_user` runs its last argument with the rights of a user and a group on files.
    pub fn raise_due(&mut self, now_boot_ms: u64, as_user: impl Fn(u32, u32, &dyn Fn())) {
        let kills = std::cell::LazyCell::new(kills);
        let raised = (self.own_score.trim().parse().unwrap_or(0) + RAISED_BY).clamp(RAISED_BY, SCORE_MAX).to_string();
        for (token, (_, keeper)) in self.waiting.extract_if(.., |_, (at, _)| *at <= now_boot_ms) {
            self.kills_before.extend(kills.map(|kills| (token, kills)));
            // The walk visits a process before it lists the children. So each one is either listed, or inherits the new score.
            proc_table::walk(
                keeper,
                |_| false,
                |process| {
                    let path = format!("/proc/{}/oom_score_adj", process.pid);
                    // A command may have chosen its score. If the write fails, the process has ended, or belongs to another user.
                    if let Ok(file) = fs::metadata(&path)
                        && fs::read_to_string(&path).is_ok_and(|score| score == self.own_score)
                    {
                        as_user(file.uid(), file.gid(), &|| drop(fs::write(&path, &raised)));
                    }
                },
            );
        }
    }

    /// Whether the kernel has killed any process for memory during this run.
    pub fn has_killed_during(&self, token: u64) -> bool {
        self.kills_before.get(&token).is_some_and(|before| kills() > Some(*before))
    }
}

/// Counts the kills of the whole machine, also those for the limit of a control group.
fn kills() -> Option<u64> {
    fs::read_to_string("/proc/vmstat").ok()?.lines().find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok())
}
