//! The HTTP server: the JSON API (docs/api.md) and the pages at `/ui/`. Every controller serves all of it.
//!
//! Each part imports only from those below it:
//! - `released` serves the engine and the database of another program.
//! - `server` accepts connections. `fuzz` has the entry points of the fuzz targets.
//! - `router` checks a request, calls its handler, and sends the response.
//! - `routes` has the tables of all routes, with the role that each one needs.
//! - `pages` has the handlers of the pages.
//! - `api` has the handlers of the JSON API.
//! - `identify` finds out who calls.
//! - `context` is what a handler gets: engine and database, restricted to its caller.
//! - `cache` is what the server remembers for a short time.
//! - `auth` has callers and their rights.
//! - `message` has requests, responses and errors.
//! - `why` explains why a job ran, or did not. `oidc` signs people in at identity providers.
//! - `limits` and `settings` bound connections and memory. `site` is the address of the server behind a reverse proxy.
//!
//! Invariants:
//! - Everything that a client sends is limited in size and time before it is processed. So is every wait for a client.
//! - The limits for connections and memory apply to all clients together. If they are reached, the server closes connections of clients
//!   that keep it waiting.
//! - A handler runs on the threads of its caller's team, so it may calculate for as long as it needs. It delays no other team.
//! - Every request gets a response. If a handler panics, the response is 500, and the process continues.
//! - Jobs can be read and written while the database is down. Older runs are missing then, and the response says so.
//!
//! This crate is internal, and promises nothing. Other programs use `chrono_flow`.

mod api;
mod auth;
mod cache;
mod context;
#[doc(hidden)]
pub mod fuzz;
mod identify;
mod limits;
mod message;
pub mod oidc;
mod pages;
pub mod released;
mod router;
pub mod routes;
mod server;
mod settings;
mod site;
mod why;

use chrono_flow_model::{Permit, Role};

pub use router::prefix::site;
pub use server::Server;
pub use settings::*;

/// All routes and pages: method, path, and the required role.
pub fn routes() -> impl Iterator<Item = (&'static str, &'static str, Option<Role>)> {
    routes::find::all().map(|route| (route.method, route.pattern, route.permit.map(Permit::role)))
}
