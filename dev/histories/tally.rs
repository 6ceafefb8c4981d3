//! Notes which commands have changed a ledger, and which results have occurred. That shows whether the histories have all features.
//!
//! The lists of variants come from the types. So a new variant fails the test until the histories have it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug, Write};

use chrono_flow_ledger::deadline::DeadlineUpdate;
use chrono_flow_ledger::{
    About, CalendarCommand, Change, Command, Fate, FlowCommand, Gap, Lane, Ledger, NotificationUpdate, OccurrenceCommand, Remark,
    RepairAction, Reply, SecretCommand, TimerCommand, TimerResult, Unfit, WaitingFate,
};
use chrono_flow_model::{BackfillAction, BackfillState, Cause, Event, OccurrenceResult, Reason, RunState, TimerEdit, Trigger, Verdict};
use serde::de::DeserializeOwned;

use crate::replay::Applied;

/// `Effect` is no format, so it can't list its variants.
const EFFECTS: [&str; 8] = ["Job", "Run", "Decided", "Waiting", "Session", "Unrecorded", "Calendar", "Policy"];

/// The variants that no history has. Those of a level that is not released yet belong here too, until its release.
const OUT_OF_REACH: &[&str] = &[
    // These need thousands of jobs, or many megabytes.
    "Reply::Full",
    "Unfit::TooManySteps",
    "Unfit::TooManyEdges",
    "TimerResult::ClusterFull",
    "TimerResult::RecordFull",
    // Only a worker knows that a command is running.
    "RunState::Running",
    // Level 8 is not released yet.
    "OccurrenceCommand::QueueRepair",
    "OccurrenceCommand::Displaced",
    "RepairAction::Steps",
    "Remark::BesideDueTime",
    "Remark::Displaced",
];

