//! The parts of `src`: who imports whom, and what each folder holds.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::assert_none;
use crate::files::{Source, all_sources, document, files, is_unit_test, product_sources};
use crate::imports::{self, Import, library};
use crate::tokens::{self, is_in_word};

#[test]
fn plain_cargo_test_runs_the_tests_of_every_crate() {
    let workspace = document("Cargo.toml");
    let (_, listed) = workspace.split_once("default-members").unwrap();
    let (listed, _) = listed.split_once(']').unwrap();
    let manifests = ["src", "dev"].into_iter().flat_map(|folder| files(folder, "toml"));
    let folders = manifests.filter_map(|(path, _)| Some(path.strip_suffix("/Cargo.toml")?.to_owned()));
    // As a default member, dev/support would turn on the hooks in a plain build.
    let missing = folders.filter(|folder| folder != "dev/support" && !listed.contains(&format!("\"{folder}\"")));
    assert_none(missing.map(|folder| format!("Cargo.toml: add {folder} to default-members")));
}

/// scripts/test finds the suites by their main.rs, so it would not run a single file.
#[test]
fn each_suite_is_a_folder() {
    let is_single_file = |path: &str| matches!(Vec::from_iter(path.split('/'))[..], ["tests", _] | ["src", _, "tests", _]);
    let singles = all_sources().into_iter().filter(|source| is_single_file(&source.path));
    assert_none(singles.map(|source| format!("{}: make it the main.rs of a folder", source.path)));
}

/// The circles between the entries (files and subfolders) of each folder, with one import for each step.
fn circles(sources: &[Source]) -> Vec<String> {
    let imports = imports::of(sources);
    let mut steps: BTreeMap<&str, BTreeMap<&str, &Import>> = BTreeMap::new();
    for import in &imports {
        if let Some(to) = import.to {
            steps.entry(entry(&import.from.path, &to.path)).or_default().entry(entry(&to.path, &import.from.path)).or_insert(import);
        }
    }
    let mut circles = BTreeMap::new();
    for start in steps.keys().copied() {
        // A search by breadth finds the shortest circle through each entry.
        let (mut ways, mut seen) = (VecDeque::from([vec![start]]), BTreeSet::new());
        while let Some(way) = ways.pop_front() {
            let Some(next) = steps.get(way[way.len() - 1]) else { continue };
            if next.contains_key(start) {
                let pairs = way.iter().zip(way.iter().cycle().skip(1));
                let lines: Vec<String> = pairs.map(|(from, to)| format!("    {}", steps[from][to].describe())).collect();
                let text = format!("a circle of {}:\n{}", way.join(", "), lines.join("\n"));
                circles.entry(BTreeSet::from_iter(way)).or_insert(text);
                break;
            }
            ways.extend(next.keys().filter(|next| seen.insert(**next)).map(|next| [&way[..], &[next]].concat()));
        }
    }
    circles.into_values().collect()
}

/// The file or subfolder that holds `path`, in the deepest folder that also holds `other`.
fn entry<'a>(path: &'a str, other: &str) -> &'a str {
    let mut beginnings = path.match_indices('/').map(|(at, _)| &path[..=at]);
    beginnings.find(|folder| !other.starts_with(folder)).unwrap_or(path)
}

#[test]
fn files_and_folders_import_each_other_in_no_circle() {
    assert_none(circles(&product_sources()));
}

#[test]
fn circles_are_found_between_files_between_folders_and_through_mod_rs() {
    let found = |files: &[(&str, &str)]| {
        let sources = library(&[&[("lib.rs", "")], files].concat());
        circles(&sources).iter().map(|circle| circle.split(':').next().unwrap().replace("src/", "")).collect::<Vec<_>>()
    };
    let files = [("a.rs", "use super::b::B;"), ("b.rs", "#[cfg(test)] mod tests; use crate::c::C;"), ("c.rs", "type T = crate::a::A;")];
    assert_eq!(found(&files), ["a circle of a.rs, b.rs, c.rs"]);
    let folders =
        [("a/mod.rs", ""), ("a/x.rs", "use crate::b::Y;"), ("b/mod.rs", "pub use y::Y;"), ("b/y.rs", ""), ("b/z.rs", "use crate::a::A;")];
    assert_eq!(found(&folders), ["a circle of a/, b/"]);
    let child = ("a/x.rs", "use super::Base;");
    assert_eq!(found(&[("a/mod.rs", "pub use x::X; struct Base;"), child]), [""; 0]);
    assert_eq!(found(&[("a/mod.rs", "pub use x::X; struct Base(X);"), child]), ["a circle of a/mod.rs, a/x.rs"]);
}

/// The words of a header that are between backticks or in a code block.
fn named_in(header: &str) -> BTreeSet<&str> {
    header.split('`').skip(1).step_by(2).flat_map(|code| code.split(|c| !is_in_word(c))).collect()
}

#[test]
fn the_mod_rs_of_each_folder_names_its_entries() {
    let (sources, mut wrong) = (product_sources(), Vec::new());
    let mut folders: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for Source { path, .. } in sources.iter().filter(|source| !is_unit_test(&source.path)) {
        for (at, _) in path.match_indices('/') {
            folders.entry(&path[..at]).or_default().extend(path[at + 1..].split('/').next());
        }
    }
    for (folder, entries) in folders {
        let own = if entries.contains("lib.rs") { "lib.rs" } else { "mod.rs" };
        let Some(header) = sources.iter().find(|source| source.path == format!("{folder}/{own}")).map(Source::header) else {
            wrong.push(format!("{folder}: it has no mod.rs"));
            continue;
        };
        let is_crate = |entry: &str| sources.iter().any(|source| source.path == format!("{folder}/{entry}/lib.rs"));
        let others = entries.iter().filter(|entry| **entry != own && !is_crate(entry)).map(|entry| entry.trim_end_matches(".rs"));
        let missing: Vec<&str> = others.filter(|entry| !named_in(&header).contains(entry)).collect();
        if !missing.is_empty() {
            wrong.push(format!("{folder}/{own}: its header does not name `{}`", missing.join("`, `")));
        }
    }
    assert_none(wrong);
}

#[test]
fn no_file_of_the_sources_is_dead() {
    let sources = product_sources();
    let is_declared = |source: &Source| match source.module().split_last() {
        None | Some((&("main" | "build"), [])) => true,
        Some(_) if source.path.ends_with("/lib.rs") => true,
        Some((name, above)) => {
            sources.iter().any(|parent| parent.module() == above && !tokens::find(&parent.tokens, &format!("mod {name};")).is_empty())
        }
    };
    assert_none(sources.iter().filter(|source| !is_declared(source)).map(|source| format!("{} is not part of the program", source.path)));
}
