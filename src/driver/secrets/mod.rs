//! The stored secrets on a controller (PROTOCOL L4).
//!
//! - `values` seals and opens them. `upkeep` seals them anew for a new cluster secret.
//! - `users` finds the jobs and targets that name them. `advice` finds the facts for warnings.
//!
//! `orders::secrets` hands them to workers.
//! - `targets`: the secrets of notification targets.

pub mod advice;
mod targets;
pub mod upkeep;
pub mod users;
mod values;
