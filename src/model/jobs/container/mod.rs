//! The `field` with the container of a job. `image` and `mount` read its texts.

pub mod field;
pub mod image;
pub mod mount;
