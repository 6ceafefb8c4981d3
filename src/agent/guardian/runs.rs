//! The guardian's table of runs. It knows which processes belong to a run, how they are stopped, and when the run is over.
//!
//! The processes of a run are the descendants of its keeper. The run is over when all of them are gone.
//!
//! ```text
//! Running ── main process ends ──► Finishing ── grace ──► Terminated ── grace ──► Killed
//!    └────────────────────────────────┴──────── a stop ──────┘
//! ```
//!
//! One exception: if the main process has succeeded and nobody stops the run, processes in sessions of their own are daemons. They stay.

use std::collections::{BTreeSet, HashMap};

use rustix::process::{Pid, getpid};

use chrono_flow_model::Usage;

use super::descendants::fence::{self, ROUND_PAUSE_MS, UNKILLABLE_AFTER};
use super::descendants::proc_table::{self, Descendants, Process, names};
use super::messages::{End, SpawnOrder};
use super::spawning::keeper::{Keepers, News};

/// The longest pause between two looks at processes that have time to end, or that can't be killed.
const LOOK_PAUSE_MS_MAX: u64 = 500;

/// The events of [`Runs::take_events`], in the order for the agent.
pub(super) enum Event {
    Exited {
        end: End,
        is_last: bool,
    },
    /// These processes have outlived the main process, and have got a signal.
    Stopped(String),
    Unkillable(String),
    /// The run is over, and is not in the table any more. Its usage is known only if its keeper has reaped all its processes.
    Gone(Option<Usage>),
}

/// A run from its start until its processes are gone.
struct Run {
    /// None if somebody has killed the keeper. Its children are then those of the guardian.
    keeper: Option<Pid>,
    main: Option<Pid>,
    kill_on_lease_end: bool,
    kill_grace_ms: u64,
    success_exit_codes: Vec<u8>,
    has_exited: bool,
    spares_daemons: bool,
    has_named_stopped: bool,
    phase: Phase,
    /// The time of the next look at the processes, and the pause after it.
    due: Option<u64>,
    pause_ms: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Running,
    Finishing { until: u64 },
    Terminated { until: u64 },
    Killed { at: u64 },
    Unkillable,
}

/// All runs that may still have processes. Times are in milliseconds of CLOCK_BOOTTIME.
#[derive(Default)]
pub(super) struct Runs {
    runs: HashMap<u64, Run>,
    by_keeper: HashMap<Pid, u64>,
    /// The time of the next look, and the token.
    looks: BTreeSet<(u64, u64)>,
    events: Vec<(u64, Event)>,
}

impl Runs {
    pub fn contains(&self, token: u64) -> bool {
        self.runs.contains_key(&token)
    }

    pub fn of_keeper(&self, keeper: Pid) -> Option<u64> {
        self.by_keeper.get(&keeper).copied()
    }

    pub fn keeper_of(&self, token: u64) -> Option<Pid> {
        self.runs.get(&token)?.keeper
    }

    pub fn take_events(&mut self) -> Vec<(u64, Event)> {
        std::mem::take(&mut self.events)
    }

    pub fn insert(&mut self, order: &SpawnOrder<'_>, keeper: Pid) {
        let run = Run {
            keeper: Some(keeper),
            main: None,
            kill_on_lease_end: order.kill_on_lease_end,
            kill_grace_ms: order.kill_grace_ms,
            success_exit_codes: [&order.spec.success_exit_codes[..], &order.spec.idle_exit_codes].concat(),
            has_exited: false,
            spares_daemons: false,
            has_named_stopped: false,
            phase: Phase::Running,
            due: None,
            pause_ms: 0,
        };
        self.by_keeper.insert(keeper, order.token);
        self.runs.insert(order.token, run);
    }

    pub fn started(&mut self, token: u64, main: Pid) {
        if let Some(run) = self.runs.get_mut(&token) {
            run.main = Some(main);
        }
    }

    /// The id that the main process has had, for the run in whose session this process is.
    pub fn main_of(&self, process: &Process) -> Option<Pid> {
        self.runs.get(&self.of_keeper(Pid::from_raw(process.session)?)?)?.main
    }

