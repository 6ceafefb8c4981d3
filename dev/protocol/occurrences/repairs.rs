//! Two repairs, such as a resume and a backfill, want to pay the invoices of a failed day (PROTOCOL K4). Each reads the history first, and
//! reaches the ledger later.

use stateright::Property;

const ONCE: &str = "the invoices are paid at most once";

#[derive(Clone, Debug)]
struct Rules {
    /// K4: the request is refused if the history shows the day as done.
    history_read: bool,
    /// K4: `apply` refuses a repair while another one is open.
    one_at_a_time: bool,
    /// K4: `apply` refuses a repair if another one has ended since the read.
    read_is_current: bool,
}

const ENDS_MAX: u8 = 3;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Repair {
    #[default]
    Idle,
    /// With the number of ends at the time of the read.
    Proposed(u8),
    Open,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    repairs: [Repair; 2],
    ends: u8,
    payments: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Read(usize),
    Apply(usize),
    Fail(usize),
    Pay(usize),
}

impl Step {
    fn all() -> impl Iterator<Item = Step> {
        (0..2).flat_map(|repair| [Step::Read, Step::Apply, Step::Fail, Step::Pay].map(|step| step(repair)))
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        let (Step::Read(repair) | Step::Apply(repair) | Step::Fail(repair) | Step::Pay(repair)) = step;
        world.repairs[repair] = match (step, world.repairs[repair]) {
            (Step::Read(_), Repair::Idle) if world.payments == 0 || !self.history_read => Repair::Proposed(world.ends),
            (Step::Apply(_), Repair::Proposed(_)) if self.one_at_a_time && world.repairs.contains(&Repair::Open) => Repair::Idle,
            (Step::Apply(_), Repair::Proposed(ends)) if self.read_is_current && ends < world.ends => Repair::Idle,
            (Step::Apply(_), Repair::Proposed(_)) => Repair::Open,
            (Step::Fail(_) | Step::Pay(_), Repair::Open) if world.ends < ENDS_MAX => {
                world.ends += 1;
                world.payments += u8::from(step == Step::Pay(repair));
                Repair::Idle
            }
            _ => return None,
        };
        Some(())
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(ONCE, |_, world: &World| world.payments <= 1),
            Property::sometimes("a repair pays after another has failed", |_, world: &World| world.payments == 1 && world.ends > 1),
        ]
    }
}

model! {
    at least 50 states;
    without_history_read: history_read breaks ONCE;
    without_one_at_a_time: one_at_a_time breaks ONCE;
    without_read_is_current: read_is_current breaks ONCE;
}
