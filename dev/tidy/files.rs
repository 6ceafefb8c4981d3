//! The files of the repository.

use std::fs;
use std::path::{Path, PathBuf};

use crate::tokens::{self, Token};

/// A Rust file.
pub struct Source {
    /// From the root of the repository.
    pub path: String,
    pub text: String,
    pub tokens: Vec<Token>,
    /// The tokens that are not part of unit tests.
    pub product: Vec<Token>,
}

impl Source {
    pub fn new(path: String, text: String) -> Source {
        let tokens = tokens::of(&text);
        let product = if is_unit_test(&path) { Vec::new() } else { tokens::without_tests(&tokens) };
        Source { path, text, tokens, product }
    }

    /// The module of a file in `src`, such as `["engine", "gate"]`. An inner crate counts as a module.
    pub fn module(&self) -> Vec<&str> {
        let parts = self.path.trim_end_matches(".rs").split('/').skip(1);
        parts.filter(|part| !matches!(*part, "mod" | "lib")).collect()
    }

    /// The comment at the top.
    pub fn header(&self) -> String {
        self.text.lines().map_while(|line| line.strip_prefix("//!")).collect::<Vec<_>>().join("\n")
    }
}

pub fn is_unit_test(path: &str) -> bool {
    path.ends_with("/tests.rs") || path.contains("/tests/")
}

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap().to_owned()
}

pub fn document(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// All Rust files of the workspace: the product, its tests and its benches.
pub fn all_sources() -> Vec<Source> {
    let found = ["src", "tests", "dev", "benches"].into_iter().flat_map(|folder| files(folder, "rs"));
    found.map(|(path, text)| Source::new(path, text)).collect()
}

/// The modules of the product, with their unit tests.
pub fn product_sources() -> Vec<Source> {
    let found = files("src", "rs").into_iter().filter(|(path, _)| !is_in_suite_of_crate(path));
    found.map(|(path, text)| Source::new(path, text)).collect()
}

/// Cargo compiles each folder in `src/CRATE/tests` as a program of its own.
fn is_in_suite_of_crate(path: &str) -> bool {
    path.split('/').nth(2) == Some("tests")
}

/// The files with this extension in a folder and its subfolders, as path and content.
pub fn files(folder: &str, wanted: &str) -> Vec<(String, String)> {
    fn walk(folder: &Path, wanted: &str, into: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                walk(&path, wanted, into);
            } else if path.extension().unwrap_or_default() == wanted {
                into.push(path);
            }
        }
    }
    let mut paths = Vec::new();
    walk(&root().join(folder), wanted, &mut paths);
    paths.sort();
    let name = |path: &PathBuf| path.strip_prefix(root()).unwrap().to_string_lossy().into_owned();
    paths.iter().map(|path| (name(path), fs::read_to_string(path).unwrap())).collect()
}