/// The name of a type, and that of one of its variants.
type Variant = (&'static str, String);

#[derive(Default)]
pub struct Tally {
    /// The levels at which each kind of command has changed a snapshot.
    commands: BTreeMap<Variant, BTreeSet<u32>>,
    /// The lowest level that each kind of command has needed.
    first_levels: BTreeMap<Variant, u32>,
    results: BTreeSet<Variant>,
}

impl Tally {
    /// Takes an entry, and the ledger before it.
    pub fn note_commands(&mut self, ledger: &Ledger, entry: &[Command]) {
        for (place, command) in entry.iter().enumerate() {
            let mut new_kinds = kinds_of(command);
            new_kinds.retain(|kind| !self.has_worked(kind, ledger.level()));
            if new_kinds.is_empty() || !makes_a_difference(ledger, entry, place) {
                continue;
            }
            for kind in new_kinds {
                let first_level = self.first_levels.entry(kind.clone()).or_insert(u32::MAX);
                *first_level = command.level().min(*first_level);
                self.commands.entry(kind).or_default().insert(ledger.level());
            }
        }
    }

    fn has_worked(&self, kind: &Variant, level: u32) -> bool {
        self.commands.get(kind).is_some_and(|levels| levels.contains(&level))
    }

    /// Takes the results of a step, and the ledger after it.
    pub fn note_results(&mut self, ledger: &Ledger, applied: &Applied) {
        self.results.extend(applied.effects.iter().map(variant));
        for reply in &applied.replies {
            self.results.insert(variant(reply));
            match reply {
                Reply::Unfit(unfit) => self.results.extend([variant(unfit)]),
                Reply::Timers(results) => self.results.extend(results.iter().map(variant)),
                _ => {}
            }
        }
        for row in ledger.unrecorded_after(ledger.applied().saturating_sub(1)) {
            self.results.extend([variant(&row.state), variant(&row.trigger)]);
            self.results.extend(row.reason.iter().map(variant));
            self.note_verdict(Verdict::of_run(row));
        }
        if let Some(run) = ledger.open_runs().next() {
            self.results.insert(variant(&run.to_run(ledger).state));
        }
        self.results.extend(ledger.backfills().map(|backfill| variant(&backfill.state)));
        self.note_newest_message(ledger);
    }

    fn note_newest_message(&mut self, ledger: &Ledger) {
        let Some((_, message)) = ledger.messages().last() else { return };
        self.results.insert(variant(&message.about));
        let About::Jobs { event, runs, .. } = &message.about else { return };
        self.results.insert(variant(event));
        let Some(detail) = ledger.notifications().detail(message, runs.len().saturating_sub(1)) else { return };
        self.note_verdict(detail.verdict);
        self.results.extend(detail.remark.iter().map(variant));
    }

    fn note_verdict(&mut self, verdict: Verdict) {
        self.results.insert(variant(&verdict.result));
        self.results.extend(verdict.cause.iter().map(variant));
    }

    pub fn merge(&mut self, other: Tally) {
        for (kind, levels) in other.commands {
            self.commands.entry(kind).or_default().extend(levels);
        }
        for (kind, level) in other.first_levels {
            let first_level = self.first_levels.entry(kind).or_insert(level);
            *first_level = level.min(*first_level);
        }
        self.results.extend(other.results);
    }

    /// The features that histories of all levels up to this one should have had, and had not.
    pub fn gaps(&self, last_level: u32) -> Vec<String> {
        let mut gaps = Vec::new();
        for kind in all_commands() {
            let Some(first_level) = self.first_levels.get(&kind) else {
                gaps.push(format!("{}::{}", kind.0, kind.1));
                continue;
            };
            // A ledger is founded at level 1, and none can rise from the last level.
            if ["Found", "Raise"].contains(&kind.1.as_str()) {
                continue;
            }
            for level in *first_level..=last_level {
                if !self.has_worked(&kind, level) {
                    gaps.push(format!("{}::{} at level {level}", kind.0, kind.1));
                }
            }
        }
        for result in all_results() {
            if !self.results.contains(&result) {
                gaps.push(format!("{}::{}", result.0, result.1));
            }
        }
        gaps.retain(|gap| !OUT_OF_REACH.contains(&gap.as_str()));
        gaps
    }
}

/// Whether the snapshot after an entry depends on the command at this place.
fn makes_a_difference(ledger: &Ledger, entry: &[Command], place: usize) -> bool {
    let snapshot_after = |commands: Vec<Command>| {
        let mut copy = ledger.clone();
        copy.apply(ledger.applied() + 1, commands, &mut Vec::new());
        copy.encode()
    };
    // The ledger also remembers the requests that it refuses. That alone does not count.
    let replies = ledger.clone().apply(ledger.applied() + 1, entry.to_vec(), &mut Vec::new());
    if matches!(replies[place], Reply::Stale { .. } | Reply::NameTaken { .. } | Reply::NoSuchJob | Reply::Unfit(_)) {
        return false;
    }
    let mut others = entry.to_vec();
    others.remove(place);
    snapshot_after(entry.to_vec()) != snapshot_after(others)
}

/// The variant of a command, and those inside it.
fn kinds_of(command: &Command) -> Vec<Variant> {
    let mut kinds = vec![variant(command)];
    match command {
        Command::Write(write) => kinds.push(variant(&write.change)),
        Command::Decide(decide) => kinds.extend(decide.fires.iter().map(|fire| variant(&fire.fate))),
        Command::Resolve { fires, .. } => kinds.extend(fires.iter().map(|(.., fate)| variant(fate))),
        Command::Recorded { lane, .. } => kinds.push(variant(lane)),
        Command::Tell(update) => kinds.push(variant(update)),
        Command::Flow(inner) => kinds.push(variant(inner)),
        Command::Calendar(inner) => kinds.push(variant(inner)),
        Command::Occurrence(inner) => kinds.push(variant(inner)),
        Command::Secret(inner) => kinds.push(variant(inner)),
        Command::Timer(inner) => kinds.push(variant(inner)),
        _ => {}
    }
    match command {
        Command::Tell(NotificationUpdate::Deadlines { jobs, .. }) => kinds.extend(jobs.iter().map(|(.., update)| variant(update))),
        Command::Calendar(CalendarCommand::Steer { action, .. }) => kinds.push(variant(action)),
        Command::Occurrence(OccurrenceCommand::Repair(repair)) => kinds.push(variant(&repair.action)),
        Command::Occurrence(OccurrenceCommand::Gaps { gaps, .. }) => kinds.extend(gaps.iter().map(variant)),
        Command::Timer(TimerCommand::Change(change)) => kinds.extend(change.edits.iter().map(variant)),
        _ => {}
    }
    kinds
}

fn all_commands() -> Vec<Variant> {
    let lists = [
        variants::<Command>(),
        variants::<Change>(),
        variants::<Fate>(),
        variants::<WaitingFate>(),
        variants::<Lane>(),
        variants::<NotificationUpdate>(),
        variants::<DeadlineUpdate>(),
        variants::<FlowCommand>(),
        variants::<CalendarCommand>(),
        variants::<BackfillAction>(),
        variants::<OccurrenceCommand>(),
        variants::<RepairAction>(),
        variants::<Gap>(),
        variants::<SecretCommand>(),
        variants::<TimerCommand>(),
        variants::<TimerEdit>(),
    ];
    lists.concat()
}

fn all_results() -> Vec<Variant> {
    let lists = [
        EFFECTS.map(|name| ("Effect", name.to_owned())).to_vec(),
        variants::<Reply>(),
        variants::<Unfit>(),
        variants::<TimerResult>(),
        variants::<Trigger>(),
        variants::<Reason>(),
        variants::<RunState>(),
        variants::<OccurrenceResult>(),
        variants::<Cause>(),
        variants::<BackfillState>(),
        variants::<About>(),
        variants::<Event>(),
        variants::<Remark>(),
    ];
    lists.concat()
}

fn type_name<T>() -> &'static str {
    std::any::type_name::<T>().rsplit("::").next().unwrap()
}

fn variant<T: Debug>(value: &T) -> Variant {
    let mut name = FirstWord(String::new());
    // The error only means that more text follows.
    let _ = write!(name, "{value:?}");
    (type_name::<T>(), name.0)
}

/// Stops `Debug` after the name of a variant, because the text of a whole command is long.
struct FirstWord(String);

impl Write for FirstWord {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.push_str(text);
        Err(fmt::Error)
    }
}

/// All variants of an enum. Serde lists them in its error about an unknown one.
fn variants<T: DeserializeOwned>() -> Vec<Variant> {
    let error = serde_json::from_str::<T>("\"?\"").err().unwrap().to_string();
    let (_, expected) = error.split_once("expected").unwrap();
    let names = expected.split('`').skip(1).step_by(2);
    let variants = Vec::from_iter(names.map(|name| (type_name::<T>(), camel_case(name))));
    assert!(!variants.is_empty(), "this error lists no variants: {error}");
    variants
}

fn camel_case(name: &str) -> String {
    name.split('_').map(|word| word[..1].to_uppercase() + &word[1..]).collect()
}
