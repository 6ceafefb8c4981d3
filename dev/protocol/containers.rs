//! One run in a container (PROTOCOL E8, E9). Its worker crashes, start calls arrive late or without an answer, and the Pod is deleted.
//! Like Docker, the back end starts a container again that has exited. `lost_after_s` is endless here.

use stateright::Property;

const STARTS_ONCE: &str = "the command starts at most once, here or on another worker";
const END_IS_TRUE: &str = "no command runs after the end of its run";
const KEEPS_RESULT: &str = "the worker removes no container whose result is needed";
const NO_LEAK: &str = "a worker that takes new runs has no container that it does not know";

#[derive(Clone, Debug)]
struct Rules {
    /// The note `starting` is on disk before the start call.
    note_synced: bool,
    /// A start call without an answer is not repeated.
    one_call: bool,
    /// The start call needs a permit.
    permit: bool,
    /// A new worker takes over the runs with the note.
    takes_over: bool,
    /// A Pod that is gone may still be running.
    end_needs_exit: bool,
    /// The container stays until its run is recorded.
    removed_last: bool,
    /// A new worker first removes its containers without a note.
    sweeps: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Container {
    #[default]
    Absent,
    Created,
    Running,
    Exited,
    /// The back end no longer shows it, but its node has not stopped it.
    Hidden,
}

/// The run in the memory of its worker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Worker {
    #[default]
    Staged,
    Prepared,
    Noted,
    Watching,
    SawExit,
    Down,
    Without,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    container: Container,
    worker: Worker,
    has_note: bool,
    is_call_under_way: bool,
    /// The permit has ended before the due time, so the leader moves the run (PROTOCOL D1).
    has_lost_permit: bool,
    has_moved: bool,
    is_recorded: bool,
    has_lost_result: bool,
    starts: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Create,
    LosePermit,
    Note,
    CallStart,
    CallArrives,
    CallIsLost,
    Exit,
    DeletePod,
    Look,
    Record,
    Remove,
    Crash,
    Restart,
}

impl Step {
    fn all() -> [Step; 13] {
        use Step::*;
        [Create, LosePermit, Note, CallStart, CallArrives, CallIsLost, Exit, DeletePod, Look, Record, Remove, Crash, Restart]
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        use {Container::*, Worker::*};
        match (step, world.worker, world.container) {
            (Step::Create, Staged, _) => {
                world.container = Created;
                world.worker = Prepared;
            }
            (Step::LosePermit, Staged | Prepared, _) => {
                world.has_lost_permit = true;
                world.has_moved = true;
            }
            (Step::Note, Prepared, _) => {
                world.has_note = self.note_synced;
                world.worker = Noted;
            }
            (Step::CallStart, Noted, _) if !(self.permit && world.has_lost_permit) => {
                world.is_call_under_way = true;
                world.worker = Watching;
            }
            (Step::CallStart, Watching, _) if !self.one_call && world.starts < 2 => world.is_call_under_way = true,
            (Step::CallArrives, _, Created | Exited) if world.is_call_under_way => {
                world.is_call_under_way = false;
                world.container = Running;
                world.starts += 1;
            }
            (Step::CallIsLost, ..) => world.is_call_under_way = false,
            (Step::Exit, _, Running) => world.container = Exited,
            (Step::Exit, _, Hidden) => world.container = Absent,
            (Step::DeletePod, _, Running) => world.container = Hidden,
            (Step::Look, Watching, Exited) => world.worker = SawExit,
            (Step::Look, Watching, Hidden | Absent) if !self.end_needs_exit => world.worker = SawExit,
            (Step::Record, SawExit, _) => world.is_recorded = true,
            (Step::Remove, SawExit, Exited) if world.is_recorded || !self.removed_last => world.container = Absent,
            (Step::Crash, worker, container) => {
                world.has_lost_result |= worker == SawExit && container == Absent && !world.is_recorded;
                world.worker = Down;
            }
            (Step::Restart, Down, _) if world.has_note => world.worker = if self.takes_over { Watching } else { SawExit },
            (Step::Restart, Down, _) => {
                world.has_moved = true;
                world.worker = Without;
                if self.sweeps {
                    world.container = Absent;
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn promises() -> Vec<Property<Rules>> {
        use Container::*;
        vec![
            Property::always(STARTS_ONCE, |_, world: &World| world.starts + u8::from(world.has_moved) <= 1),
            Property::always(END_IS_TRUE, |_, world: &World| !(world.is_recorded && matches!(world.container, Running | Hidden))),
            Property::always(KEEPS_RESULT, |_, world: &World| !world.has_lost_result),
            Property::always(NO_LEAK, |_, world: &World| world.worker != Worker::Without || world.container == Absent),
            Property::sometimes("it outlives its worker", |_, world: &World| world.worker == Worker::Down && world.container == Running),
            Property::sometimes("it is recorded and removed", |_, world: &World| world.is_recorded && world.container == Absent),
        ]
    }
}

model! {
    at least 25 states;
    without_note_synced: note_synced breaks STARTS_ONCE;
    without_one_call: one_call breaks STARTS_ONCE;
    without_permit: permit breaks STARTS_ONCE;
    without_takes_over: takes_over breaks END_IS_TRUE;
    without_end_needs_exit: end_needs_exit breaks END_IS_TRUE;
    without_removed_last: removed_last breaks KEEPS_RESULT;
    without_sweeps: sweeps breaks NO_LEAK;
}
