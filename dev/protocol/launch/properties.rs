//! The promises, and the examples that must be possible.

use stateright::Property;

use super::steps::Launch;
use super::world::{Elsewhere, Fate, Place, Spool, World};

pub const STARTS_ONCE: &str = "an attempt starts at most once, anywhere";
pub const ONE_ALIVE: &str = "no two attempts of a run are alive at once";
pub const NOT_AFTER_REVOKE: &str = "nothing starts after the worker said that it has not started and won't";
pub const NOT_AFTER_PERMIT: &str = "nothing starts after the permit is over, as the leader counts it";
pub const NOT_ONCE_ENDED: &str = "nothing runs that has ended or was skipped, as the ledger says";
pub const NOT_AFTER_SUCCESS: &str = "no further attempt is given out once the first one is known to have succeeded";
pub const LOWER_TERM: &str = "nobody obeys a lower term";
pub const NO_OUTCOME_LOST: &str = "no outcome is forgotten before it is recorded";
pub const SETTLED: &str = "when faults end, the run is resolved, or unreachable with its worker away";

pub fn promises() -> Vec<Property<Launch>> {
    vec![
        Property::always(STARTS_ONCE, |_, world: &World| world.seen.starts < 2),
        Property::always(ONE_ALIVE, |_, world: &World| !(world.worker.alive && runs_elsewhere(world))),
        Property::always(NOT_AFTER_REVOKE, |_, world: &World| !world.seen.started_after_saying_so),
        Property::always(NOT_AFTER_PERMIT, |_, world: &World| !world.seen.started_after_permit),
        Property::always(NOT_ONCE_ENDED, |_, world: &World| {
            let has_ended = matches!(world.ledger.fate, Fate::Closed | Fate::Skipped);
            !(has_ended && (world.worker.alive || runs_elsewhere(world)))
        }),
        Property::always(NOT_AFTER_SUCCESS, |_, world: &World| !world.seen.repeated_after_success),
        Property::always(LOWER_TERM, |_, world: &World| !world.seen.lower_term_obeyed),
        Property::always(NO_OUTCOME_LOST, |_, world: &World| world.worker.spool != Spool::Deleted || world.ledger.outcome_known),
        Property::always(SETTLED, |launch: &Launch, world: &World| world.is_stormy() || world.now < launch.scope.end || is_settled(world)),
    ]
}

fn runs_elsewhere(world: &World) -> bool {
    matches!(world.elsewhere, Elsewhere::Running { .. })
}

fn is_settled(world: &World) -> bool {
    matches!(world.ledger.fate, Fate::Closed | Fate::Skipped) || Launch::is_unreachable(world)
}

pub const RUNS_HERE: &str = "the run starts on the worker";
pub const RUNS_HERE_LATE: &str = "the run starts on the worker under the second leader, by the order of the first";
pub const RUNS_HERE_THIRD: &str = "the run starts on the worker in its third session";
pub const RUNS_ELSEWHERE: &str = "the run moves, and starts on the second worker";
pub const RUNS_AGAIN: &str = "a second attempt starts";
pub const GIVEN_AGAIN: &str = "the worker gives the run back, gets it again, and starts it";
pub const SKIPPED: &str = "the worker gives the run back after a pause, and it is skipped";
pub const CLOSED: &str = "the run ends, and its result is deleted";
pub const UNREACHABLE: &str = "the worker stays away, and the run is unreachable";

pub fn examples() -> Vec<Property<Launch>> {
    vec![
        Property::sometimes(RUNS_HERE, |_, world: &World| world.worker.alive),
        Property::sometimes(RUNS_HERE_LATE, |_, world: &World| {
            let term_seen = world.worker.session.as_ref().map(|session| session.term_seen);
            world.worker.alive && world.ledger.term == 2 && term_seen == Some(1)
        }),
        Property::sometimes(RUNS_HERE_THIRD, |_, world: &World| {
            world.worker.alive && world.worker.session.as_ref().is_some_and(|session| session.id == 3)
        }),
        Property::sometimes(RUNS_ELSEWHERE, |_, world: &World| {
            let has_moved = matches!(world.ledger.fate, Fate::Given { to: Place::Elsewhere, epoch: 2.., attempt: 1 });
            has_moved && world.elsewhere == Elsewhere::Running { attempt: 1 }
        }),
        Property::sometimes(RUNS_AGAIN, |_, world: &World| world.elsewhere == Elsewhere::Running { attempt: 2 } && world.seen.starts == 1),
        Property::sometimes(GIVEN_AGAIN, |_, world: &World| {
            matches!(world.ledger.fate, Fate::Given { to: Place::Worker(_), epoch: 2, .. }) && world.worker.alive
        }),
        Property::sometimes(SKIPPED, |_, world: &World| world.ledger.fate == Fate::Skipped),
        Property::sometimes(CLOSED, |_, world: &World| world.ledger.fate == Fate::Closed && world.worker.spool == Spool::Deleted),
        Property::sometimes(UNREACHABLE, |launch: &Launch, world: &World| world.now == launch.scope.end && Launch::is_unreachable(world)),
    ]
}
