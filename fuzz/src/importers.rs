//! The files of other schedulers, as `import` reads them.

use chrono_flow_documents::fuzz::import;
use chrono_flow_model::UnixMs;

use super::split;

pub fn run(bytes: &[u8]) {
    let (choice, rest) = split(bytes);
    import(choice, rest, UnixMs(1_790_000_000_000));
}
