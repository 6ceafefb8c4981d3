//! A backfill of a job with `overlap: skip`. Proposals can arrive late, and a live fire comes at any time (PROTOCOL J4, J5).

use stateright::Property;

const ONCE: &str = "each instant before the cursor was released once";
const WINDOW: &str = "the window holds";
const ALONE: &str = "the live run and the backfill don't overlap";
const NOT_SKIPPED: &str = "the live fire is not skipped";
const FIRST: &str = "the backfill does not overtake the live fire";

#[derive(Clone, Debug)]
struct Rules {
    /// J4: `apply` checks the cursor and the window.
    checks_cursor: bool,
    checks_window: bool,
    /// J5: `apply` assigns the run only if no other run is open, and no fire waits.
    checks_overlap: bool,
    yields: bool,
    /// J5: a fire waits for the run of a backfill.
    fire_waits: bool,
}

const INSTANTS: usize = 3;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Live {
    #[default]
    Ahead,
    Waiting,
    Running,
    Ended,
    Skipped,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    cursor: usize,
    /// The cursor that each of two leaders has proposed.
    proposed: [Option<usize>; 2],
    released: [u8; INSTANTS],
    at_gate: u8,
    running: u8,
    live: Live,
    was_overtaken: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Propose(usize),
    Apply(usize),
    Admit,
    End,
    LiveGoesOn,
}

impl Step {
    fn all() -> [Step; 7] {
        use Step::*;
        [Propose(0), Propose(1), Apply(0), Apply(1), Admit, End, LiveGoesOn]
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        let is_blocked = self.checks_overlap && world.live == Live::Running || self.yields && world.live == Live::Waiting;
        match step {
            Step::Propose(leader) if world.cursor < INSTANTS => world.proposed[leader] = Some(world.cursor),
            Step::Apply(leader) => {
                let from = world.proposed[leader].take().filter(|from| world.released[*from] < 2)?;
                if (from == world.cursor || !self.checks_cursor) && (world.at_gate + world.running == 0 || !self.checks_window) {
                    world.released[from] += 1;
                    (world.cursor, world.at_gate) = (from + 1, world.at_gate + 1);
                }
            }
            Step::Admit if world.at_gate > 0 && !is_blocked => {
                (world.at_gate, world.running) = (world.at_gate - 1, world.running + 1);
                world.was_overtaken |= world.live == Live::Waiting;
            }
            Step::End => world.running = world.running.checked_sub(1)?,
            Step::LiveGoesOn => {
                world.live = match world.live {
                    Live::Ahead | Live::Waiting if world.running == 0 => Live::Running,
                    Live::Ahead if self.fire_waits => Live::Waiting,
                    Live::Ahead => Live::Skipped,
                    Live::Running => Live::Ended,
                    _ => return None,
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(ONCE, |_, world: &World| (0..INSTANTS).all(|it| world.released[it] == u8::from(it < world.cursor))),
            Property::always(WINDOW, |_, world: &World| world.at_gate + world.running <= 1),
            Property::always(ALONE, |_, world: &World| world.running == 0 || world.live != Live::Running),
            Property::always(NOT_SKIPPED, |_, world: &World| world.live != Live::Skipped),
            Property::always(FIRST, |_, world: &World| !world.was_overtaken),
            Property::sometimes("both end", |_, world: &World| world.cursor == INSTANTS && world.live == Live::Ended),
        ]
    }
}

model! {
    at least 200 states;
    without_checks_cursor: checks_cursor breaks ONCE;
    without_checks_window: checks_window breaks WINDOW;
    without_checks_overlap: checks_overlap breaks ALONE;
    without_yields: yields breaks FIRST;
    without_fire_waits: fire_waits breaks NOT_SKIPPED;
}