    pub fn remove(&mut self, token: u64) {
        self.look_at(token, None);
        if let Some(keeper) = self.runs.remove(&token).and_then(|run| run.keeper) {
            self.by_keeper.remove(&keeper);
        }
    }

    /// Handles the news of a keeper.
    pub fn hear(&mut self, news: &News, now: u64) {
        let Some((token, run)) = self.of_keeper(news.keeper).and_then(|token| Some((token, self.runs.get_mut(&token)?))) else { return };
        if let Some(end) = news.end {
            run.has_exited = true;
            self.events.push((token, Event::Exited { end, is_last: news.is_empty() }));
            if run.phase == Phase::Running && !news.is_empty() {
                run.spares_daemons = run.success_exit_codes.iter().any(|code| End::Code((*code).into()) == end);
                let until = now.saturating_add(run.kill_grace_ms);
                self.enter(token, Phase::Finishing { until }, now);
            }
        }
        if news.is_empty() {
            self.end(token, news.usage);
        }
    }

    /// Somebody has killed the keeper of this run. Nothing tells its processes from those of other such runs, so all of them are killed.
    pub fn lose_keeper(&mut self, token: u64, now: u64) {
        if let Some(keeper) = self.runs.get_mut(&token).and_then(|run| run.keeper.take()) {
            self.by_keeper.remove(&keeper);
            self.kill(token, now);
        }
    }

    /// Sends SIGTERM now and SIGKILL after the grace. For repeated calls, the earliest SIGKILL counts, and there is no second SIGTERM.
    pub fn stop(&mut self, token: u64, grace_ms: u64, keepers: &Keepers, now: u64) {
        let Some(run) = self.runs.get_mut(&token) else { return };
        let mut until = now.saturating_add(grace_ms);
        let has_spared = std::mem::take(&mut run.spares_daemons);
        let without_signal = match run.phase {
            Phase::Killed { .. } | Phase::Unkillable => return,
            Phase::Running | Phase::Finishing { .. } => run.processes(keepers, |_| {}).living,
            Phase::Terminated { until: earlier } => {
                until = until.min(earlier);
                let living = run.processes(keepers, |_| {}).living;
                living.into_iter().filter(|process| has_spared && run.is_daemon(process)).collect()
            }
        };
        self.terminate(token, &without_signal, until, now);
    }

    /// Kills all processes of the run, from the next [`Runs::look`] on.
    pub fn kill(&mut self, token: u64, now: u64) {
        let Some(run) = self.runs.get_mut(&token) else { return };
        run.spares_daemons = false;
        let phase = if matches!(run.phase, Phase::Killed { .. } | Phase::Unkillable) { run.phase } else { Phase::Killed { at: now } };
        self.enter(token, phase, now);
    }

    /// The lease has lapsed: stops the marked runs, each with its own grace. Returns their tokens.
    pub fn stop_marked(&mut self, keepers: &Keepers, now: u64) -> Vec<u64> {
        let marked = self.runs.iter().filter(|(_, run)| run.kill_on_lease_end);
        let marked: Vec<(u64, u64)> = marked.map(|(token, run)| (*token, run.kill_grace_ms)).collect();
        for (token, grace_ms) in &marked {
            self.stop(*token, *grace_ms, keepers, now);
        }
        marked.into_iter().map(|(token, _)| token).collect()
    }

    /// The next time for [`Runs::look`].
    pub fn next_due_boot_ms(&self) -> Option<u64> {
        self.looks.first().map(|(at, _)| *at)
    }

    /// Takes the next step for all runs that are due.
    pub fn look(&mut self, keepers: &Keepers, now: u64) {
        while let Some((_, token)) = self.looks.first().copied().filter(|(at, _)| *at <= now) {
            self.look_at(token, None);
            self.step(token, keepers, now);
        }
    }

