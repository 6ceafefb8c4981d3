//! A simulated guardian with its processes, in virtual time. It has exactly the guarantees of `agent::guardian`.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};

use chrono_flow_agent::runs::{Ending, Exit, Launch, Token};
use chrono_flow_model::Epoch;

use crate::random::Random;

const SIGTERM: i32 = 15;
const SIGKILL: i32 = 9;

pub enum Order {
    Spawn { token: Token, launch: Arc<Launch>, epoch: Epoch, not_after_ms: i64 },
    Stop { token: Token, grace_ms: u64, why: Ending },
    SetLease { permit_end_ms: i64, lease_end_ms: i64 },
}

#[derive(Clone, Copy, Debug)]
pub enum Notice {
    Spawned {
        token: Token,
    },
    TooLate {
        token: Token,
    },
    /// Only for later workers.
    Stopping {
        token: Token,
        why: Ending,
    },
    Exited {
        token: Token,
        exit: Exit,
    },
    GroupGone {
        token: Token,
    },
}

pub struct Process {
    pub launch: Arc<Launch>,
    ends_at_ms: i64,
    exit: Exit,
    /// How long children outlive the main process.
    lingers_ms: i64,
    pub kill_at_ms: Option<i64>,
    ignores_term: bool,
    has_exited: bool,
    seen_exit: Arc<OnceLock<Exit>>,
}

/// All times are the BOOTTIME of the machine.
pub struct Guardian {
    orders: VecDeque<(i64, Order)>,
    pub notices: VecDeque<(i64, Notice)>,
    permit_end_ms: i64,
    lease_end_ms: i64,
    is_lease_end_handled: bool,
    /// It was killed. Its processes continue, and nobody is notified.
    pub is_dead: bool,
    pub processes: BTreeMap<Token, Process>,
    /// Its runs outlive their worker by this time.
    pub keep_ms: u64,
    pub kept: BTreeMap<Token, KeptRun>,
}

/// The notes about a run for later workers.
pub struct KeptRun {
    pub launch: Arc<Launch>,
    pub time_out_ms: Option<i64>,
    pub notices: Vec<Notice>,
}

/// A process that has started.
pub struct Started {
    pub launch: Arc<Launch>,
    pub epoch: Epoch,
    /// Set when it exits.
    pub exit: Arc<OnceLock<Exit>>,
}

impl Default for Guardian {
    fn default() -> Guardian {
        Guardian {
            orders: VecDeque::new(),
            notices: VecDeque::new(),
            permit_end_ms: i64::MIN,
            lease_end_ms: i64::MIN,
            is_lease_end_handled: true,
            is_dead: false,
            processes: BTreeMap::new(),
            keep_ms: 0,
            kept: BTreeMap::new(),
        }
    }
}

/// Parses a command: duration in milliseconds, percentage of failures, bytes of output. All jobs without a command have one habit.
pub fn habit(launch: &Launch) -> [u64; 3] {
    let mut numbers = launch.spec.command.as_deref().unwrap_or("200 20 0").split(' ').map(|number| number.parse().expect("a habit"));
    std::array::from_fn(|_| numbers.next().expect("three numbers"))
}

impl Guardian {
    pub fn order(&mut self, boot_ms: i64, random: &mut Random, order: Order) {
        let due_ms = boot_ms + random.below(3) as i64;
        let due_ms = self.orders.back().map_or(due_ms, |(last, _)| due_ms.max(*last));
        self.orders.push_back((due_ms, order));
    }

    fn tell(&mut self, boot_ms: i64, random: &mut Random, notice: Notice) {
        self.note(notice);
        let due_ms = boot_ms + random.below(3) as i64;
        let due_ms = self.notices.back().map_or(due_ms, |(last, _)| due_ms.max(*last));
        self.notices.push_back((due_ms, notice));
    }

    fn note(&mut self, notice: Notice) {
        use Notice::*;
        let (Spawned { token } | TooLate { token } | Stopping { token, .. } | Exited { token, .. } | GroupGone { token }) = notice;
        self.kept.entry(token).and_modify(|run| run.notices.push(notice));
    }

    /// Stops a run. Without a grace, it has that of its job.
    pub fn stop(&mut self, boot_ms: i64, random: &mut Random, token: Token, grace_ms: Option<u64>, why: Ending) {
        if let Some(process) = self.processes.get_mut(&token) {
            process.stop(boot_ms, grace_ms.unwrap_or(process.launch.spec.kill_grace_ms()), random);
            self.note(Notice::Stopping { token, why });
        }
    }

    pub fn next_due_ms(&self) -> Option<i64> {
        let process = |process: &Process| {
            let end_ms = if process.has_exited { process.ends_at_ms + process.lingers_ms } else { process.ends_at_ms };
            end_ms.min(process.kill_at_ms.unwrap_or(i64::MAX))
        };
        let lease = (!self.is_lease_end_handled && !self.is_dead).then_some(self.lease_end_ms + 1);
        let processes = self.processes.values().map(process).min();
        [self.orders.front().map(|(due_ms, _)| *due_ms), lease, processes].into_iter().flatten().min()
    }

