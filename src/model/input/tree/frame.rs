//! Splits a file into its documents, and notices if the output of `export` or `import` is not complete.
//!
//! YAML that is cut off is usually still valid. So that output begins and ends with a comment. The comments count nothing, because people
//! edit and join such files.

pub const START: &str = "# Chrono-Flow documents: start";
pub const END: &str = "# Chrono-Flow documents: end";
/// Follows the start if an import has failed.
pub const FAILED: &str = "# Chrono-Flow documents: some are missing, because the import failed";
/// JSON has no comments, so a failed import adds an object with this key.
pub const FAILED_KEY: &str = "import_failed";

/// The marks of an import whose input had no jobs. That is no error, but the command before the import may have failed.
pub const EMPTY: &str = "# Chrono-Flow documents: some may be missing, because an input of the import had no jobs";
pub const EMPTY_KEY: &str = "import_empty";

/// Puts YAML documents between the two comments. `mark` is [`FAILED`] or [`EMPTY`].
pub fn around(documents: &str, mark: Option<&str>) -> String {
    match mark {
        Some(mark) => format!("{START}\n{mark}\n{documents}{END}\n"),
        None if documents.is_empty() => String::new(),
        None => format!("{START}\n{documents}{END}\n"),
    }
}

/// The error for the mark of a failed import.
pub(super) fn failed(mark: &str) -> String {
    format!(
        "the import that wrote this has failed, so jobs are missing. Fix its errors and repeat it, or add the jobs and delete this {mark}"
    )
}

/// Passes each piece of a text to `take`, or else an error, with the number of its first line. A line that begins with `---` can't occur
/// inside YAML or JSON, so an invalid document does not affect the next one.
pub(super) fn split<'a>(text: &'a str, mut take: impl FnMut(usize, Result<&'a str, String>)) {
    // The piece before a cut is dropped: half a command must not run.
    let cut = |start: usize| {
        format!(
            "the file is cut off: line {start} begins an export or import, but its last line is missing, so its last document is not \
             read. If nothing else is missing, add the line `{END}` after it"
        )
    };
    let (mut first, mut from, mut offset, mut open) = (1, 0, 0, None);
    for (number, whole) in (1..).zip(text.split_inclusive('\n')) {
        let (line, piece) = (whole.trim_end(), &text[from..offset]);
        offset += whole.len();
        let behind = |mark: &str| line.strip_prefix(mark).filter(|rest| rest.is_empty() || rest.starts_with([' ', '\t']));
        if line == START || open.is_some() && line.ends_with(START) {
            take(first, open.replace(number).map_or(Ok(piece), |start| Err(cut(start))));
            (first, from) = (number + 1, offset);
        } else if let Some(rest) = behind("---").or_else(|| behind("...")) {
            take(first, Ok(piece));
            (first, from) = (number, offset - whole.len() + line.len() - rest.trim_start().len());
        } else if line == END {
            open = None;
        } else if line == FAILED {
            take(number, Err(failed("line")));
        }
    }
    take(first, open.map_or(Ok(&text[from..]), |start| Err(cut(start))));
}
