//! Everything around the ledger that a history needs: the clock, the style of its users, and the data that a database would have.

use std::collections::BTreeMap;

use chrono_flow_ledger::{Command, Group, Ledger, PackedJob, TimerCommand};
use chrono_flow_model::{JobId, Run, RunId, SessionId, Timer, TimerEdit, Trigger, UnixMs, Values};

use crate::dice::Dice;

pub const MINUTE_MS: i64 = 60_000;
pub const HOUR_MS: i64 = 60 * MINUTE_MS;
pub const DAY_MS: i64 = 24 * HOUR_MS;

pub const FOLDERS: [&str; 3] = ["a", "a/b", "c"];
pub const LOCKS: [&str; 2] = ["disk", "a/db"];
pub const CALENDARS: [&str; 2] = ["bank", "a/shop"];
pub const TARGETS: [&str; 4] = ["chat", "mail", "pager", "check"];
pub const WORKERS: [&str; 4] = ["w-1", "w-2", "w-3", "w-4"];
pub const PARAMETERS: [&str; 2] = ["A", "B"];

/// Actions choose among this many of the newest rows and flows. So several of them meet the same work.
const RECENT_MAX: usize = 12;

pub struct World {
    pub dice: Dice,
    pub now: UnixMs,
    pub style: Style,
    /// The rows of ended runs, oldest first.
    pub rows: Vec<Run>,
    /// The flows as they were last seen, oldest first.
    pub flows: Vec<SeenFlow>,
    pub settings: BTreeMap<(Box<str>, Box<str>), Box<str>>,
    /// The timers that applications have asked for. Some have ended, or were refused. Their numbers are not those of the ledger.
    pub timers: Vec<Timer>,
    /// The ledger before this one, at the time of its loss.
    pub lost: Option<Ledger>,
}

/// The probabilities that stay the same in one history, in percent. With one mix for all, long streaks would never happen.
#[derive(Clone, Copy)]
pub struct Style {
    pub failures: u64,
    pub losses: u64,
    pub steps: u64,
    pub fan_outs: u64,
    pub gates: u64,
    pub overlaps: u64,
    pub retries: u64,
    pub rules: u64,
    pub long_pauses: u64,
    pub parameters: u64,
    /// Edges other than `on: success`.
    pub other_edges: u64,
    pub lost_ledgers: u64,
}

pub struct SeenFlow {
    pub id: RunId,
    pub steps: Group,
    pub parts: BTreeMap<u32, Group>,
}

impl World {
    pub fn new(seed: u64) -> World {
        let mut dice = Dice::new(seed);
        let style = Style {
            failures: dice.pick(&[10, 25, 40, 80]),
            losses: dice.pick(&[3, 10, 35]),
            steps: dice.pick(&[0, 40, 70, 90]),
            fan_outs: dice.pick(&[0, 15, 50]),
            gates: dice.pick(&[0, 10, 35]),
            overlaps: dice.pick(&[10, 50, 90]),
            retries: dice.pick(&[10, 40, 80]),
            rules: dice.pick(&[20, 60, 90]),
            long_pauses: dice.pick(&[1, 5, 20]),
            parameters: 45,
            other_edges: 35,
            lost_ledgers: 20,
        };
        let now = UnixMs(1_790_000_000_000) + dice.within(0..=7 * DAY_MS);
        World { dice, now, style, rows: Vec::new(), flows: Vec::new(), settings: BTreeMap::new(), timers: Vec::new(), lost: None }
    }

    pub fn pass_time(&mut self) {
        let mut longest_ms = 3_000;
        if self.dice.chance(self.style.long_pauses) {
            longest_ms = self.dice.weighted(&[(60, 10 * MINUTE_MS), (30, 2 * HOUR_MS), (9, DAY_MS), (1, 40 * DAY_MS)]);
        }
        self.now = self.now + self.dice.within(0..=longest_ms);
    }

    /// Notes the results of an entry that the ledger has just applied.
    pub fn learn(&mut self, ledger: &Ledger, entry: &[Command]) {
        for row in ledger.unrecorded_after(ledger.applied() - 1) {
            self.rows.push(ledger.with_parameters(Run::clone(row)));
            if let Some(place) = ledger.membership(row.id) {
                self.learn_flow(ledger, place.id);
            }
        }
        for command in entry {
            self.learn_command(command);
        }
    }

    fn learn_flow(&mut self, ledger: &Ledger, id: RunId) {
        let Some(steps) = ledger.group(id) else { return };
        let mut parts = BTreeMap::new();
        for step in 0..steps.members.len() as u32 {
            if let Some(group) = ledger.parts_of(id, step) {
                parts.insert(step, Group::clone(group));
            }
        }
        self.flows.retain(|flow| flow.id != id);
        self.flows.push(SeenFlow { id, steps: Group::clone(steps), parts });
    }

    fn learn_command(&mut self, command: &Command) {
        match command {
            Command::Put { kind, key, value: Some(value), .. } => {
                self.settings.insert((kind.clone(), key.clone()), value.clone());
            }
            Command::Timer(TimerCommand::Change(change)) => {
                for edit in change.edits.iter().cloned() {
                    let (trigger, at, key, parameters) = match edit {
                        TimerEdit::Set { key, at, parameters } => (Trigger::Timer, at, key, parameters),
                        TimerEdit::Deliver { key, parameters, .. } => (Trigger::Hook, change.at, key, parameters),
                        TimerEdit::Delete { .. } => continue,
                    };
                    let number = self.timers.len() as u64 + 1;
                    self.timers.push(Timer { job: change.job, at, number, trigger, key, owner: change.owner.clone(), parameters });
                }
            }
            _ => {}
        }
    }

    pub fn job<'a>(&mut self, ledger: &'a Ledger) -> Option<&'a PackedJob> {
        self.dice.one_of(ledger.all_jobs().values())
    }

    /// Mostly the id of a job without parents. Sometimes that of a step, or of no job.
    pub fn root(&mut self, ledger: &Ledger) -> JobId {
        if self.dice.chance(15) {
            return JobId(self.dice.within(1..=10));
        }
        let roots = job_ids(ledger).filter(|job| ledger.parents_of(*job).next().is_none());
        self.dice.one_of(roots).unwrap_or(JobId(1))
    }

    /// Mostly an open session. Sometimes one that has ended since the leader chose it.
    pub fn session(&mut self, ledger: &Ledger) -> Option<SessionId> {
        let session = if self.dice.chance(3) { self.dice.one_of(ledger.ended_sessions()) } else { self.dice.one_of(ledger.sessions()) };
        Some(session?.id)
    }

    pub fn recent_row(&mut self, is_wanted: impl Fn(&Run) -> bool) -> Option<Run> {
        self.dice.one_of(self.rows.iter().rev().filter(|row| is_wanted(row)).take(RECENT_MAX)).cloned()
    }

    pub fn recent_flow(&mut self) -> Option<&SeenFlow> {
        self.dice.one_of(self.flows.iter().rev().take(RECENT_MAX))
    }

    pub fn values(&mut self) -> Values {
        let mut values = Values::new();
        for name in self.dice.some_of(self.style.parameters, PARAMETERS) {
            values.insert(name.into(), self.dice.pick(&["1", "1", "2"]).into());
        }
        values
    }
}

pub fn job_ids(ledger: &Ledger) -> impl Iterator<Item = JobId> {
    ledger.all_jobs().keys().copied()
}
