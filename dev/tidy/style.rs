//! Rules for single files: purity, banned code, hooks for tests, and size.

use crate::assert_none;
use crate::files::{Source, all_sources, product_sources};
use crate::imports::{self, Import, library};
use crate::tokens::{self, Token};

/// Parts of paths that lead to clocks, randomness and IO.
const IMPURE: &[&str] = &[
    "tokio",
    "std::fs",
    "std::net",
    "std::io",
    "std::env",
    "std::process",
    "std::thread",
    "std::time::Instant",
    "std::time::SystemTime",
    "Timestamp::now",
    "Zoned::now",
    "new_v4",
    "new_v7",
    "now_v7",
    "rustix",
    "libc",
    "rand",
    "getrandom",
];

/// Forbidden in the product, with the alternative. `[workspace.lints]` has what is forbidden in tests, too.
const BANNED: &[(&str, &str)] = &[
    ("println!", "use log"),
    ("unbounded_channel", "every queue is bounded and named"),
    ("process::exit", "return an exit code from main, so that everything is dropped"),
    (".unwrap()", "handle it, or state the proof in `.expect(\"…\")`"),
];

const LINES_MAX: usize = 600;
const COLUMNS_MAX: usize = 140;

/// The parts of pure crates that are not pure. The headers of the crates say so.
const NOT_PURE: [&str; 1] = ["src/model/testing/"];

/// The files that are called "Pure": by their header, or by that of a module above them.
fn pure_files(sources: &[Source]) -> Vec<&str> {
    let says_pure = |text: &str| ["Pure.", "Pure:", "Pure,"].iter().any(|word| text.contains(word));
    let modules: Vec<_> = sources.iter().filter(|source| says_pure(&source.header())).map(Source::module).collect();
    let inside = sources.iter().filter(|source| modules.iter().any(|module| source.module().starts_with(module)));
    inside.map(|source| source.path.as_str()).filter(|path| !NOT_PURE.iter().any(|folder| path.starts_with(folder))).collect()
}

fn impurities(sources: &[Source]) -> Vec<String> {
    let pure = pure_files(sources);
    let is_impure = |import: &Import| match import.to {
        Some(to) => ["os", "tls", "telemetry"].iter().any(|folder| to.path.starts_with(&format!("src/platform/{folder}/"))),
        None => IMPURE.iter().any(|impure| format!("::{}::", import.item).contains(&format!("::{impure}::"))),
    };
    let found = imports::of(sources).into_iter().filter(|import| pure.contains(&&*import.from.path) && is_impure(import));
    found.map(|import| format!("{} in a pure module", import.describe())).collect()
}

#[test]
fn pure_modules_touch_no_clock_no_randomness_and_no_io() {
    let sources = product_sources();
    let pure = pure_files(&sources);
    for path in ["src/model/lib.rs", "src/ledger/lib.rs", "src/model/schedule/mod.rs", "src/engine/core.rs", "src/agent/runs/mod.rs"] {
        assert!(pure.contains(&path), "the simulation needs {path} to be pure");
    }
    assert_none(impurities(&sources));
}

#[test]
fn io_in_a_pure_module_is_found() {
    let found = impurities(&library(&[
        ("lib.rs", ""),
        ("a.rs", "//! Pure.\n#[cfg(test)] use tokio::spawn;\nuse std::{fmt, fs};"),
        ("b/mod.rs", "//! Pure: it only counts."),
        ("b/x.rs", "use chrono_flow_platform::os; use jiff::Timestamp as T; fn f() { os::clock::now(); T::now(); }"),
        ("platform/lib.rs", ""),
        ("platform/os/mod.rs", "use std::fs;"),
        ("platform/os/clock.rs", ""),
    ]));
    let expected = [
        "src/a.rs:3: uses `std::fs` in a pure module",
        "src/b/x.rs:1: uses `now` from src/platform/os/clock.rs in a pure module",
        "src/b/x.rs:1: uses `jiff::Timestamp::now` in a pure module",
    ];
    assert_eq!(found, expected);
}

#[test]
fn banned_code_stays_out_and_a_panic_needs_a_proof() {
    let mut wrong = Vec::new();
    for Source { path, product, .. } in product_sources() {
        for (code, instead) in BANNED {
            wrong.extend(tokens::find(&product, code).iter().map(|line| format!("{path}:{line}: `{code}`: {instead}")));
        }
    }
    assert_none(wrong);
}

#[test]
fn only_the_hooks_know_whether_a_build_is_for_tests() {
    let mut wrong = Vec::new();
    for Source { path, tokens, .. } in all_sources().into_iter().filter(|source| !source.path.starts_with("src/model/testing/")) {
        for code in ["debug_assertions", "feature = \"testing\""] {
            wrong
                .extend(tokens::find(&tokens, code).iter().map(|line| format!("{path}:{line}: `{code}`: use a hook of src/model/testing")));
        }
    }
    assert_none(wrong);
}

/// The variant is public, so the compiler can't forbid a kind without a definition.
#[test]
fn only_the_ledger_makes_a_put_from_texts() {
    let mut wrong = Vec::new();
    for Source { path, product, .. } in product_sources().into_iter().filter(|source| !source.path.starts_with("src/ledger/")) {
        if tokens::find(&product, "Command::Put") != tokens::find(&product, "Command::Put { .. }") {
            wrong.push(format!("{path}: use `Command::put`, with a kind of src/model/settings"));
        }
    }
    assert_none(wrong);
}

#[test]
fn no_test_skips_itself() {
    let says_so = |token: &Token| token.text.starts_with('"') && token.text.contains(concat!("SKIP", "PED"));
    let tests = all_sources().into_iter().filter(|source| !source.path.starts_with("benches/"));
    let skipping = tests.filter(|source| source.tokens.iter().any(says_so));
    assert_none(skipping.map(|source| format!("{}: a test that can't run must fail. Mark it `#[ignore = \"needs …\"]`", source.path)));
}

#[test]
fn a_general_word_names_at_most_one_type() {
    let sources = product_sources();
    for name in ["Plan", "Standing", "Told"] {
        let places: Vec<&String> = sources.iter().filter(|source| imports::declares(source, name)).map(|source| &source.path).collect();
        assert!(places.len() <= 1, "each of {places:?} has a `{name}`: choose more exact names");
    }
}

#[test]
fn files_are_short_and_begin_with_their_purpose() {
    let mut wrong = Vec::new();
    for Source { path, text, .. } in all_sources() {
        let lines = text.lines().count();
        if lines > LINES_MAX {
            wrong.push(format!("{path}: {lines} lines; which noun hides in it?"));
        }
        if !text.starts_with("//!") {
            wrong.push(format!("{path}: it doesn't say what it is for"));
        }
        for (number, line) in text.lines().enumerate() {
            let columns = line.chars().count();
            // Only comments: string literals can't be split, and rustfmt does not split everything.
            if columns > COLUMNS_MAX && line.trim_start().starts_with("//") {
                wrong.push(format!("{path}:{}: {columns} columns", number + 1));
            }
        }
    }
    assert_none(wrong);
}
