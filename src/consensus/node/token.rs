//! The name of a request in the inputs and the effects of a turn.

/// Identifies a request until it gets its reply. The caller chooses it, and keeps it unique.
pub type Token = u64;
