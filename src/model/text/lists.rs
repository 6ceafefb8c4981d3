//! Lists of names, for messages.

use std::fmt::Display;

/// Maximum number of names that a message lists, unless it has a limit of its own.
const NAMES_MAX: usize = 5;

/// For example `a, b, c, d, e and 7 more`.
pub fn some_of(names: impl IntoIterator<Item = String>) -> String {
    first_of(names, NAMES_MAX)
}

/// Lists up to `names_max` names, and counts the others: `a, b and 7 more`.
pub fn first_of(names: impl IntoIterator<Item = impl Display>, names_max: usize) -> String {
    let mut names = names.into_iter().fuse();
    let first: Vec<_> = names.by_ref().take(names_max).collect();
    let total = first.len() + names.count();
    first_of_total(first, names_max, total)
}

/// Like [`first_of`], for a caller that knows the total. It reads only the names that it lists.
pub fn first_of_total(names: impl IntoIterator<Item = impl Display>, names_max: usize, total: usize) -> String {
    let first: Vec<String> = names.into_iter().take(names_max).map(|name| name.to_string()).collect();
    let first = first.join(", ");
    match total.saturating_sub(names_max) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_counts_only_the_names_beyond_its_limit() {
        assert_eq!(first_of([""; 0], 2), "");
        assert_eq!(first_of(["a", "b"], 2), "a, b");
        assert_eq!(first_of(["a", "b", "c"], 2), "a, b and 1 more");
        assert_eq!(first_of_total(["a", "b", "c"], 2, 100), "a, b and 98 more");
    }
}
