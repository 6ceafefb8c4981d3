//! The performance of a cluster on one machine: three controllers, a worker and PostgreSQL, as processes of the profile `dist`.
//!
//! `cargo bench --bench cluster` runs all sections. Arguments select sections, and `quick` runs fewer and shorter rounds: `cargo bench
//! --bench cluster -- quick lateness`. PostgreSQL and etcd must be installed. Each section has its own server.
//!
//! All parts share the processors of the machine: controllers, worker, commands, database, and this bench. Rounds with Chrono-Flow and with
//! the comparison alternate.

mod api;
mod cluster;
mod costs;
mod database;
mod engine;
mod jobs;
mod kills;
mod neighbours;
mod pages;
mod process;
mod scale;
#[allow(dead_code)] // Not every bench uses everything in the shared code.
#[path = "../support/mod.rs"]
mod support;
mod takeover;

use chrono_flow_test_support::postgres;

/// The allocator of a controller, because some sections run its code in this process.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> anyhow::Result<()> {
    if let [_, first, rest @ ..] = &Vec::from_iter(std::env::args())[..]
        && first == scale::light::ARGUMENT
    {
        return scale::light::run(rest);
    }
    support::run(&[
        ("engine", engine::run),
        ("calendars", engine::with_calendars),
        ("history", costs::history::run),
        ("lateness", costs::lateness::run),
        ("throughput", costs::throughput::run),
        ("rest", costs::rest::run),
        ("workers", costs::rest::with_workers),
        ("writes", costs::writes::run),
        ("timers", costs::timers::run),
        ("stuck", costs::stuck::run),
        ("millions", scale::millions::in_a_cluster),
        ("millions-alone", scale::millions::on_one_server),
        ("timers-memory", scale::timers::run),
        ("fleet", scale::fleet::run),
        ("flows", |effort| support::flows::run::<cluster::Cluster>(effort, 25)),
        ("backfill", support::backfill::run::<cluster::Cluster>),
        ("teams", support::teams::run::<cluster::Cluster>),
        ("neighbours", neighbours::run),
        ("kills", kills::run),
        ("jobs", jobs::run),
        ("pages", pages::run),
        ("occurrences", pages::of_occurrences),
        ("footprint", costs::footprint::run),
        ("versus", support::versus::run::<cluster::Cluster>),
    ])
}
