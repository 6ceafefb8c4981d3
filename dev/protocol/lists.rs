//! Lists (PROTOCOL A2, A4, F6, F7): a user changes jobs, and lists them at a controller that may lag behind the leader.
//!
//! The recorder writes the changes into the database, which loses the newest ones once (because of a failover or a restored backup). A page
//! comes from the database if it is surely new enough, otherwise from the controller's own ledger.

use stateright::{Model, Property};

use crate::check::{breaks, holds};

const COMPLETE: &str = "a list has every change that was answered before somebody asked for it";
const OWN_CHANGE: &str = "without a leader, a controller still shows what it has answered for";

#[derive(Clone, Debug)]
struct Rules {
    /// A2: a controller answers a write when its own ledger has applied it.
    answered_when_applied: bool,
    /// A4: a read waits until the controller has everything that the leader had when the read arrived.
    read_index: bool,
    /// F6: the recorder continues only from its last position. Otherwise it writes all jobs again.
    position_compared: bool,
    /// F6: writing all jobs again also removes jobs that the ledger does not have.
    anew_removes: bool,
    /// F6: while all jobs are written again, the position moves only with the last of them.
    anew_moves_last: bool,
    /// F6: positions name their ledger, because the position of a lost ledger means nothing.
    position_names_ledger: bool,
    /// F7: a page from the database is used only if its position covers the read.
    position_covers: bool,
    /// F7: the position is read together with the page.
    position_with_page: bool,
}

const ALL: Rules = Rules {
    answered_when_applied: true,
    read_index: true,
    position_compared: true,
    anew_removes: true,
    anew_moves_last: true,
    position_names_ledger: true,
    position_covers: true,
    position_with_page: true,
};

/// A set of two possible jobs.
type Jobs = u8;
const JOBS: [Jobs; 2] = [0b01, 0b10];
/// The jobs after each change: the first is created, then the second, then the first is deleted.
const AFTER: [Jobs; 4] = [0b00, 0b01, 0b11, 0b10];
const CHANGES_MAX: usize = 3;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    /// The number of committed changes. The leader has all of them.
    changes: usize,
    has_leader: bool,
    /// How many of them this controller has applied, and up to which one it has answered writes.
    applied: usize,
    answered: usize,
    database: Database,
    recorder: Recorder,
    may_lose: bool,
    list: Option<List>,
    seen: Seen,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Database {
    jobs: Jobs,
    /// How many changes the database has.
    position: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Recorder {
    /// The position at which the recorder left the database.
    left_at: usize,
    /// Set while all jobs are written again: the next job, and the position after the last one.
    anew: Option<(usize, usize)>,
}

/// A requested list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct List {
    /// The last change that the list must include, and the one that the controller thinks it must include.
    due: usize,
    wanted: usize,
    by_leader: bool,
    page: Option<Database>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Seen {
    lacks_change: bool,
    lacks_own: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    ChangeAtLeader,
    /// The change goes through the controller that is asked for the list.
    ChangeHere,
    ApplyHere,
    LoseLeader,
    Record,
    DatabaseLosesNewest,
    AskForList,
    ReadPage,
    ShowList,
}

const STEPS: [Step; 9] = [
    Step::ChangeAtLeader,
    Step::ChangeHere,
    Step::ApplyHere,
    Step::LoseLeader,
    Step::Record,
    Step::DatabaseLosesNewest,
    Step::AskForList,
    Step::ReadPage,
    Step::ShowList,
];

#[derive(Clone, Debug)]
struct Lists {
    rules: Rules,
}

impl Lists {
    /// Takes a step. Returns false if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> bool {
        match step {
            Step::ChangeAtLeader | Step::ChangeHere if world.changes < CHANGES_MAX && world.has_leader => {
                world.changes += 1;
                if step == Step::ChangeHere {
                    world.answered = world.changes;
                    world.applied = if self.rules.answered_when_applied { world.changes } else { world.applied };
                }
            }
            Step::ApplyHere if world.applied < world.changes && world.has_leader => world.applied += 1,
            Step::LoseLeader if world.has_leader => world.has_leader = false,
            Step::Record if world.has_leader && world.recorder.left_at < world.changes => self.record(world),
            Step::DatabaseLosesNewest if world.may_lose && world.recorder.left_at > 0 => {
                world.may_lose = false;
                let position = world.database.position - 1;
                world.database = Database { jobs: AFTER[position], position };
            }
            Step::AskForList if world.list.is_none() => {
                if world.has_leader && self.rules.read_index {
                    world.applied = world.changes;
                }
                let due = if world.has_leader { world.changes } else { world.answered };
                world.list = Some(List { due, wanted: world.applied, by_leader: world.has_leader, page: None });
            }
            Step::ReadPage => match &mut world.list {
                Some(list) if list.page.is_none() => list.page = Some(world.database),
                _ => return false,
            },
            Step::ShowList => return self.show(world),
            _ => return false,
        }
        true
    }

    /// Writes the next change, or the next job while all are written again.
    fn record(&self, world: &mut World) {
        let (database, recorder) = (&mut world.database, &mut world.recorder);
        let is_behind = database.position != recorder.left_at && self.rules.position_compared;
        if recorder.anew.is_none() && !is_behind {
            let (before, after) = (AFTER[recorder.left_at], AFTER[recorder.left_at + 1]);
            database.jobs = (database.jobs | (after & !before)) & !(before & !after);
            recorder.left_at += 1;
            database.position = recorder.left_at;
            return;
        }
        let (next, up_to) = recorder.anew.unwrap_or((0, world.changes));
        let job = JOBS[next];
        if AFTER[world.changes] & job != 0 {
            database.jobs |= job;
        } else if self.rules.anew_removes {
            database.jobs &= !job;
        }
        let is_last = next + 1 == JOBS.len();
        if is_last || !self.rules.anew_moves_last {
            database.position = up_to;
        }
        recorder.anew = (!is_last).then_some((next + 1, up_to));
        recorder.left_at = if is_last { up_to } else { recorder.left_at };
    }

    fn show(&self, world: &mut World) -> bool {
        let Some(List { due, wanted, by_leader, page: Some(page) }) = world.list else { return false };
        let position = if self.rules.position_with_page { page.position } else { world.database.position };
        let is_new_enough = position >= wanted || !self.rules.position_covers;
        let shown = if is_new_enough { page.jobs } else { AFTER[world.applied] };
        // Each job must have its state from the time of the request, or a later one.
        let is_right = |job: &Jobs| (due..=world.changes).any(|changes| AFTER[changes] & job == shown & job);
        let lacks = !JOBS.iter().all(is_right);
        world.seen.lacks_change |= lacks && by_leader;
        world.seen.lacks_own |= lacks && !by_leader;
        world.list = None;
        true
    }
}

