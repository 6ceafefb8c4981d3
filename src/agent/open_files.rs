//! The limit of open files, and how many requests fit into it.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// A request has two pipes. The agent adds its spool file, and the sender up to two connections.
const FILES_PER_REQUEST: u64 = 4;
/// Left for everything else, or a third of a low limit: starts in transit, clients, and idle connections.
const FILES_RESERVED: u64 = 1_024;

pub(crate) fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Raises the limit as far as allowed, and returns it. Not for the guardian: commands would inherit it, and select(2) fails above 1,024.
pub(crate) fn raise_limit() -> u64 {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    limit()
}

/// The number of requests that a process with this limit can have at once.
pub(crate) fn requests_max(limit: u64) -> u64 {
    (limit - FILES_RESERVED.min(limit / 3)) / FILES_PER_REQUEST
}

/// The number of requests that can wait beside the runs in these slots.
pub(crate) fn spared_max(limit: u64, slots: u32) -> u32 {
    requests_max(limit).saturating_sub(slots.into()).try_into().unwrap_or(u32::MAX)
}
