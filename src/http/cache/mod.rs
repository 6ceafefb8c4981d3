//! What the server remembers for a short time, for all callers.
//!
//! - `refreshes`: pages that browsers refresh. `forms`: the responses to recent forms.

pub mod forms;
pub mod refreshes;
