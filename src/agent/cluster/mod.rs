//! The worker's side of the conversation with the controllers.
//!
//! - `service`: receives orders, over the connections of `offers`. `requests`: the messages to the main loop.
//! - `session`: keeps the lease. `reports`, `ends`: report runs until the leader acknowledges them. `tasks`: starts both.
//! - `calls`: the content and the timeouts of calls. `links`: the known controllers. `rpc_link`: the connection to one.

pub mod calls;
pub mod ends;
pub mod links;
pub mod offers;
pub mod reports;
pub mod requests;
pub mod rpc_link;
pub mod service;
pub mod session;
pub mod tasks;
