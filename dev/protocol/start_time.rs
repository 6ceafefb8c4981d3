//! The start time (PROTOCOL C6): a worker holds a run until its instant, while its clock is set.

use stateright::{Model, Property};

use crate::check::{breaks, holds};

const ON_TIME: &str = "a run starts at its instant, apart from what good clocks and the order's way explain";

#[derive(Clone, Debug)]
struct Rules {
    /// C6: the worker converts the start to its monotonic clock once, when the order arrives.
    converted_once: bool,
    /// C6: it starts no earlier than the duration in the order, minus the clock limit.
    not_earlier: bool,
    /// C6: and no later than the duration, plus the clock limit.
    not_later: bool,
}

const ALL: Rules = Rules { converted_once: true, not_earlier: true, not_later: true };

type Tick = i8;
const INSTANT: Tick = 6;
const END: Tick = 12;
/// How much a good clock may differ.
const SKEW: Tick = 1;
/// The longest transit time of an order. After that, it is repeated with a new duration.
const WAY_MAX: Tick = 1;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    now: Tick,
    /// How far the worker's wall clock is ahead of the true time.
    wall_ahead: Tick,
    may_set_clock: bool,
    order: Order,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Order {
    None,
    UnderWay {
        sent_at: Tick,
    },
    /// The worker starts the run at this time of its monotonic clock.
    Held {
        starts_at: Tick,
    },
    Started {
        at: Tick,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Tick,
    SetClock { ahead: Tick },
    Send,
    Arrive,
    Start,
}

#[derive(Clone, Debug)]
struct StartTime {
    rules: Rules,
}

impl StartTime {
    /// When the worker starts the run, by its monotonic clock. In this model, that clock shows the true time.
    fn starts_at(&self, world: &World, sent_at: Tick) -> Tick {
        let by_wall = INSTANT - world.wall_ahead;
        let by_duration = world.now + INSTANT - sent_at;
        let earliest = if self.rules.not_earlier { by_duration - SKEW } else { Tick::MIN };
        let latest = if self.rules.not_later { by_duration + SKEW } else { Tick::MAX };
        by_wall.clamp(earliest, latest)
    }

    /// Whether the worker starts the waiting run.
    fn is_due(&self, world: &World, starts_at: Tick) -> bool {
        match self.rules.converted_once {
            true => world.now >= starts_at,
            false => world.now + world.wall_ahead >= INSTANT,
        }
    }
}

impl Model for StartTime {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        (-SKEW..=SKEW).map(|wall_ahead| World { now: 0, wall_ahead, may_set_clock: true, order: Order::None }).collect()
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        let (is_due, is_late) = match world.order {
            Order::Held { starts_at } => (self.is_due(world, starts_at), false),
            Order::UnderWay { sent_at } => (false, world.now - sent_at == WAY_MAX),
            _ => (false, false),
        };
        // A worker starts a due run immediately.
        if world.now < END && !is_due && !is_late {
            steps.push(Step::Tick);
        }
        if world.may_set_clock {
            steps.extend([-5, 5].map(|ahead| Step::SetClock { ahead }));
        }
        match world.order {
            Order::None if world.now < INSTANT - 1 => steps.push(Step::Send),
            Order::UnderWay { .. } => steps.push(Step::Arrive),
            Order::Held { .. } if is_due => steps.push(Step::Start),
            _ => {}
        }
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        match (step, world.order) {
            (Step::Tick, _) => next.now += 1,
            (Step::SetClock { ahead }, _) => (next.wall_ahead, next.may_set_clock) = (ahead, false),
            (Step::Send, _) => next.order = Order::UnderWay { sent_at: world.now },
            (Step::Arrive, Order::UnderWay { sent_at }) => next.order = Order::Held { starts_at: self.starts_at(world, sent_at) },
            (Step::Start, _) => next.order = Order::Started { at: world.now },
            _ => return None,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<StartTime>> {
        vec![
            Property::always(ON_TIME, |_, world: &World| {
                let on_time = INSTANT - SKEW..=INSTANT + SKEW + WAY_MAX;
                match world.order {
                    Order::Started { at } => on_time.contains(&at),
                    Order::Held { .. } => world.now <= *on_time.end(),
                    _ => true,
                }
            }),
            Property::sometimes("a run starts", |_, world: &World| matches!(world.order, Order::Started { .. })),
        ]
    }
}

#[test]
fn all_rules_hold() {
    holds(StartTime { rules: ALL }, 250);
}

fn breaks_without(promise: &'static str, without: fn(&mut Rules)) {
    let mut rules = ALL;
    without(&mut rules);
    breaks(StartTime { rules }, promise);
}

#[test]
fn without_converted_once() {
    breaks_without(ON_TIME, |rules| rules.converted_once = false);
}

#[test]
fn without_not_earlier() {
    breaks_without(ON_TIME, |rules| rules.not_earlier = false);
}

#[test]
fn without_not_later() {
    breaks_without(ON_TIME, |rules| rules.not_later = false);
}
