//! The secrets that the cluster stores for jobs (PROTOCOL L4). Pure.
//!
//! - `path`: their names, and the search up the folders. `sealed`: a value in the ledger.
//! - `handed`: the values that travel with one staged run. `escapes`: the forms in which programs repeat a value.
//!
//! No type with a plain value shows it in its `Debug` output.

pub mod escapes;
mod handed;
mod path;
mod sealed;

pub use crate::runs::secret_sources::{SOURCES_MAX, SecretSource, SourceKind, join_sources, split_sources};
pub use handed::{Handed, HandedSecret};
pub use path::{SecretFiles, is_secret_path, named_by, places};
pub use sealed::{SealFit, SecretKeys, StoredSecret};
