//! Code that several test programs share.

#![allow(clippy::new_without_default, reason = "they create folders and start servers")]

pub mod api;
pub mod audit;
pub mod backups;
pub mod browser;
pub mod calendar_seed;
pub mod clock;
pub mod cluster;
pub mod dead_disk;
pub mod disk;
pub mod examples;
pub mod inbox;
pub mod long_run;
pub mod machine;
pub mod netns;
pub mod nginx;
pub mod node;
pub mod port;
pub mod postgres;
pub mod promises;
pub mod provider;
pub mod random;
pub mod reverse_proxy;
pub mod server;
pub mod tables;
pub mod timer_seed;
pub mod wait;
pub mod witness;
pub mod work;

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// The program under test. Cargo builds it for the tests of the root package, in a folder above their own programs.
pub fn program() -> &'static Path {
    static PATH: LazyLock<PathBuf> = LazyLock::new(|| {
        let test = std::env::current_exe().unwrap();
        test.ancestors().map(|folder| folder.join("chrono-flow")).find(|path| path.is_file()).expect("Cargo has built the program")
    });
    &PATH
}
