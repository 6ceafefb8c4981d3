//! The version of Chrono-Flow, and the commit of a build.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The version of Chrono-Flow on a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeVersion([u16; 3]);

impl NodeVersion {
    /// The version of this program.
    pub const OWN: NodeVersion = NodeVersion([
        number(env!("CARGO_PKG_VERSION_MAJOR")),
        number(env!("CARGO_PKG_VERSION_MINOR")),
        number(env!("CARGO_PKG_VERSION_PATCH")),
    ]);
}

const fn number(digits: &str) -> u16 {
    let Ok(number) = u16::from_str_radix(digits, 10) else { panic!("a part of the version is too large") };
    number
}

impl fmt::Display for NodeVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.0;
        write!(f, "{major}.{minor}.{patch}")
    }
}

/// The first seven digits of a commit. It is a number, so that another node can't send any other text.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct GitCommit(u32);

impl GitCommit {
    pub fn read(hash: &str) -> Option<GitCommit> {
        u32::from_str_radix(hash.get(..7)?, 16).ok().map(GitCommit)
    }
}

impl fmt::Display for GitCommit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:07x}", self.0)
    }
}

/// A version for people, such as `0.4.0+057aa17`. It is one word, so that scripts can still split a table at its blanks.
pub fn with_commit(version: Option<&str>, commit: Option<&str>) -> String {
    let version = version.unwrap_or("unknown");
    commit.map_or_else(|| version.to_owned(), |commit| format!("{version}+{commit}"))
}
