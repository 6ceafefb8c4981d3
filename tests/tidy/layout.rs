//! The parts of `src`: who imports whom, and what each folder holds.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::assert_none;
use crate::files::{Source, is_unit_test, sources};
use crate::imports::{self, Import, library};
use crate::tokens::{self, is_in_word};

const FILES_IN_FOLDER_MAX: usize = 14;

/// A row of the table in `src/lib.rs`.
pub struct Part {
    module: String,
    pub description: String,
    may_import: Vec<String>,
    may_import_all_below: bool,
}

pub fn parts(sources: &[Source]) -> Vec<Part> {
    let header = sources.iter().find(|source| source.path == "src/lib.rs").unwrap().header();
    let names = |cell: &str| cell.split('`').skip(1).step_by(2).map(str::to_owned).collect::<Vec<_>>();
    let mut parts = Vec::new();
    for line in header.lines() {
        if let [_, modules, description, may_import, _] = line.split('|').collect::<Vec<_>>()[..] {
            let may_import_all_below = may_import.trim() == "all below";
            let part = |module| Part { module, description: description.to_owned(), may_import: names(may_import), may_import_all_below };
            parts.extend(names(modules).into_iter().map(part));
        }
    }
    parts
}

/// The position of the part that has this file. `engine::driver` is not in `engine` if it has a row of its own.
pub fn part_of(parts: &[Part], source: &Source) -> Option<usize> {
    let module = source.module();
    (1..=module.len()).rev().find_map(|length| parts.iter().position(|part| part.module == module[..length].join("::")))
}

fn against_the_table(sources: &[Source]) -> Vec<String> {
    let (parts, mut wrong) = (parts(sources), Vec::new());
    for (row, part) in parts.iter().enumerate() {
        if !sources.iter().any(|source| part_of(&parts, source) == Some(row)) {
            wrong.push(format!("src/lib.rs: there is no module `{}`", part.module));
        }
        let not_below = part.may_import.iter().filter(|name| !parts[row + 1..].iter().any(|lower| lower.module == **name));
        wrong.extend(not_below.map(|name| format!("src/lib.rs: `{name}` is not below `{}`", part.module)));
    }
    let homeless = sources.iter().filter(|source| source.path != "src/lib.rs" && part_of(&parts, source).is_none());
    wrong.extend(homeless.map(|source| format!("{}: its module has no row in src/lib.rs", source.path)));
    for import in imports::of(sources) {
        let (Some(from), Some(to)) = (part_of(&parts, import.from), import.to.and_then(|to| part_of(&parts, to))) else { continue };
        let is_open = from < to && (parts[from].may_import_all_below || parts[to].description.contains("For all"));
        if from != to && !is_open && !parts[from].may_import.contains(&parts[to].module) {
            wrong.push(format!("{}, but `{}` may not import `{}`", import.describe(), parts[from].module, parts[to].module));
        }
    }
    wrong
}

#[test]
fn modules_import_only_what_the_table_in_lib_allows() {
    assert_none(against_the_table(&sources("src")));
}

