//! Takes a request to its handler, and the response back.
//!
//! - `filter` takes the request from warp. `dispatch` has its steps. `admit` checks the role of the caller.
//! - `forms` reads the forms of pages, and shows them again after an error. `prefix` serves everything under a path.
//! - `memory` limits large responses. `revocation` ends long ones when their token is revoked. `work` runs the handler.

mod admit;
mod dispatch;
mod filter;
mod forms;
mod memory;
pub mod prefix;
mod revocation;
mod work;

pub use filter::filter;
