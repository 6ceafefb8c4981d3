//! The crates in `src`: Cargo's files must agree with the table in ARCHITECTURE.md.

use std::collections::{BTreeMap, BTreeSet};

use crate::assert_none;
use crate::files::{document, files};

/// The runtime and the databases, which a pure crate must not reach.
const IMPURE_PACKAGES: [&str; 6] = ["tokio", "mio", "tokio-postgres", "rusqlite", "libsqlite3-sys", "redb"];

/// The beginning of the package names of our crates.
const OURS: &str = "chrono-flow-";

/// A row of the table.
struct Row {
    name: String,
    is_pure: bool,
    also_uses: BTreeSet<String>,
}

/// The rows of the table, without that of the root.
fn table() -> Vec<Row> {
    let page = document("ARCHITECTURE.md");
    let (_, below_head) = page.split_once("| crate | content | also uses |\n").expect("the table of crates");
    let mut rows = Vec::new();
    for line in below_head.lines().take_while(|line| line.starts_with('|')) {
        let cells: Vec<&str> = line.split('|').collect();
        if let Some(name) = in_backticks(cells[1]).next() {
            rows.push(Row { name, is_pure: cells[1].contains('◇'), also_uses: in_backticks(cells[3]).collect() });
        }
    }
    rows
}

fn in_backticks(text: &str) -> impl Iterator<Item = String> {
    text.split('`').skip(1).step_by(2).map(str::to_owned)
}

/// The dependencies that one of our crates names for any system, without those of its tests.
fn dependencies_of(name: &str) -> BTreeSet<String> {
    let manifest = document(&format!("src/{name}/Cargo.toml"));
    let mut found = BTreeSet::new();
    let mut is_in_dependencies = false;
    for line in manifest.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if line.starts_with('[') {
            is_in_dependencies = line == "[dependencies]" || line.ends_with(".dependencies]");
        } else if is_in_dependencies {
            found.extend(line.split(['.', ' ']).next().map(str::to_owned));
        }
    }
    found
}

/// Our own crates among these packages, by the names of their folders.
fn our_crates(packages: &BTreeSet<String>) -> BTreeSet<String> {
    packages.iter().filter_map(|package| package.strip_prefix(OURS)).map(str::to_owned).collect()
}

/// The dependencies of each package in Cargo.lock. Several versions of a package count as one.
fn locked_dependencies() -> BTreeMap<String, BTreeSet<String>> {
    let mut packages: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for entry in document("Cargo.lock").split("[[package]]\nname = \"").skip(1) {
        let (name, rest) = entry.split_once('"').unwrap();
        // A line is ` "NAME",` or ` "NAME VERSION",`.
        let dependencies = rest.lines().filter_map(|line| line.strip_prefix(" \"")?.split(['"', ' ']).next());
        packages.entry(name.to_owned()).or_default().extend(dependencies.map(str::to_owned));
    }
    // The lock file lists the packages of all targets. This one is compiled only for WebAssembly, where it can use tokio.
    packages.insert("js-sys".into(), BTreeSet::new());
    // The workspace gives this package a shorter name.
    packages.insert("refinery".into(), packages["refinery-core"].clone());
    packages
}

/// All packages that one of our crates needs, directly or not.
fn packages_below(name: &str) -> BTreeSet<String> {
    let locked = locked_dependencies();
    let mut found = BTreeSet::new();
    let mut waiting: Vec<String> = dependencies_of(name).into_iter().collect();
    while let Some(package) = waiting.pop() {
        if !found.insert(package.clone()) {
            continue;
        }
        // For our own crates, Cargo.lock also has the dependencies of their tests.
        match package.strip_prefix(OURS) {
            Some(ours) => waiting.extend(dependencies_of(ours)),
            None => waiting.extend(locked.get(&package).unwrap_or_else(|| panic!("Cargo.lock has no {package}")).clone()),
        }
    }
    found
}

#[test]
fn the_table_of_crates_has_each_crate() {
    let manifests = files("src", "toml");
    let folders: BTreeSet<&str> = manifests.iter().filter_map(|(path, _)| path.strip_prefix("src/")?.strip_suffix("/Cargo.toml")).collect();
    let rows = table();
    let listed: BTreeSet<&str> = rows.iter().map(|row| row.name.as_str()).collect();
    assert_eq!(listed, folders, "the table in ARCHITECTURE.md, and the crates in src");
}

#[test]
fn each_crate_uses_the_crates_that_the_table_names() {
    let mut wrong = Vec::new();
    for Row { name, also_uses, .. } in table() {
        let mut used = our_crates(&dependencies_of(&name));
        // The text above the table says that all use it.
        used.remove("model");
        if used != also_uses {
            wrong.push(format!("`{name}` uses {used:?}, but ARCHITECTURE.md names {also_uses:?}"));
        }
    }
    assert_none(wrong);
}

#[test]
fn a_pure_crate_reaches_no_tokio_and_no_database() {
    let pure: Vec<String> = table().into_iter().filter(|row| row.is_pure).map(|row| row.name).collect();
    assert!(pure.iter().any(|name| name == "engine"), "the simulation needs the engine to be pure");
    let mut wrong = Vec::new();
    for name in pure {
        let below = packages_below(&name);
        for package in IMPURE_PACKAGES.into_iter().filter(|package| below.contains(*package)) {
            wrong.push(format!("`{name}` is pure, but needs {package}: see `cargo tree -p {OURS}{name} -e normal -i {package}`"));
        }
    }
    assert_none(wrong);
}

#[test]
fn packages_are_found_through_our_crates_and_through_others() {
    let below = packages_below("driver");
    assert!(IMPURE_PACKAGES.iter().all(|package| below.contains(*package)), "{below:?}");
}

#[test]
fn the_client_needs_no_crate_of_the_server() {
    let below: Vec<String> = our_crates(&packages_below("client")).into_iter().collect();
    assert_eq!(below, ["api", "documents", "model", "platform"]);
}
