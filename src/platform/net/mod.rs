//! The one way out: every connection to a server that is not a node of the cluster begins here. `tls::trust` decides whose certificates
//! count.
//!
//! - `address` reads URLs, `proxy` chooses a proxy, `reach` classifies IP addresses, and `failure` says what a failure means.
//! - `dial` makes connections, directly by `tcp` or through a proxy by `tunnel`. `http` sends requests over them, each as a `link`.
//! - `spelling` keeps the case of header names. `blocking` runs name lookups and reads files beside the runtime.
//!
//! Invariants:
//! - A connection uses exactly the address that was checked, so nobody can use a name to reach a forbidden address.
//! - Nothing here follows a redirect. Only HTTP jobs do, each step as a request of its own.
//! - The text of a failure has no user, password, path or query.

mod address;
mod blocking;
mod dial;
mod failure;
mod http;
mod link;
mod proxy;
mod reach;
mod spelling;
mod tcp;
mod tunnel;

pub use address::Address;
pub use dial::Dialer;
pub use failure::{Cause, Failure, retry_after, within};
pub use http::{Client, Request, Response};
pub use proxy::Proxies;
pub use reach::Allowed;
pub use spelling::Spelling;
pub use tcp::{Stream, connect_tcp};
