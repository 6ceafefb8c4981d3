//! Runs.
//!
//! - `run`: one attempt, from its decision to its end. `ending`: that end as a sentence. `output`: what the command has printed.
//! - `flow`: a whole flow, and its result. `wait`: what a queued run waits for.
//! - `verdict` is the only judge of work. `cause` has its reasons, and their words. `roll_back`: the work that a handler has taken back.
//! - `secret_sources`, `image_digest`: the secrets and the image that a run has used. `response`: the status that has failed a request.
//! - `error_detail` writes and reads the facts in the error of a run.
//! - `timer`: a later run, or the delivery of a hook. `size`: how much of a page a row takes.

pub mod cause;
pub mod ending;
pub mod error_detail;
pub mod flow;
pub mod image_digest;
pub mod output;
pub mod response;
pub mod roll_back;
pub mod run;
pub mod secret_sources;
pub mod size;
pub mod timer;
pub mod verdict;
pub mod wait;