#[test]
fn an_import_that_the_table_lacks_is_found() {
    let table = "//! | `a` | Top. | `b` |\n//! | `b::io` | | |\n//! | `b` | | `a` |\n//! | `c` | For all. | |";
    let found = against_the_table(&library(&[
        ("lib.rs", table),
        ("a.rs", "use crate::{b::B, c::C};\nuse crate::b::Io;"),
        ("b/mod.rs", "pub use io::Io;"),
        ("b/io.rs", ""),
        ("c.rs", ""),
        ("d.rs", ""),
    ]));
    let expected = [
        "src/lib.rs: `a` is not below `b`",
        "src/d.rs: its module has no row in src/lib.rs",
        "src/a.rs:2: uses `Io` from src/b/io.rs, but `a` may not import `b::io`",
    ];
    assert_eq!(found, expected);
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
    assert_none(circles(&sources("src")));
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

/// The names of `src/released` come from a macro. So the file that has such a name does not declare it.
fn old_names(sources: &[Source]) -> Vec<String> {
    let has_old_names = |source: &&Source| !tokens::find(&source.product, "released_paths!").is_empty();
    let files: Vec<&String> = sources.iter().filter(has_old_names).map(|source| &source.path).collect();
    let is_old = |import: &Import| {
        let name = import.item.split("::").next().unwrap_or_default();
        import.to.is_some_and(|to| files.contains(&&to.path) && name != "*" && !imports::declares(to, name) && !imports::uses(to, name))
    };
    let old = imports::of(sources).into_iter().filter(|import| !import.from.path.starts_with("src/released/") && is_old(import));
    old.map(|import| format!("{}, an old name: src/released/paths.rs has the new one", import.describe())).collect()
}

#[test]
fn the_library_uses_none_of_its_old_names() {
    // The public functions that start an engine take a `Store`, as programs written against a release expect.
    let is_in_public_signature = |found: &String| found.starts_with("src/engine/driver/run_loop.rs:") && found.contains("uses `Store`");
    assert_none(old_names(&sources("src")).into_iter().filter(|found| !is_in_public_signature(found)));
}

#[test]
fn an_old_name_is_found() {
    let user = "use crate::a::{New, Own};\nuse crate::a::Old;";
    let files = [("lib.rs", ""), ("a/mod.rs", "pub use x::New; pub struct Own; released_paths!(a);"), ("a/x.rs", ""), ("b.rs", user)];
    assert_eq!(
        old_names(&library(&files)),
        ["src/b.rs:2: uses `Old` from src/a/mod.rs, an old name: src/released/paths.rs has the new one"]
    );
}

/// The words of a header that are between backticks or in a code block.
fn named_in(header: &str) -> BTreeSet<&str> {
    header.split('`').skip(1).step_by(2).flat_map(|code| code.split(|c| !is_in_word(c))).collect()
}

#[test]
fn each_folder_is_small_and_its_mod_rs_names_its_entries() {
    let (sources, mut wrong) = (sources("src"), Vec::new());
    let mut folders: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for Source { path, .. } in sources.iter().filter(|source| !is_unit_test(&source.path)) {
        for (at, _) in path.match_indices('/') {
            folders.entry(&path[..at]).or_default().extend(path[at + 1..].split('/').next());
        }
    }
    for (folder, entries) in folders {
        let files = entries.iter().filter(|entry| entry.ends_with(".rs")).count();
        if files > FILES_IN_FOLDER_MAX {
            wrong.push(format!("{folder}: {files} files; which part hides in it?"));
        }
        let own = if folder == "src" { "lib.rs" } else { "mod.rs" };
        let Some(header) = sources.iter().find(|source| source.path == format!("{folder}/{own}")).map(Source::header) else {
            wrong.push(format!("{folder}: it has no mod.rs"));
            continue;
        };
        let others = entries.iter().filter(|entry| **entry != own).map(|entry| entry.trim_end_matches(".rs"));
        let missing: Vec<&str> = others.filter(|entry| !named_in(&header).contains(entry)).collect();
        if !missing.is_empty() {
            wrong.push(format!("{folder}/{own}: its header does not name `{}`", missing.join("`, `")));
        }
    }
    assert_none(wrong);
}

#[test]
fn no_file_of_the_sources_is_dead() {
    let sources = sources("src");
    let is_declared = |source: &Source| match source.module().split_last() {
        None | Some((&"main", [])) => true,
        Some((name, above)) => {
            sources.iter().any(|parent| parent.module() == above && !tokens::find(&parent.tokens, &format!("mod {name};")).is_empty())
        }
    };
    assert_none(sources.iter().filter(|source| !is_declared(source)).map(|source| format!("{} is not part of the program", source.path)));
}
