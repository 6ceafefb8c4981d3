//! The YAML and JSON files of `apply`.

use chrono_flow_documents::fuzz::read_documents;
use chrono_flow_model::UnixMs;

pub fn run(bytes: &[u8]) {
    read_documents(bytes, UnixMs(1_790_000_000_000));
}