    /// Follows its orders, and lets its processes continue. Returns those that have started.
    pub fn run(&mut self, boot_ms: i64, random: &mut Random) -> Vec<Started> {
        let mut started = Vec::new();
        if self.is_dead {
            self.processes.retain(|_, process| !process.has_ended(boot_ms));
            return started;
        }
        while let Some((_, order)) = self.orders.pop_front_if(|(due_ms, _)| *due_ms <= boot_ms) {
            match order {
                Order::Spawn { token, launch, epoch, not_after_ms } => {
                    if boot_ms > not_after_ms || boot_ms > self.permit_end_ms || boot_ms > self.lease_end_ms {
                        self.tell(boot_ms, random, Notice::TooLate { token });
                        continue;
                    }
                    started.push(self.spawn(boot_ms, random, token, launch, epoch));
                }
                Order::Stop { token, grace_ms, why } => self.stop(boot_ms, random, token, Some(grace_ms), why),
                Order::SetLease { permit_end_ms, lease_end_ms } => {
                    (self.permit_end_ms, self.lease_end_ms) = (permit_end_ms, lease_end_ms);
                    self.is_lease_end_handled = false;
                }
            }
        }
        if !self.is_lease_end_handled && boot_ms > self.lease_end_ms {
            self.is_lease_end_handled = true;
            let marked = self.processes.iter().filter(|(_, process)| process.launch.ends_with_lease);
            for token in marked.map(|(token, _)| *token).collect::<Vec<_>>() {
                self.stop(boot_ms, random, token, None, Ending::LeaseOver);
            }
        }
        self.end_processes(boot_ms, random);
        started
    }

    pub fn spawn(&mut self, boot_ms: i64, random: &mut Random, token: Token, launch: Arc<Launch>, epoch: Epoch) -> Started {
        let process = Process::new(launch.clone(), boot_ms, random);
        let exit = process.seen_exit.clone();
        if self.keep_ms > 0 {
            let time_out_ms = launch.spec.timeout_s.map(|timeout_s| boot_ms + i64::from(timeout_s) * 1_000);
            self.kept.insert(token, KeptRun { launch: launch.clone(), time_out_ms, notices: Vec::new() });
        }
        self.processes.insert(token, process);
        self.tell(boot_ms, random, Notice::Spawned { token });
        Started { launch, epoch, exit }
    }

    fn end_processes(&mut self, boot_ms: i64, random: &mut Random) {
        let mut notices = Vec::new();
        self.processes.retain(|token, process| {
            if process.kill_at_ms.is_some_and(|at_ms| at_ms <= boot_ms) {
                if !process.has_exited && process.ends_at_ms > boot_ms {
                    (process.ends_at_ms, process.exit) = (boot_ms, Exit::Signal(SIGKILL));
                }
                process.lingers_ms = 0;
            }
            if !process.has_exited && process.ends_at_ms <= boot_ms {
                process.has_exited = true;
                process.seen_exit.get_or_init(|| process.exit);
                notices.push(Notice::Exited { token: *token, exit: process.exit });
            }
            let is_gone = process.has_exited && process.ends_at_ms + process.lingers_ms <= boot_ms;
            if is_gone {
                notices.push(Notice::GroupGone { token: *token });
            }
            !is_gone
        });
        notices.into_iter().for_each(|notice| self.tell(boot_ms, random, notice));
    }

    /// The guardian is killed. Its children continue without it.
    pub fn die(&mut self) {
        self.is_dead = true;
        self.orders.clear();
        for process in self.processes.values_mut() {
            process.kill_at_ms = None;
        }
    }

    /// Until then, the session may start runs or have running ones.
    pub fn lease_end_ms(&self) -> i64 {
        self.lease_end_ms
    }

    /// The agent has died, so everything that it started is killed. Returns the guardian if it keeps the runs instead.
    pub fn lose_agent(&mut self) -> Option<Guardian> {
        self.orders.clear();
        Some(std::mem::take(self)).filter(|guardian| !guardian.is_dead && !guardian.kept.is_empty())
    }
}

impl Process {
    fn new(launch: Arc<Launch>, boot_ms: i64, random: &mut Random) -> Process {
        let [lasts_ms, fail_percent, _] = habit(&launch);
        let lasts_ms = (lasts_ms / 2 + random.below(lasts_ms + 1)) as i64;
        let idle = launch.spec.idle_exit_codes.first().filter(|_| random.chance(50));
        let exit = Exit::Code(if random.chance(fail_percent) { 1 } else { idle.map_or(0, |code| (*code).into()) });
        let lingers_ms = if random.chance(5) { random.below(2_000) as i64 } else { 0 };
        let ends_at_ms = boot_ms + lasts_ms;
        Process {
            launch,
            ends_at_ms,
            exit,
            lingers_ms,
            kill_at_ms: None,
            ignores_term: random.chance(25),
            has_exited: false,
            seen_exit: Arc::default(),
        }
    }

    /// Whether the process and all its children have ended by themselves.
    pub fn has_ended(&self, boot_ms: i64) -> bool {
        self.ends_at_ms + self.lingers_ms <= boot_ms
    }

    fn stop(&mut self, boot_ms: i64, grace_ms: u64, random: &mut Random) {
        let kill_at_ms = boot_ms + grace_ms as i64;
        self.kill_at_ms = Some(self.kill_at_ms.unwrap_or(i64::MAX).min(kill_at_ms));
        let obeys_at_ms = boot_ms + random.below(grace_ms + 1) as i64;
        if !self.has_exited && !self.ignores_term && obeys_at_ms < self.ends_at_ms {
            (self.ends_at_ms, self.exit) = (obeys_at_ms, Exit::Signal(SIGTERM));
        }
    }
}
