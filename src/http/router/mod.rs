//! The router.

pub(crate) mod dispatch;
pub(crate) mod forms;
pub(crate) mod revocation;
