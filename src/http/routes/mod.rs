//! The routes.

pub(crate) mod api;
pub(crate) mod openapi;
