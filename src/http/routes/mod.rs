//! All routes, each with its handler and the role that it needs.
//!
//! - `api` and `pages` are the tables, and `route` is one line of them.
//! - `find` looks up a request. `openapi` describes the API.

mod api;
pub mod find;
mod openapi;
mod pages;
pub mod route;
