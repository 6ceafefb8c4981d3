//! Caches.

pub mod refreshes;
