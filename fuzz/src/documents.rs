//! The YAML and JSON files of `apply`.

use chrono_flow::client::fuzz::read_documents;
use chrono_flow::model::UnixMs;

pub fn run(bytes: &[u8]) {
    read_documents(bytes, UnixMs(1_790_000_000_000));
}