    fn step(&mut self, token: u64, keepers: &Keepers, now: u64) {
        let Some(run) = self.runs.get_mut(&token) else { return };
        let is_killing = matches!(run.phase, Phase::Killed { .. } | Phase::Unkillable);
        let is_spared = |process: &Process| run.spares_daemons && run.is_daemon(process);
        let mut found = run.processes(keepers, |process| {
            if is_killing && !is_spared(process) {
                fence::kill(process, Some(run.root()));
            }
        });
        let has_daemons = found.living.iter().any(is_spared);
        found.living.retain(|process| !is_spared(process));
        // In all other cases, the keeper says when the run is over.
        if (has_daemons || run.keeper.is_none()) && found.is_whole && found.living.is_empty() {
            return self.end(token, None);
        }
        match run.phase {
            Phase::Finishing { until } if now >= until => {
                let until = now.saturating_add(run.kill_grace_ms);
                return self.terminate(token, &found.living, until, now);
            }
            Phase::Terminated { until } if now >= until => {
                self.name_stopped(token, &found.living);
                return self.enter(token, Phase::Killed { at: now }, now);
            }
            Phase::Killed { at } if u128::from(now - at) >= UNKILLABLE_AFTER.as_millis() && !found.living.is_empty() => {
                run.phase = Phase::Unkillable;
                self.events.push((token, Event::Unkillable(names(&found.living))));
            }
            _ => {}
        }
        let due = run.next_look(found.is_whole, now);
        self.look_at(token, Some(due));
    }

    fn terminate(&mut self, token: u64, processes: &[Process], until: u64, now: u64) {
        let Some(run) = self.runs.get(&token) else { return };
        fence::terminate(processes, run.root());
        self.name_stopped(token, processes);
        self.enter(token, Phase::Terminated { until }, now);
    }

    /// Names the processes that get a signal after the main process has ended. Before that, the state of the run says enough.
    fn name_stopped(&mut self, token: u64, processes: &[Process]) {
        if let Some(run) = self.runs.get_mut(&token).filter(|run| run.has_exited && !run.has_named_stopped && !processes.is_empty()) {
            run.has_named_stopped = true;
            self.events.push((token, Event::Stopped(names(processes))));
        }
    }

    fn enter(&mut self, token: u64, phase: Phase, now: u64) {
        let Some(run) = self.runs.get_mut(&token) else { return };
        (run.phase, run.pause_ms) = (phase, ROUND_PAUSE_MS.0);
        let due = match phase {
            Phase::Finishing { .. } | Phase::Terminated { .. } => run.next_look(true, now),
            _ => now,
        };
        self.look_at(token, Some(due));
    }

    fn look_at(&mut self, token: u64, due: Option<u64>) {
        let Some(run) = self.runs.get_mut(&token) else { return };
        if let Some(earlier) = std::mem::replace(&mut run.due, due) {
            self.looks.remove(&(earlier, token));
        }
        self.looks.extend(due.map(|due| (due, token)));
    }

    fn end(&mut self, token: u64, usage: Option<Usage>) {
        if self.runs.get(&token).is_some_and(|run| !run.has_exited) {
            // Only a keeper that was killed does not report the end of its main process.
            self.events.push((token, Event::Exited { end: End::Signal(libc::SIGKILL), is_last: true }));
        }
        self.remove(token);
        self.events.push((token, Event::Gone(usage)));
    }
}

impl Run {
    fn root(&self) -> Pid {
        self.keeper.unwrap_or_else(getpid)
    }

    fn processes(&self, keepers: &Keepers, visit: impl FnMut(&Process)) -> Descendants {
        proc_table::walk(self.root(), |pid| keepers.contains(pid), visit)
    }

    fn is_daemon(&self, process: &Process) -> bool {
        Pid::from_raw(process.session) != self.keeper
    }

    /// The time of the next look: soon at first, then less and less often.
    fn next_look(&mut self, has_seen_all: bool, now: u64) -> u64 {
        let (until, pause_ms_max) = match self.phase {
            Phase::Finishing { until } | Phase::Terminated { until } if !self.spares_daemons => return until,
            Phase::Finishing { until } | Phase::Terminated { until } => (until, LOOK_PAUSE_MS_MAX),
            // A process that keeps forking may slip through a round.
            _ if !has_seen_all => (u64::MAX, ROUND_PAUSE_MS.0),
            Phase::Unkillable => (u64::MAX, LOOK_PAUSE_MS_MAX),
            Phase::Running | Phase::Killed { .. } => (u64::MAX, ROUND_PAUSE_MS.1),
        };
        let pause_ms = self.pause_ms.min(pause_ms_max);
        self.pause_ms = pause_ms * 2;
        until.min(now + pause_ms)
    }
}
