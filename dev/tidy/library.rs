//! The public library is frozen: it gets no new name, and our own tests don't depend on it.

use std::collections::BTreeSet;

use crate::assert_none;
use crate::files::{Source, all_sources, document};
use crate::tokens;

/// The number of names that the releases have together. It notices a new name that somebody also adds to their list.
const RELEASED_NAMES: usize = 1_052;

/// The tests whose subject is the released library. `tests/client/docs.rs` reads the command line, which only the root has.
const USERS_OF_THE_LIBRARY: [&str; 5] =
    ["tests/releases/", "tests/http/released.rs", "tests/http/store.rs", "tests/store/sqlite.rs", "tests/client/docs.rs"];

/// The words and signs of the code after `start`.
fn words_after(code: &str, start: &str) -> Vec<&'static str> {
    let (_, rest) = code.split_once(start).unwrap_or_else(|| panic!("`{start}` is missing"));
    tokens::of(rest).iter().map(|token| token.text).collect()
}

/// The paths in `tests/releases/library.rs`, such as `engine::core::Core`.
fn released_paths() -> BTreeSet<String> {
    let words = words_after(&document("tests/releases/library.rs"), "\nresolve! {");
    let mut paths = BTreeSet::new();
    for line in words.split(|word| *word == ";") {
        let Some(colon) = line.iter().position(|word| *word == ":") else { continue };
        let module = line[..colon].concat();
        paths.extend(line[colon + 1..].iter().map(|name| format!("{module}::{name}")));
    }
    paths
}

/// The paths that code in the form of `src/released/paths.rs` makes public.
fn public_paths(words: &[&str]) -> BTreeSet<String> {
    let mut paths = BTreeSet::new();
    let mut modules = Vec::new();
    let mut rest = words;
    while !rest.is_empty() {
        let length_through = |end: &str| rest.iter().position(|word| *word == end).unwrap() + 1;
        let (length, names) = match rest {
            ["pub", "mod", name, "{", ..] => {
                modules.push(*name);
                (4, Vec::new())
            }
            ["}", ..] => {
                modules.pop();
                (1, Vec::new())
            }
            ["module", "!", "{", module, ..] => {
                let length = length_through("}");
                (length, listed_names(&rest[..length]).iter().map(|name| format!("{module}::{name}")).collect())
            }
            ["pub", "use", ..] => {
                let length = length_through(";");
                (length, listed_names(&rest[..length]))
            }
            ["pub", "const", name, ..] => (length_through(";"), vec![name.to_string()]),
            ["use", ..] => (length_through(";"), Vec::new()),
            _ => panic!("the library is frozen, so it gets no such item: {}", rest[..rest.len().min(5)].join(" ")),
        };
        let prefix: String = modules.iter().map(|module| format!("{module}::")).collect();
        paths.extend(names.iter().map(|name| format!("{prefix}{name}")));
        rest = &rest[length..];
    }
    paths
}

/// The last word of each entry of a list, such as `B` and `C` for `x::{A as B, C};`.
fn listed_names(words: &[&str]) -> Vec<String> {
    let is_end = |word: &str| matches!(word, "," | "}" | ";");
    words.windows(2).filter(|pair| !is_end(pair[0]) && is_end(pair[1])).map(|pair| pair[0].to_owned()).collect()
}

#[test]
fn the_library_has_only_the_names_of_releases() {
    let released = released_paths();
    assert_eq!(released.len(), RELEASED_NAMES, "the library is frozen, so the list in tests/releases/library.rs never changes");
    // The list begins after the definition of its macro.
    let public = public_paths(&words_after(&document("src/released/paths.rs"), "\n}\n"));
    assert!(public.contains("engine::core::Core"), "the list was not read");
    assert_none(public.difference(&released).map(|path| format!("src/released/paths.rs: no release has `{path}`; use the inner crate")));
}

#[test]
fn each_way_to_make_a_name_public_is_seen() {
    let code = "module! { a = x::y: A, B as C } pub mod b { use x::z; pub use x::{D, E as F,}; pub use x::*; pub const G: u8 = z::G; }";
    let found: Vec<String> = public_paths(&words_after(code, "")).into_iter().collect();
    assert_eq!(found, ["a::A", "a::C", "b::*", "b::D", "b::F", "b::G"]);
}

#[test]
fn tests_and_benches_import_the_inner_crates() {
    let mut wrong = Vec::new();
    for Source { path, tokens, .. } in all_sources() {
        if path.starts_with("src/") || USERS_OF_THE_LIBRARY.iter().any(|user| path.starts_with(user)) {
            continue;
        }
        for line in tokens::find(&tokens, "chrono_flow::") {
            wrong.push(format!("{path}:{line}: the library is frozen; import the inner crate that has this name"));
        }
    }
    assert_none(wrong);
}
