//! Reads the values of a run, and refuses them if they contain one of its secrets. Pure.

use chrono_flow_model::Values;
use chrono_flow_model::flows::values::parse;
use chrono_flow_model::input::encoding;
use chrono_flow_model::limits::VALUES_BYTES_MAX;

use super::forms;

/// A part of a secret, such as the password of a URL, fails no run.
pub fn read_values(bytes: &[u8], secrets: &[String]) -> Result<Values, String> {
    let text = match encoding::document(bytes) {
        Ok(text) if bytes.len() <= VALUES_BYTES_MAX && !secrets.is_empty() => text,
        _ => return parse(bytes, &[]),
    };
    // The file is small, and the secrets can have very many lines. So the file gets the index: the sorted ends of its lines.
    let mut ends = Vec::from_iter(text.lines().flat_map(|line| line.char_indices().map(move |(at, _)| &line[at..])));
    ends.sort_unstable();
    let mut found = Vec::new();
    forms::each_of_release_4(secrets, |form| {
        if ends.get(ends.partition_point(|end| *end < form)).is_some_and(|end| end.starts_with(form)) {
            found.push(form.as_bytes().to_vec());
        }
    });
    parse(bytes, &found)
}
