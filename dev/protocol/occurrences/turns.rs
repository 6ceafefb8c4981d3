//! Two nights of a job with `overlap: skip` have failed, and both are repaired (PROTOCOL K8). Meanwhile the next night comes due, and
//! somebody loads the second night by hand.

use stateright::Property;

const APART: &str = "no two runs are open at once";
const IN_ORDER: &str = "the older night is repaired first";
const ONCE: &str = "a repair loads no night that is loaded";
const NOT_SKIPPED: &str = "no fire is skipped for a repair";
const FIRES_FIRST: &str = "a fire waits for one repair at most";

#[derive(Clone, Debug)]
struct Rules {
    /// K8: a repair begins only if no run of its job is open.
    awaits_free_job: bool,
    /// K8: the oldest waiting repair begins.
    oldest_first: bool,
    /// K8: a repair begins only if no fire is queued.
    yields_to_fires: bool,
    /// J5: a fire waits for a repair, whatever `overlap` says.
    holds_fires: bool,
    /// K8: the success of a rival ends a waiting repair.
    drops_redone: bool,
}

const NIGHTS: usize = 2;
/// The night that the manual run loads.
const BY_HAND: usize = 1;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Run {
    #[default]
    Unasked,
    Waiting,
    Running,
    Ended,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    repairs: [Run; NIGHTS],
    fire: Run,
    manual: Run,
    is_loaded: [bool; NIGHTS],
    // Only the promises read the rest.
    has_passed_older: bool,
    has_loaded_twice: bool,
    has_skipped_for_repair: bool,
    has_passed_fire: bool,
}

impl World {
    fn running(&self) -> usize {
        self.repairs.iter().chain([&self.fire, &self.manual]).filter(|run| **run == Run::Running).count()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Ask(usize),
    Begin(usize),
    EndRepair(usize),
    ComeDue,
    StartFire,
    EndFire,
    RunByHand,
    EndByHand { is_success: bool },
}

impl Step {
    fn all() -> impl Iterator<Item = Step> {
        let of_repairs = (0..NIGHTS).flat_map(|night| [Step::Ask(night), Step::Begin(night), Step::EndRepair(night)]);
        let by_hand = [Step::RunByHand, Step::EndByHand { is_success: true }, Step::EndByHand { is_success: false }];
        of_repairs.chain([Step::ComeDue, Step::StartFire, Step::EndFire]).chain(by_hand)
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        let is_free = world.running() == 0;
        match step {
            // The planner has a doubt if the manual run is open or has succeeded.
            Step::Ask(BY_HAND) if world.manual == Run::Running || world.is_loaded[BY_HAND] => return None,
            Step::Ask(night) if world.repairs[night] == Run::Unasked => world.repairs[night] = Run::Waiting,
            Step::Begin(night) if world.repairs[night] == Run::Waiting => self.begin(world, night)?,
            Step::EndRepair(night) if world.repairs[night] == Run::Running => {
                world.repairs[night] = Run::Ended;
                world.has_loaded_twice |= world.is_loaded[night];
                world.is_loaded[night] = true;
            }
            Step::ComeDue if world.fire == Run::Unasked => {
                let meets_repair = world.repairs.contains(&Run::Running);
                let is_skipped = !(is_free || meets_repair && self.holds_fires);
                world.fire = if is_skipped { Run::Ended } else { Run::Waiting };
                world.has_skipped_for_repair = is_skipped && meets_repair;
            }
            Step::StartFire if world.fire == Run::Waiting && is_free => world.fire = Run::Running,
            Step::EndFire if world.fire == Run::Running => world.fire = Run::Ended,
            Step::RunByHand if world.manual == Run::Unasked && is_free => world.manual = Run::Running,
            Step::EndByHand { is_success } if world.manual == Run::Running => {
                world.manual = Run::Ended;
                world.is_loaded[BY_HAND] |= is_success;
                if is_success && self.drops_redone && world.repairs[BY_HAND] == Run::Waiting {
                    world.repairs[BY_HAND] = Run::Ended;
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn begin(&self, world: &mut World, night: usize) -> Option<()> {
        let has_older = world.repairs[..night].contains(&Run::Waiting);
        let has_queued_fire = world.fire == Run::Waiting;
        if (self.awaits_free_job && world.running() > 0) || (self.oldest_first && has_older) || (self.yields_to_fires && has_queued_fire) {
            return None;
        }
        world.repairs[night] = Run::Running;
        world.has_passed_older |= has_older;
        world.has_passed_fire |= has_queued_fire;
        Some(())
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(APART, |_, world: &World| world.running() <= 1),
            Property::always(IN_ORDER, |_, world: &World| !world.has_passed_older),
            Property::always(ONCE, |_, world: &World| !world.has_loaded_twice),
            Property::always(NOT_SKIPPED, |_, world: &World| !world.has_skipped_for_repair),
            Property::always(FIRES_FIRST, |_, world: &World| !world.has_passed_fire),
            Property::sometimes("the fire runs between the repairs", |_, world: &World| {
                world.repairs == [Run::Ended, Run::Waiting] && world.fire == Run::Running
            }),
            Property::sometimes("the repair runs after the manual run has failed", |_, world: &World| {
                world.manual == Run::Ended && world.repairs[BY_HAND] == Run::Running
            }),
        ]
    }
}

model! {
    at least 100 states;
    without_awaits_free_job: awaits_free_job breaks APART;
    without_oldest_first: oldest_first breaks IN_ORDER;
    without_yields_to_fires: yields_to_fires breaks FIRES_FIRST;
    without_holds_fires: holds_fires breaks NOT_SKIPPED;
    without_drops_redone: drops_redone breaks ONCE;
}
