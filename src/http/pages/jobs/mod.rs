//! The pages about jobs.

pub mod buttons;
pub mod edit;
pub mod list;
