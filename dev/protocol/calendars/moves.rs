//! A job fires at `OWN`. Edits of its calendar move the fire back and forth, and a user skips it (PROTOCOL J1 to J3).

use stateright::Property;

const ONCE: &str = "the fire has at most one fate";
const RECORDED: &str = "the fire has a fate once all its instants have passed";
const NOT_PAST: &str = "no edit fires into the past";
const CERTAIN: &str = "a skipped run does not start";

#[derive(Clone, Debug)]
struct Rules {
    /// J1: an edit waits until the watermark has reached the present.
    at_watermark: bool,
    /// J2: the ledger remembers a move back, and a move forward.
    remembers_early: bool,
    remembers_late: bool,
    /// J2: a fire that would move to a decided instant gets a row.
    records_passed: bool,
    /// J3: a skip is refused once the run is decided.
    checks_skip: bool,
    /// J3: a skip holds wherever the fire moves.
    skip_follows: bool,
}

const OWN: u8 = 3;
const LAST: u8 = 5;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    now: u8,
    watermark: u8,
    /// The instant that the calendar gives the fire, and the time of that edit.
    edit: Option<(u8, u8)>,
    moved_to: Option<u8>,
    skip_at: Option<u8>,
    runs: u8,
    skips: u8,
    has_run_in_past: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Tick,
    Decide,
    Edit(u8),
    Skip,
}

impl Step {
    fn all() -> impl Iterator<Item = Step> {
        [Step::Tick, Step::Decide, Step::Skip].into_iter().chain((1..=LAST).map(Step::Edit))
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        let (target, edited_at) = world.edit.unwrap_or((OWN, 0));
        let due = world.moved_to.unwrap_or(target);
        match step {
            Step::Tick if world.now < LAST => world.now += 1,
            Step::Edit(to) if world.watermark >= world.now || !self.at_watermark => world.edit = Some((to, world.now)),
            Step::Skip if world.moved_to.unwrap_or(target.min(OWN)) > world.watermark || !self.checks_skip => world.skip_at = Some(due),
            Step::Decide if world.watermark <= world.now && world.watermark < LAST => {
                world.watermark += 1;
                let at = world.watermark;
                let is_remembered = if target < OWN { self.remembers_early } else { self.remembers_late };
                if world.moved_to.is_none() && at == OWN && target < OWN {
                    world.skips += u8::from(self.records_passed);
                } else if world.moved_to.is_none() && at == target.min(OWN) && is_remembered {
                    world.moved_to = Some(target);
                }
                if at == due && (at <= OWN || world.moved_to.is_some() || !self.remembers_late) {
                    let is_skipped = world.skip_at.is_some_and(|skip_at| skip_at == at || self.skip_follows);
                    *(if is_skipped { &mut world.skips } else { &mut world.runs }) += 1;
                    world.has_run_in_past |= !is_skipped && at <= edited_at;
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(ONCE, |_, world: &World| world.runs + world.skips <= 1),
            Property::always(RECORDED, |_, world: &World| world.watermark < LAST || world.runs + world.skips > 0),
            Property::always(NOT_PAST, |_, world: &World| !world.has_run_in_past),
            Property::always(CERTAIN, |_, world: &World| world.skip_at.is_none() || world.runs == 0),
            Property::sometimes("it runs early", |_, world: &World| world.runs == 1 && world.watermark < OWN),
            Property::sometimes("it runs late", |_, world: &World| world.runs == 1 && world.moved_to > Some(OWN)),
        ]
    }
}

model! {
    at least 1_000 states;
    without_at_watermark: at_watermark breaks NOT_PAST;
    without_remembers_early: remembers_early breaks ONCE;
    without_remembers_late: remembers_late breaks RECORDED;
    without_records_passed: records_passed breaks RECORDED;
    without_checks_skip: checks_skip breaks CERTAIN;
    without_skip_follows: skip_follows breaks CERTAIN;
}
