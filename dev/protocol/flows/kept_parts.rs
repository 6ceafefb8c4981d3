//! A fan-out of two parts between a step that writes a value and one that reads it (PROTOCOL I5). The writer can be repeated alone, and a
//! repair keeps the parts that have succeeded.

use stateright::Property;

const ONE_VALUE: &str = "the last step starts only with the value for which all parts have worked";

#[derive(Clone, Debug)]
struct Rules {
    /// I5: a fan-out that keeps parts fails if it gets another value than they had.
    compares: bool,
    /// I5: a default counts as a value.
    with_defaults: bool,
}

const DEFAULT: u8 = 0;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    /// None if the writer has written nothing.
    written: Option<u8>,
    /// The values that the fan-out gives to its parts.
    handed: Option<u8>,
    /// The value with which each part has succeeded.
    done_with: [Option<u8>; 2],
    is_open: bool,
    has_kept_parts: bool,
    last_got: Option<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Write(Option<u8>),
    Spread,
    SpreadAnew,
    PartSucceeds(usize),
    Close,
}

impl Step {
    fn all() -> [Step; 9] {
        use Step::*;
        [Write(None), Write(Some(DEFAULT)), Write(Some(1)), Write(Some(2)), Spread, SpreadAnew, PartSucceeds(0), PartSucceeds(1), Close]
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        match step {
            _ if world.last_got.is_some() => return None,
            Step::Write(value) if !world.is_open => world.written = value,
            Step::Spread if !world.is_open && world.done_with != [None; 2] => {
                world.has_kept_parts = true;
                world.is_open = !self.has_changed(world);
                if world.is_open {
                    world.handed = world.handed.or(world.written);
                }
            }
            Step::SpreadAnew if !world.is_open => {
                *world = World { written: world.written, handed: world.written, is_open: true, ..World::default() }
            }
            Step::PartSucceeds(part) if world.is_open => world.done_with[part] = world.done_with[part].or(world.handed).or(Some(DEFAULT)),
            Step::Close if world.is_open => {
                world.is_open = false;
                world.last_got = world.done_with.iter().all(Option::is_some).then(|| world.written.unwrap_or(DEFAULT));
            }
            _ => return None,
        }
        Some(())
    }

    fn has_changed(&self, world: &World) -> bool {
        let is_known = self.with_defaults || world.handed.is_some() && world.written.is_some();
        self.compares && is_known && world.handed.unwrap_or(DEFAULT) != world.written.unwrap_or(DEFAULT)
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(ONE_VALUE, |_, world: &World| world.last_got.is_none() || world.done_with == [world.last_got; 2]),
            Property::sometimes("the last step runs after a repair", |_, world: &World| world.has_kept_parts && world.last_got.is_some()),
        ]
    }
}

model! {
    at least 50 states;
    without_compares: compares breaks ONE_VALUE;
    without_with_defaults: with_defaults breaks ONE_VALUE;
}
