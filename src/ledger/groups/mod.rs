//! Groups: lists of members that are released by a rule, and have one result (PROTOCOL I). A flow releases its steps by their edges, and a
//! fan-out its parts by a window. Nothing is counted: the next release follows from the states of the members.
//!
//! - `group`: one group. `state`: all of them. `round`: the current go at a flow.
//! - `turns`: the members that may start. `result`: the result of a group.
//! - `kept`: the index of the flows that can be resumed.

mod group;
mod kept;
mod result;
mod round;
mod state;
mod turns;

pub(crate) use group::Broken;
pub use group::{End, Group, Member};
pub(crate) use round::{Finals, Round, RoundKind, Unreplaced};
pub(crate) use state::{FlowState, GroupId, Seat, derived_id};
pub(crate) use turns::Obstacle;
