//! Groups: lists of members that are released by a rule, and have one result (PROTOCOL I). A flow releases its steps by their edges, and a
//! fan-out its parts by a window. Nothing is counted: the next release follows from the states of the members.
//!
//! - `group`: one group. `round`: the current go at a flow. `turns`: the members that may start. `result`: the result of a group.
//! - `state` has all groups. Only the files of this folder touch its fields:
//!   `seats` follows the runs of the members, and `rounds` the round of each flow. `waits` has what the gate needs.
//! - `values` hands text from step to step. `late` takes the success of a lost member, and `roll_back` takes a success back.
//! - `resumable` keeps the flows that have work left, with the index in `kept`.

mod group;
mod kept;
mod late;
mod result;
mod resumable;
mod roll_back;
mod round;
mod rounds;
mod seats;
mod state;
mod turns;
mod values;
mod waits;

pub(crate) use group::Broken;
pub use group::{End, Group, Member};
pub(crate) use round::{Finals, Round, RoundKind};
pub use state::FlowState;
pub(crate) use state::{GroupId, MemberId, derived_id};
pub(crate) use turns::Obstacle;
pub(crate) use values::nearest_writers;