impl Model for Lists {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        // An earlier ledger had position 3, and had deleted all jobs.
        let old = Database { jobs: 0, position: if self.rules.position_names_ledger { 0 } else { 3 } };
        vec![World {
            changes: 0,
            has_leader: true,
            applied: 0,
            answered: 0,
            database: old,
            recorder: Recorder { left_at: 0, anew: None },
            may_lose: true,
            list: None,
            seen: Seen::default(),
        }]
    }

    fn actions(&self, _: &World, steps: &mut Vec<Step>) {
        steps.extend(STEPS);
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        self.take(&mut next, step).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Lists>> {
        vec![
            Property::always(COMPLETE, |_, world: &World| !world.seen.lacks_change),
            Property::always(OWN_CHANGE, |_, world: &World| !world.seen.lacks_own),
        ]
    }
}

#[test]
fn all_rules_hold() {
    holds(Lists { rules: ALL }, 4_000);
}

fn breaks_without(promise: &'static str, without: fn(&mut Rules)) {
    let mut rules = ALL;
    without(&mut rules);
    breaks(Lists { rules }, promise);
}

#[test]
fn without_answered_when_applied() {
    breaks_without(OWN_CHANGE, |rules| rules.answered_when_applied = false);
}

#[test]
fn without_read_index() {
    breaks_without(COMPLETE, |rules| rules.read_index = false);
}

#[test]
fn without_position_compared() {
    breaks_without(COMPLETE, |rules| rules.position_compared = false);
}

#[test]
fn without_anew_removes() {
    breaks_without(COMPLETE, |rules| rules.anew_removes = false);
}

#[test]
fn without_anew_moves_last() {
    breaks_without(COMPLETE, |rules| rules.anew_moves_last = false);
}

#[test]
fn without_position_names_ledger() {
    breaks_without(COMPLETE, |rules| rules.position_names_ledger = false);
}

#[test]
fn without_position_covers() {
    breaks_without(COMPLETE, |rules| rules.position_covers = false);
}

#[test]
fn without_position_with_page() {
    breaks_without(COMPLETE, |rules| rules.position_with_page = false);
}
