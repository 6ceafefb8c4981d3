//! The cost and the precision of the standalone process, compared with a simple loop that starts the same commands in the same way.
//!
//! `cargo bench --bench standalone` runs all sections. Arguments select sections, and `quick` runs fewer and shorter rounds: `cargo bench
//! --bench standalone -- quick lateness`.
//!
//! Rounds with Chrono-Flow and with the simple loop alternate, so that other work on the machine affects both. The results are medians.

mod guardian;
mod input;
mod jobs;
mod lateness;
mod masking;
mod memory;
mod occurrences;
mod readers;
mod requests;
mod server;
#[path = "../support/mod.rs"]
#[allow(dead_code)] // Not every bench uses everything in the shared code.
mod support;
mod throughput;

fn main() -> anyhow::Result<()> {
    support::run(&[
        ("guardian", guardian::run),
        ("throughput", throughput::run),
        ("requests", requests::rate),
        ("waiting", requests::waiting),
        ("lateness", lateness::run),
        ("flows", |effort| support::flows::run::<(server::Server, tempfile::TempDir)>(effort, 10)),
        ("jobs", jobs::run),
        ("calendars", jobs::with_calendars),
        ("backfill", support::backfill::run::<(server::Server, tempfile::TempDir)>),
        ("occurrences", occurrences::run),
        ("repairs", support::repairs::run::<(server::Server, tempfile::TempDir)>),
        ("input", input::run),
        ("masking", masking::run),
        ("readers", readers::run),
        ("memory", memory::run),
        ("versus", support::versus::run::<(server::Server, tempfile::TempDir)>),
    ])
}
