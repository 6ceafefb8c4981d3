//! The size of the parts of a row that users can make large. A page of a list ends at `PAGE_BYTES_MAX` of them. Pure.

use crate::{Run, Values};

/// About the size of one edge in JSON.
const EDGE_BYTES: usize = 30;

/// The size of values in JSON, where a control character takes six bytes.
pub fn of_values(values: &Values) -> usize {
    let mut bytes = 0;
    for (name, value) in values {
        let controls = value.bytes().filter(u8::is_ascii_control).count();
        bytes += name.len() + value.len() + 5 * controls;
    }
    bytes
}

pub fn of_run(run: &Run) -> usize {
    let edges = run.flow.as_ref().map_or(0, |flow| flow.after.len());
    let secrets: usize = run.secrets.iter().map(|secret| secret.path.len()).sum();
    of_values(&run.parameters) + edges * EDGE_BYTES + secrets + run.error.as_ref().map_or(0, String::len)
}
