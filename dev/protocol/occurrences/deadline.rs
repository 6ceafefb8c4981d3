//! One run must be done by a deadline (PROTOCOL K6). Two leaders propose to judge it, at any later time. A poll follows the deadline.

use stateright::Property;

const TOLD: &str = "a deadline that is judged was told exactly if it was missed";
const ONCE: &str = "no deadline is told twice";
const STAYS: &str = "the alarm is open until work is done";

#[derive(Clone, Debug)]
struct Rules {
    /// K6: `apply` judges only the next deadline, and moves it on.
    moves_on: bool,
    /// K6: open work has work left.
    counts_open: bool,
    /// K6: so has a fire that is not decided.
    counts_undecided: bool,
    /// K6: the end of the work counts, and not the time of the judgement.
    by_end: bool,
    /// K6: idle work ends no alarm.
    ignores_idle: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Work {
    #[default]
    Undecided,
    Open,
    Idle,
    Failed,
    Done,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    /// The run before the deadline, and the one after it.
    runs: [Work; 2],
    has_ended_late: bool,
    /// Set at the deadline: whether the work was done then.
    was_done: Option<bool>,
    proposals_applied: u8,
    messages: u8,
    has_alarm: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// A decision, or a repair.
    Start(usize),
    End(usize, Work),
    DeadlinePasses,
    Judge,
}

impl Step {
    fn all() -> impl Iterator<Item = Step> {
        let ends = (0..2).flat_map(|run| [Work::Idle, Work::Failed, Work::Done].map(|end| Step::End(run, end)));
        ends.chain([Step::Start(0), Step::Start(1), Step::DeadlinePasses, Step::Judge])
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        let has_passed = world.was_done.is_some();
        match step {
            Step::Start(run) if matches!(world.runs[run], Work::Undecided | Work::Failed) && (run == 0 || has_passed) => {
                world.runs[run] = Work::Open;
            }
            Step::End(run, end) if world.runs[run] == Work::Open => {
                world.runs[run] = end;
                world.has_ended_late |= run == 0 && has_passed;
                world.has_alarm &= end == Work::Failed || end == Work::Idle && self.ignores_idle;
            }
            Step::DeadlinePasses if !has_passed => world.was_done = Some(world.runs[0] == Work::Done),
            Step::Judge if has_passed && world.proposals_applied < 2 => {
                if (world.proposals_applied == 0 || !self.moves_on) && self.is_missed(world) {
                    world.messages += 1;
                    world.has_alarm = !world.runs.contains(&Work::Done);
                }
                world.proposals_applied += 1;
            }
            _ => return None,
        }
        Some(())
    }

    fn is_missed(&self, world: &World) -> bool {
        match world.runs[0] {
            Work::Undecided => self.counts_undecided,
            Work::Open => self.counts_open,
            Work::Idle | Work::Failed => true,
            Work::Done => self.by_end && world.has_ended_late,
        }
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(TOLD, |_, world: &World| world.proposals_applied == 0 || world.was_done == Some(world.messages == 0)),
            Property::always(ONCE, |_, world: &World| world.messages <= 1),
            Property::always(STAYS, |_, world: &World| world.messages == 0 || world.has_alarm != world.runs.contains(&Work::Done)),
            Property::sometimes("late work has ended an alarm", |_, world: &World| world.messages > 0 && !world.has_alarm),
        ]
    }
}

model! {
    at least 100 states;
    without_moves_on: moves_on breaks ONCE;
    without_counts_open: counts_open breaks TOLD;
    without_counts_undecided: counts_undecided breaks TOLD;
    without_by_end: by_end breaks TOLD;
    without_ignores_idle: ignores_idle breaks STAYS;
}
