//! The services between nodes, and their messages. These are formats: other versions of the program must understand them.
//!
//! - `wire`: between workers and controllers. `peer`: between controllers. `admission`: certificates for invited workers.

pub mod admission;
pub mod peer;
pub mod wire;
