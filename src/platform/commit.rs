//! The commit that this program was built from. The root package sets it at the start, so that a new commit rebuilds no other crate.

use std::sync::OnceLock;

use chrono_flow_model::testing;
use chrono_flow_model::version::{GitCommit, with_commit};

static OWN: OnceLock<Option<GitCommit>> = OnceLock::new();

/// `hash` is empty if the build does not know its commit.
pub fn set(hash: &str) {
    OWN.get_or_init(|| GitCommit::read(testing::variable::<String>("CHRONO_FLOW_COMMIT").as_deref().unwrap_or(hash)));
}

pub fn own() -> Option<GitCommit> {
    *OWN.get()?
}

/// The version of this program, with its commit.
pub fn version() -> String {
    with_commit(Some(env!("CARGO_PKG_VERSION")), own().map(|commit| commit.to_string()).as_deref())
}
