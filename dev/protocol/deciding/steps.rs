//! All steps, and the promises.

use stateright::{Model, Property};

use super::rules::{Rules, Scope};
use super::world::{Entry, Leader, Ledger, Revision, Seen, Tick, World, is_good};

pub const ONE_FATE: &str = "an instant has exactly one fate, from the revision that is in force then";
pub const NOT_INTO_PAST: &str = "no revision fires at an instant that had passed when somebody asked for it";
pub const PAUSE_WORKS: &str = "a pause is never refused";
pub const SOON: &str = "a change doesn't wait for the time that a wrong clock showed";

/// The model: one instant of a job is decided.
#[derive(Clone, Debug)]
pub struct Deciding {
    pub rules: Rules,
    pub scope: Scope,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Tick,
    Propose(Entry),
    Apply,
    /// The first proposal is lost.
    Drop,
    /// Another leader is elected. The first entries of the log survive.
    TakeOver {
        survive: usize,
        clock_ahead: Tick,
    },
    SetClock {
        clock_ahead: Tick,
    },
    /// The other controllers tell the leader whether its clock is good.
    Compare,
    ReachLimit,
    HaveRoom,
}

impl Model for Deciding {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        let revision = |has_instant| Revision { number: 0, is_enabled: true, has_instant, is_late: false };
        let mut worlds = Vec::new();
        for instant in self.scope.instants {
            for job in [None, Some(revision(false)), Some(revision(true))] {
                for clock_ahead in self.scope.clocks {
                    let ledger =
                        Ledger { watermark: 0, half: None, floor: None, job, in_force: job, fates: 0, decided_by: None, again_from: None };
                    worlds.push(World {
                        now: 0,
                        instant: *instant,
                        ledger,
                        log: Vec::new(),
                        leader: Leader::new(*clock_ahead),
                        is_full: false,
                        left: self.scope.left,
                        seen: Seen::default(),
                    });
                }
            }
        }
        worlds
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        if world.now < self.scope.end {
            steps.push(Step::Tick);
        }
        steps.extend(self.proposals(world).into_iter().map(Step::Propose));
        if !world.log.is_empty() {
            steps.push(Step::Apply);
            if world.left.drops > 0 {
                steps.push(Step::Drop);
            }
        }
        if world.left.takeovers > 0 {
            let survivors = 0..=world.log.len();
            steps.extend(survivors.flat_map(|survive| {
                self.scope.clocks.iter().map(move |clock_ahead| Step::TakeOver { survive, clock_ahead: *clock_ahead })
            }));
        }
        if world.left.clock_sets > 0 {
            steps.push(Step::SetClock { clock_ahead: if world.leader.clock_ahead == 0 { 5 } else { 0 } });
        }
        if world.leader.is_good != is_good(world.leader.clock_ahead) {
            steps.push(Step::Compare);
        }
        match world.is_full {
            true => steps.push(Step::HaveRoom),
            false if world.left.fills > 0 => steps.push(Step::ReachLimit),
            false => {}
        }
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        match step {
            Step::Tick => next.now += 1,
            Step::Propose(entry) => self.propose(&mut next, entry),
            Step::Apply => self.apply_first(&mut next),
            Step::Drop => {
                next.left.drops -= 1;
                next.log.remove(0);
            }
            Step::TakeOver { survive, clock_ahead } => {
                next.left.takeovers -= 1;
                next.log.truncate(survive);
                // The first entry of its own term comes after all these.
                while !next.log.is_empty() && self.rules.own_term {
                    self.apply_first(&mut next);
                }
                next.leader = Leader { unseen: next.log.len(), ..Leader::new(clock_ahead) };
                next.leader.is_good |= !self.rules.confirmed;
            }
            Step::SetClock { clock_ahead } => {
                next.left.clock_sets -= 1;
                next.leader.clock_ahead = clock_ahead;
                if self.rules.jump_noticed {
                    next.leader.is_good = is_good(clock_ahead);
                }
            }
            Step::Compare => next.leader.is_good = is_good(next.leader.clock_ahead),
            Step::ReachLimit => {
                next.left.fills -= 1;
                next.is_full = true;
            }
            Step::HaveRoom => next.is_full = false,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Deciding>> {
        vec![
            Property::always(ONE_FATE, |_, world: &World| {
                let ledger = &world.ledger;
                let is_decided = world.instant <= ledger.decided_up_to();
                let expected = ledger.in_force.filter(|revision| revision.fires());
                ledger.fates < 2 && (!is_decided || ledger.decided_by == expected)
            }),
            Property::always(NOT_INTO_PAST, |_, world: &World| !world.ledger.decided_by.is_some_and(|revision| revision.is_late)),
            Property::always(PAUSE_WORKS, |_, world: &World| !world.seen.pause_refused),
            Property::always(SOON, |_, world: &World| !world.seen.waits_for_wrong_clock),
        ]
    }
}
