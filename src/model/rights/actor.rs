//! The names of authors in revisions and in the audit. Some names belong to the server, and no token or identity gets them. Pure.

/// The user that runs the server, on its machine.
pub const LOCAL: &str = "local";
/// A caller without a token, if the API is open.
pub const SOMEBODY: &str = "somebody";
/// A caller without a token, and without rights.
pub const NOBODY: &str = "nobody";
/// The first words of the names with which parts of the cluster act, as in `target pager`.
const PARTS: [&str; 2] = ["target", "worker"];

/// The author of the runs that a notification target starts.
pub fn of_target(name: &str) -> String {
    format!("target {name}")
}

/// The name under which a caller acts. If its own name looks like one of the server's, the result begins with its `origin`.
pub fn distinct(name: &str, origin: &str) -> Box<str> {
    let is_part = name.trim().split_once(char::is_whitespace).is_some_and(|(first, _)| PARTS.iter().any(|part| looks_like(first, part)));
    let is_reserved = is_part || [LOCAL, SOMEBODY, NOBODY].iter().any(|reserved| looks_like(name, reserved));
    if is_reserved { format!("{origin} ({})", name.trim()).into() } else { name.into() }
}

/// Whether a reader could take one name for the other.
pub fn looks_like(name: &str, other: &str) -> bool {
    shape(name).eq(shape(other))
}

/// The letters of a name without case, blanks and signs. Characters that resemble the letters of `local` become those.
fn shape(name: &str) -> impl Iterator<Item = char> {
    name.chars().flat_map(char::to_lowercase).filter_map(|c| match c {
        'i' | '1' | '|' | '\u{4cf}' | '\u{456}' | '\u{217c}' | '\u{ff4c}' => Some('l'),
        '0' | '\u{43e}' | '\u{3bf}' | '\u{585}' | '\u{ff4f}' => Some('o'),
        '\u{441}' | '\u{3f2}' | '\u{217d}' | '\u{ff43}' => Some('c'),
        '\u{430}' | '\u{3b1}' | '\u{251}' | '\u{ff41}' => Some('a'),
        // The fillers of Hangul count as letters, but are blank.
        '\u{115f}' | '\u{1160}' | '\u{3164}' | '\u{ffa0}' => None,
        c => c.is_alphanumeric().then_some(c),
    })
}
