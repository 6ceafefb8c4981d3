//! Lists of names, for messages.

/// Maximum number of names that a message lists.
const NAMES_MAX: usize = 5;

/// For example `a, b, c, d, e and 7 more`.
pub fn some_of(names: impl IntoIterator<Item = String>) -> String {
    let mut names = names.into_iter().fuse();
    let first = names.by_ref().take(NAMES_MAX).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}
