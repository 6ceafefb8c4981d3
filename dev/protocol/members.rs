//! Members (PROTOCOL G1, H1): three controllers elect a leader, while a disk is wiped and a clock is wrong.
//!
//! An entry is committed when two of them have it on their disks. The rest of Raft is simplified.

use stateright::{Model, Property};

use crate::check::{breaks, holds};

const COMMITTED_STAYS: &str = "every leader has what was committed";
const FOUNDED_ONCE: &str = "no second ledger is founded beside the data of the first";
const CAN_LEAD: &str = "a majority of the controllers can always elect a leader";

#[derive(Clone, Debug)]
struct Rules {
    /// G1: a voter that returns with another disk is ignored.
    disk_checked: bool,
    /// G1: controllers found a ledger only if all of them are empty.
    all_empty: bool,
    /// H1: a controller with a bad clock may lead. It decides nothing, and hands over when another one has its log.
    may_lead: bool,
}

const ALL: Rules = Rules { disk_checked: true, all_empty: true, may_lead: true };

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    members: [Member; 3],
    leader: Option<usize>,
    may_stop: u8,
    may_wipe: u8,
    is_founded_again: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Member {
    is_up: bool,
    has_entry: bool,
    /// Whether it has a new disk.
    is_wiped: bool,
    has_good_clock: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Stop(usize),
    /// A controller gets an empty disk while it is down.
    Wipe(usize),
    Start(usize),
    Elect(usize),
    /// The leader sends the missing entries to a member.
    Replicate(usize),
    /// The leader's clock is bad, and this member's clock is good.
    HandOver(usize),
    FoundAgain,
}

#[derive(Clone, Debug)]
struct Members {
    rules: Rules,
}

impl Members {
    /// Whether the others listen to this member.
    fn counts(&self, member: &Member) -> bool {
        member.is_up && !(member.is_wiped && self.rules.disk_checked)
    }

    /// A member wins an election if a majority has no newer log.
    fn wins(&self, world: &World, candidate: usize) -> bool {
        let it = &world.members[candidate];
        let votes = world.members.iter().filter(|member| self.counts(member) && (it.has_entry || !member.has_entry)).count();
        self.counts(it) && votes > 1 && (it.has_good_clock || self.rules.may_lead)
    }

    /// Takes a step. Returns false if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> bool {
        let leader = world.leader;
        match step {
            Step::Stop(member) if world.members[member].is_up && world.may_stop > 0 => {
                world.may_stop -= 1;
                world.members[member].is_up = false;
                world.leader = leader.filter(|leader| *leader != member);
            }
            Step::Wipe(member) if !world.members[member].is_up && world.may_wipe > 0 => {
                world.may_wipe -= 1;
                let it = &mut world.members[member];
                (it.has_entry, it.is_wiped) = (false, true);
            }
            Step::Start(member) if !world.members[member].is_up => world.members[member].is_up = true,
            Step::Elect(member) if leader.is_none() && self.wins(world, member) => world.leader = Some(member),
            Step::Replicate(member) if leader.is_some_and(|leader| world.members[leader].has_entry) => {
                let is_heard = self.counts(&world.members[member]);
                let is_new = is_heard && !world.members[member].has_entry;
                world.members[member].has_entry |= is_heard;
                return is_new;
            }
            Step::HandOver(member) => {
                let Some(from) = leader else { return false };
                if world.members[from].has_good_clock || !world.members[member].has_good_clock || !self.wins(world, member) {
                    return false;
                }
                world.leader = Some(member);
            }
            Step::FoundAgain if !world.is_founded_again => {
                let empty = world.members.iter().filter(|member| member.is_up && member.is_wiped && !member.has_entry).count();
                let is_enough = if self.rules.all_empty { empty == 3 } else { empty > 1 };
                world.is_founded_again = is_enough;
                return is_enough;
            }
            _ => return false,
        }
        true
    }
}

impl Model for Members {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        let member = |has_entry| Member { is_up: true, has_entry, is_wiped: false, has_good_clock: true };
        let members = [member(true), member(true), member(false)];
        let world = |members| World { members, leader: None, may_stop: 2, may_wipe: 2, is_founded_again: false };
        let mut worlds = vec![world(members)];
        for wrong in 0..3 {
            let mut members = members;
            members[wrong].has_good_clock = false;
            worlds.push(world(members));
        }
        worlds
    }

    fn actions(&self, _: &World, steps: &mut Vec<Step>) {
        let kinds: [fn(usize) -> Step; 6] = [Step::Stop, Step::Wipe, Step::Start, Step::Elect, Step::Replicate, Step::HandOver];
        steps.extend((0..3).flat_map(|member| kinds.map(|kind| kind(member))));
        steps.push(Step::FoundAgain);
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        self.take(&mut next, step).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Members>> {
        vec![
            Property::always(COMMITTED_STAYS, |_, world: &World| world.leader.is_none_or(|leader| world.members[leader].has_entry)),
            Property::always(FOUNDED_ONCE, |_, world: &World| {
                !world.is_founded_again || world.members.iter().all(|member| !member.has_entry)
            }),
            Property::always(CAN_LEAD, |model: &Members, world: &World| {
                let heard = world.members.iter().filter(|member| member.is_up && !member.is_wiped).count();
                heard < 2 || world.leader.is_some() || (0..3).any(|member| model.wins(world, member))
            }),
            Property::sometimes("a leader with a bad clock hands over", |_, world: &World| {
                world.leader.is_some_and(|leader| leader == 2 && !world.members[0].has_good_clock && world.may_stop < 2)
            }),
        ]
    }
}

#[test]
fn all_rules_hold() {
    holds(Members { rules: ALL }, 1_000);
}

fn breaks_without(promise: &'static str, without: fn(&mut Rules)) {
    let mut rules = ALL;
    without(&mut rules);
    breaks(Members { rules }, promise);
}

#[test]
fn without_disk_checked() {
    breaks_without(COMMITTED_STAYS, |rules| rules.disk_checked = false);
}

#[test]
fn without_all_empty() {
    breaks_without(FOUNDED_ONCE, |rules| rules.all_empty = false);
}

#[test]
fn without_may_lead() {
    breaks_without(CAN_LEAD, |rules| rules.may_lead = false);
}
