//! Makes one random history. It applies each entry to today's ledger at once, so that the next one fits the state.

use chrono_flow_ledger::{Command, Ledger, encode_entry};

use crate::actions::{self, Action, FLOODS, founding};
use crate::replay::{self, Observation, Step};
use crate::tally::Tally;
use crate::world::World;

const ENTRIES_AFTER_A_FLOOD: i64 = 35;

pub struct History {
    pub steps: Vec<Step>,
    /// Today's result of each step.
    pub observations: Vec<Observation>,
}

/// Makes the history of this seed. Its cluster has this level at the end.
pub fn generate(seed: u64, level: u32, tally: &mut Tally) -> History {
    let mut world = World::new(seed.wrapping_mul(100) + u64::from(level));
    let actions = actions::mix(&mut world);
    let history = History { steps: Vec::new(), observations: Vec::new() };
    let mut generator = Generator { world, actions, ledger: Ledger::default(), entries: Vec::new(), history, tally };
    generator.run(level);
    generator.history
}

/// Later levels have many more rules, so they get most of the time.
fn entries_at(level: u32) -> i64 {
    match level {
        ..=2 => 40,
        3..=4 => 70,
        5..=6 => 130,
        _ => 240,
    }
}

struct Generator<'a> {
    world: World,
    actions: Vec<(u64, Action)>,
    ledger: Ledger,
    /// The earlier entries of this ledger.
    entries: Vec<Vec<Command>>,
    history: History,
    tally: &'a mut Tally,
}

impl Generator<'_> {
    fn run(&mut self, last_level: u32) {
        let dice = &mut self.world.dice;
        let entries = entries_at(last_level);
        let levels_below = dice.weighted(&[(70, 0), (18, 1), (8, 2), (4, 4)]);
        let raise_at = dice.within(entries / 5..=entries * 3 / 5);
        let lose_at = if dice.chance(self.world.style.lost_ledgers) { Some(dice.within(entries / 5..=entries * 4 / 5)) } else { None };
        let flood = dice.maybe(2, &FLOODS);

        self.found(last_level.saturating_sub(levels_below).max(1));
        self.act_in_turn(&actions::FIRST_STEPS);
        for number in 0..entries {
            self.world.pass_time();
            if number == raise_at {
                self.commit(vec![Command::Raise { level: last_level }]);
            }
            if Some(number) == lose_at {
                self.lose_ledger();
            }
            if number == entries - ENTRIES_AFTER_A_FLOOD {
                self.act_in_turn(flood.as_slice());
            }
            if self.world.dice.chance(2) {
                self.take(Step::Reload);
            }
            let entry = self.next_entry();
            self.commit(entry);
        }
        self.take(Step::Reload);
    }

    fn found(&mut self, level: u32) {
        let entry = founding::found(&mut self.world, level);
        self.commit(entry);
        self.act_in_turn(&founding::IMPORT);
    }

    fn lose_ledger(&mut self) {
        let level = self.ledger.level();
        self.world.lost = Some(self.ledger.clone());
        self.entries.clear();
        self.take(Step::Lose);
        self.found(level);
        self.act_in_turn(&actions::AFTER_A_LOSS);
    }

    /// Gives each action an entry of its own.
    fn act_in_turn(&mut self, actions: &[Action]) {
        for action in actions {
            let mut entry = Vec::new();
            action(&mut self.world, &self.ledger, &mut entry);
            self.commit(entry);
        }
    }

    /// All actions of an entry see the state before it, as the leader does. So the later ones can be outdated.
    fn next_entry(&mut self) -> Vec<Command> {
        if self.world.dice.chance(3) {
            // A request arrives twice, or a decision comes too late.
            let recent = self.entries.iter().rev().take(10);
            return self.world.dice.one_of(recent).cloned().unwrap_or_default();
        }
        let mut entry = Vec::new();
        let commands_min = self.world.dice.pick(&[1, 1, 2, 3, 4]);
        while entry.len() < commands_min {
            let action = self.world.dice.weighted(&self.actions);
            action(&mut self.world, &self.ledger, &mut entry);
            self.drop_newer_commands(&mut entry);
        }
        entry
    }

    /// No leader proposes a command above the level of its cluster.
    fn drop_newer_commands(&self, entry: &mut Vec<Command>) {
        entry.retain(|command| command.level() <= self.ledger.level() || matches!(command, Command::Raise { .. }));
    }

    fn commit(&mut self, mut entry: Vec<Command>) {
        self.drop_newer_commands(&mut entry);
        if entry.is_empty() {
            return;
        }
        self.tally.note_commands(&self.ledger, &entry);
        self.take(Step::Entry(encode_entry(&entry)));
        self.world.learn(&self.ledger, &entry);
        self.entries.push(entry);
    }

    fn take(&mut self, step: Step) {
        let applied = replay::apply(&mut self.ledger, &step);
        self.tally.note_results(&self.ledger, &applied);
        self.history.observations.push(replay::observe(&self.ledger, &applied));
        self.history.steps.push(step);
    }
}
