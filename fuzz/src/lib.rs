//! The fuzz targets. Each is a function that accepts any bytes, and panics only if there is a bug.
//!
//! libFuzzer calls them through `fuzz_targets/`. `tests/fuzz` calls them with the corpus and with random changes of it.

pub mod callers;
pub mod consensus_frame;
pub mod containers;
pub mod documents;
pub mod holidays;
pub mod importers;
pub mod job_json;
pub mod ledger_entry;
pub mod ledger_snapshot;
pub mod rpc_frames;
pub mod rpc_handshake;
pub mod schedule;
pub mod script;
pub mod values;
pub mod worker_files;
pub mod worker_orders;

pub type Target = fn(&[u8]);

/// By name. This is also the name of the folder with the corpus.
pub const TARGETS: [(&str, Target); 15] = [
    ("callers", callers::run),
    ("consensus_frame", consensus_frame::run),
    ("containers", containers::run),
    ("documents", documents::run),
    ("holidays", holidays::run),
    ("importers", importers::run),
    ("job_json", job_json::run),
    ("ledger_entry", ledger_entry::run),
    ("ledger_snapshot", ledger_snapshot::run),
    ("rpc_frames", rpc_frames::run),
    ("rpc_handshake", rpc_handshake::run),
    ("schedule", schedule::run),
    ("values", values::run),
    ("worker_files", worker_files::run),
    ("worker_orders", worker_orders::run),
];

/// The first byte selects how the rest is read.
fn split(bytes: &[u8]) -> (u8, &[u8]) {
    bytes.split_first().map_or((0, bytes), |(first, rest)| (*first, rest))
}
