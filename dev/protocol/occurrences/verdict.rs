//! The result of a fan-out with two parts (PROTOCOL K1). Each try can succeed, fail, or never start. Users resume or repeat it.

use stateright::Property;

const GREEN: &str = "it is done only if all parts have succeeded since the last repeat began";
const STAYS: &str = "a failure shows until a command starts again";

#[derive(Clone, Debug)]
struct Rules {
    /// K1: a part that was skipped is not done.
    all_parts: bool,
    /// K1: a try that never started replaces nothing.
    unstarted_ignored: bool,
    /// K1: once a repeat has started a command, all its parts must succeed anew.
    repeat_begins_anew: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum End {
    #[default]
    Skipped,
    Failed,
    Succeeded,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    /// The state of the data. The first command of a repeat makes all older data stale.
    real: [End; 2],
    counted: [End; 2],
    has_ended: [bool; 2],
    /// A repeat has not started a command yet.
    repeat_waits: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Try(usize, End),
    Resume,
    Repeat,
}

impl Step {
    fn all() -> impl Iterator<Item = Step> {
        let tries = (0..2).flat_map(|part| [End::Skipped, End::Failed, End::Succeeded].map(|end| Step::Try(part, end)));
        tries.chain([Step::Resume, Step::Repeat])
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        match step {
            Step::Try(part, end) if !world.has_ended[part] => {
                let has_started = end != End::Skipped;
                if has_started && std::mem::take(&mut world.repeat_waits) {
                    world.real = Default::default();
                    if self.repeat_begins_anew {
                        world.counted = Default::default();
                    }
                }
                if has_started {
                    world.real[part] = end;
                }
                if has_started || !self.unstarted_ignored {
                    world.counted[part] = end;
                }
                world.has_ended[part] = true;
            }
            Step::Resume | Step::Repeat if world.has_ended == [true; 2] => {
                world.repeat_waits = step == Step::Repeat;
                world.has_ended = world.counted.map(|end| end == End::Succeeded && step == Step::Resume);
            }
            _ => return None,
        }
        Some(())
    }

    fn is_done(&self, world: &World) -> bool {
        let has = |end| world.counted.contains(&end);
        world.has_ended == [true; 2] && has(End::Succeeded) && !has(End::Failed) && !(self.all_parts && has(End::Skipped))
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(GREEN, |rules: &Rules, world: &World| !rules.is_done(world) || world.real == [End::Succeeded; 2]),
            Property::always(STAYS, |_, world: &World| !world.real.contains(&End::Failed) || world.counted.contains(&End::Failed)),
            Property::sometimes("a repeat that never starts leaves it done", |rules: &Rules, world: &World| {
                rules.is_done(world) && world.repeat_waits
            }),
        ]
    }
}

model! {
    at least 50 states;
    without_all_parts: all_parts breaks GREEN;
    without_unstarted_ignored: unstarted_ignored breaks STAYS;
    without_repeat_begins_anew: repeat_begins_anew breaks GREEN;
}
