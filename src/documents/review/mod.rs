//! Looks at documents before they are applied.
//!
//! - `warnings` collects the likely mistakes of a plan. `offline` checks files without a server. `schema` describes them for editors.

pub mod offline;
pub mod schema;
pub mod warnings;
