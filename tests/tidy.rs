//! Checks the style of the code: allowed imports, pure modules, the size of files, plain English, and names in the documents.

#[path = "tidy/english.rs"]
mod english;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The allowed imports of each module. A module that is missing here may import nothing from the crate.
const IMPORTS: &[(&str, &[&str])] = &[
    ("model", &[]),
    ("mutation", &[]),
    ("metrics", &["model"]),
    ("level", &[]),
    ("clock", &["model"]),
    ("secrets", &["model"]),
    ("notify", &["ledger", "model", "secrets", "tls"]),
    ("shutdown", &[]),
    ("failpoint", &[]),
    ("authority", &[]),
    ("tls", &["authority", "model"]),
    ("telemetry", &["clock", "model"]),
    ("config", &["agent", "engine::driver", "http", "model", "oidc", "rpc", "schedule", "store"]),
    ("privacy", &[]),
    ("role", &["authority", "config", "level", "privacy", "rpc", "tls"]),
    ("membership", &["authority", "config", "model", "privacy", "rpc"]),
    ("premises", &["engine::driver", "engine::verdict", "rpc", "tls"]),
    ("health", &["config", "membership", "model", "role", "rpc"]),
    ("cli", &["config", "engine::core", "engine::driver", "http", "model", "notify", "oidc", "rpc", "store"]),
    ("client", &["cli", "clock", "model", "schedule", "tls"]),
    ("schedule", &["model"]),
    ("ledger", &["level", "model", "mutation"]),
    ("consensus", &["metrics", "model", "mutation"]),
    ("rpc", &["authority", "model", "tls"]),
    ("peers", &["clock", "consensus", "level", "model", "rpc"]),
    ("store", &["model", "tls"]),
    ("agent", &["clock", "model", "mutation", "privacy", "rpc", "secrets", "tls"]),
    ("oidc", &["model", "tls"]),
    ("http", &["engine::api", "metrics", "model", "oidc", "schedule", "store", "tls", "ui"]),
    ("ui", &["engine::api", "model"]),
    ("engine::api", &["engine::plan", "engine::verdict", "model", "store"]),
    ("engine::clock", &["model", "mutation"]),
    ("engine::desk", &["engine::clock", "ledger", "model"]),
    ("engine::placement", &["ledger", "model"]),
    ("engine::leases", &["engine::clock", "engine::staging", "ledger", "model", "mutation"]),
    ("engine::search", &["engine::api", "ledger", "model", "schedule", "store"]),
    ("engine::upcoming", &["engine::api", "engine::search", "ledger", "model"]),
    ("engine::due", &["ledger", "model", "schedule", "store"]),
    ("engine::plan", &["engine::placement", "engine::search", "ledger", "model", "schedule"]),
    ("engine::staging", &["ledger", "model"]),
    ("engine::steady", &["engine::clock", "model"]),
    ("engine::verdict", &["model"]),
    ("engine::timers", &["ledger", "model", "schedule"]),
    ("engine::policy", &["engine::placement", "ledger", "model", "schedule"]),
    (
        "engine::core",
        &["engine::placement", "engine::policy", "engine::staging", "engine::timers", "ledger", "model", "mutation", "schedule"],
    ),
    // Only the driver connects store, consensus and rpc.
    (
        "engine::driver",
        &[
            "clock",
            "consensus",
            "engine::api",
            "engine::clock",
            "engine::core",
            "engine::desk",
            "engine::due",
            "engine::leases",
            "engine::placement",
            "engine::plan",
            "engine::search",
            "engine::staging",
            "engine::steady",
            "engine::timers",
            "engine::upcoming",
            "engine::verdict",
            "ledger",
            "level",
            "metrics",
            "model",
            "mutation",
            "notify",
            "rpc",
            "schedule",
            "shutdown",
            "store",
        ],
    ),
    (
        "standalone",
        &[
            "agent",
            "config",
            "consensus",
            "engine::api",
            "engine::driver",
            "http",
            "model",
            "premises",
            "role",
            "rpc",
            "shutdown",
            "store",
            "tls",
            "upgrade",
        ],
    ),
    (
        "controller",
        &[
            "clock",
            "config",
            "consensus",
            "engine::api",
            "engine::driver",
            "engine::verdict",
            "http",
            "ledger",
            "model",
            "peers",
            "premises",
            "role",
            "rpc",
            "shutdown",
            "store",
            "tls",
            "upgrade",
        ],
    ),
    ("worker", &["agent", "config", "membership", "model", "role", "rpc", "shutdown", "upgrade"]),
    ("upgrade", &["agent", "clock", "consensus", "ledger", "model", "store"]),
];

/// Modules without tokio, clocks, randomness and IO. (`level` reads the environment once in debug builds. For `ledger`, it is a constant.)
const PURE: &[&str] = &[
    "src/model/",
    "src/oidc/attempt.rs",
    "src/oidc/id_token.rs",
    "src/schedule/",
    "src/ledger/",
    "src/engine/core.rs",
    "src/engine/notify_queue.rs",
    "src/engine/query/namers.rs",
    "src/engine/query/due.rs",
    "src/engine/steady.rs",
    "src/engine/query/plan.rs",
    "src/engine/timers.rs",
    "src/engine/query/troubles.rs",
    "src/engine/policy.rs",
    "src/engine/leases.rs",
    "src/engine/placement.rs",
    "src/engine/query/search.rs",
    "src/engine/staging.rs",
    "src/engine/clock.rs",
    "src/engine/query/live_runs.rs",
    "src/agent/cluster/calls.rs",
    "src/agent/cluster/ends.rs",
    "src/agent/runs/",
    "src/ui/",
    "src/upgrade/ledger.rs",
    "src/upgrade/replay.rs",
    "src/notify/forms.rs",
    "src/notify/letter.rs",
];

/// Forbidden in pure modules.
const IMPURE: &[&str] = &[
    "tokio",
    "crate::clock",
    "std::fs",
    "std::net",
    "std::io",
    "std::env",
    "std::process",
    "std::thread",
    "std::time::Instant",
    "std::time::SystemTime",
    "SystemTime::now",
    "Instant::now",
    "Timestamp::now",
    "Zoned::now",
    "new_v4",
    "new_v7",
    "rustix",
    "rand::",
    "getrandom",
];

/// Forbidden in finished code, with the alternative.
const BANNED: &[(&str, &str)] = &[
    (concat!("todo", "!("), "write it"),
    (concat!("unimplemented", "!("), "write it"),
    (concat!("dbg", "!("), "use log"),
    (concat!("unbounded", "_channel"), "every queue is bounded and named"),
    (concat!("process::", "exit("), "return an exit code from main, so that everything is dropped"),
    (concat!(" println", "!("), "use log"),
];

const LINES_MAX: usize = 600;
const COLUMNS_MAX: usize = 140;

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

fn sources(folder: &str) -> Vec<(String, String)> {
    files(folder, "rs")
}

/// The files with this extension in a folder and its subfolders, as path and content. An empty extension selects files without one.
fn files(folder: &str, wanted: &str) -> Vec<(String, String)> {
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

/// The lines of a file up to its tests, without comments.
fn product(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let code = text.split("\n#[cfg(test)]").next().unwrap_or(text);
    code.lines().enumerate().map(|(number, line)| (number + 1, line.split("//").next().unwrap_or(line)))
}

fn module(path: &str) -> String {
    let inside = path.trim_start_matches("src/").trim_end_matches(".rs");
    let mut parts = inside.split('/');
    let first = parts.next().unwrap_or_default().to_owned();
    match (first.as_str(), parts.next()) {
        ("engine", Some(second)) if second != "mod" => format!("engine::{second}"),
        _ => first,
    }
}

/// The modules that a line imports by `crate::a::b`.
fn imports(line: &str) -> Vec<String> {
    line.split("crate::")
        .skip(1)
        .map(|rest| {
            let path: Vec<&str> =
                rest.split(|c: char| !c.is_alphanumeric() && c != '_' && c != ':').next().unwrap_or("").split("::").collect();
            match path[..] {
                ["engine", second, ..] if second.chars().all(|c| c.is_lowercase() || c == '_') => format!("engine::{second}"),
                [first, ..] => first.to_owned(),
                [] => String::new(),
            }
        })
        .collect()
}

#[test]
fn imports_go_the_one_allowed_way() {
    let allowed: BTreeMap<&str, &[&str]> = IMPORTS.iter().copied().collect();
    let mut wrong = Vec::new();
    for (path, text) in sources("src") {
        let own = module(&path);
        if matches!(own.as_str(), "main" | "lib" | "engine") {
            continue;
        }
        let Some(allowed) = allowed.get(own.as_str()) else {
            wrong.push(format!("{path}: the module `{own}` has no place in the table of this test"));
            continue;
        };
        for (number, line) in product(&text) {
            for import in imports(line) {
                if import != own && !allowed.contains(&import.as_str()) {
                    wrong.push(format!("{path}:{number}: `{own}` may not import `{import}`"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

/// The modules that a file imports by `super::a` or `super::{a, b}`.
fn siblings(text: &str) -> BTreeSet<String> {
    let code: String = product(text).map(|(_, line)| line).collect();
    let names = |rest: &str| {
        let end = if rest.starts_with('{') { rest.find('}') } else { rest.find(|c: char| !c.is_alphanumeric() && c != '_') };
        rest[..end.unwrap_or(rest.len())].split(['{', ',', ' ']).map(str::to_owned).collect::<Vec<_>>()
    };
    code.split("super::").skip(1).flat_map(names).collect()
}

#[test]
fn files_of_the_driver_import_each_other_in_no_circle() {
    let file = |path: &str| path.trim_start_matches("src/engine/driver/").trim_end_matches(".rs").to_owned();
    let mut files: BTreeMap<String, BTreeSet<String>> =
        sources("src/engine/driver").iter().map(|(path, text)| (file(path), siblings(text))).collect();
    // Takes out the files that import none of the rest, until only circles and their importers are left.
    while let Some(lowest) = files.iter().find(|(_, imports)| !imports.iter().any(|import| files.contains_key(import))) {
        let lowest = lowest.0.clone();
        files.remove(&lowest);
    }
    assert!(files.is_empty(), "these files import each other, or files that do: {files:?}");
}

#[test]
fn pure_modules_touch_no_clock_no_randomness_and_no_io() {
    let mut wrong = Vec::new();
    let mut seen = 0;
    for (path, text) in sources("src") {
        if !PURE.iter().any(|pure| path.starts_with(pure)) || path.ends_with("/tests.rs") {
            continue;
        }
        seen += 1;
        for (number, line) in product(&text) {
            for impure in IMPURE.iter().filter(|impure| line.contains(**impure)) {
                wrong.push(format!("{path}:{number}: `{impure}` in a pure module"));
            }
        }
    }
    assert!(seen > 30, "the pure modules have moved: {seen}");
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn banned_words_stay_out_and_a_panic_needs_a_proof() {
    let mut wrong = Vec::new();
    for (path, text) in sources("src") {
        if path.ends_with("/tests.rs") {
            continue;
        }
        for (number, line) in product(&text) {
            for (word, instead) in BANNED.iter().filter(|(word, _)| line.contains(word)) {
                wrong.push(format!("{path}:{number}: `{word}`: {instead}"));
            }
            if line.contains(".unwrap()") {
                wrong.push(format!("{path}:{number}: `.unwrap()`: handle it, or state the proof in `.expect(\"…\")`"));
            }
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn files_are_short_and_begin_with_their_purpose() {
    let mut wrong = Vec::new();
    for (path, text) in sources("src").into_iter().chain(sources("tests")).chain(sources("benches")) {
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
            let is_prose = line.trim_start().starts_with("//");
            if columns > COLUMNS_MAX && is_prose {
                wrong.push(format!("{path}:{}: {columns} columns", number + 1));
            }
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

/// General words that fit many types. Only one type has each of these names.
const RESERVED_NAMES: &[&str] = &["Answer", "Batch", "Command", "Driver", "Link", "Outbox", "Service", "Shared"];

#[test]
fn a_general_name_means_one_type() {
    let mut places = BTreeMap::new();
    for (path, text) in sources("src") {
        for (number, line) in product(&text) {
            let words = line.split(|c: char| !c.is_alphanumeric());
            let name = words.skip_while(|word| !matches!(*word, "struct" | "enum" | "trait" | "type")).nth(1);
            let Some(name) = name.filter(|name| RESERVED_NAMES.contains(name)) else { continue };
            let other = places.insert(name.to_owned(), path.clone());
            assert_eq!(other, None, "{path}:{number}: a second `{name}`: use a more exact name, as in `OrderBatch`");
        }
    }
}

/// Rules of docs/protocol.md that have no code yet.
const NOT_BUILT: &[&str] = &["B11"];

fn document(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// The rules in a text: `PROTOCOL B5`, and others that follow directly, as in `PROTOCOL A1 to A3, B5`.
fn rules_named(text: &str) -> BTreeSet<String> {
    let mut named = BTreeSet::new();
    for rest in text.split("PROTOCOL").skip(1) {
        let (mut last, mut is_range) = (0, false);
        for word in rest.split_whitespace().filter(|word| !matches!(*word, "//" | "///" | "//!")) {
            if word == "to" {
                is_range = true;
                continue;
            }
            let rule = word.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
            let parts = rule.split_at_checked(1).filter(|(area, _)| "ABCDEFGH".contains(area));
            let Some((area, number)) = parts.and_then(|(area, number)| Some((area, number.parse::<u32>().ok()?))) else { break };
            let first = if is_range { last } else { number };
            named.extend((first..=number).map(|number| format!("{area}{number}")));
            (last, is_range) = (number, false);
        }
    }
    named
}

#[test]
fn every_rule_of_the_protocol_has_its_line_in_the_architecture_and_its_place_in_the_code() {
    let protocol = document("docs/protocol.md");
    let headings = protocol.lines().filter_map(|line| line.strip_prefix("### ")?.split_once(". "));
    let rules: BTreeSet<&str> = headings.map(|(rule, _)| rule).collect();
    assert!(rules.len() > 40, "the headings of the rules have changed: {rules:?}");
    let architecture = document("ARCHITECTURE.md");
    let named = rules_named(&sources("src").into_iter().map(|(_, text)| text).collect::<Vec<_>>().join("\n"));
    let has_line = |rule: &str| architecture.lines().any(|line| line.starts_with(&format!("| {rule} ")));
    let has_place = |rule: &str| named.contains(rule) || NOT_BUILT.contains(&rule);
    let missing: Vec<&&str> = rules.iter().filter(|rule| !has_line(rule) || !has_place(rule)).collect();
    assert!(
        missing.is_empty(),
        "without a line in ARCHITECTURE.md (`| C3 …`), or without a place in the code (`PROTOCOL C3`): {missing:?}"
    );
    let unknown: Vec<&String> = named.iter().filter(|rule| !rules.contains(rule.as_str())).collect();
    assert!(unknown.is_empty(), "the code names rules that docs/protocol.md doesn't have: {unknown:?}");
}

/// The texts between backticks, without code blocks.
fn quoted(text: &str) -> Vec<&str> {
    let (mut quoted, mut is_block) = (Vec::new(), false);
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            is_block = !is_block;
        } else if !is_block {
            quoted.extend(line.split('`').skip(1).step_by(2));
        }
    }
    quoted
}

#[test]
fn documents_for_maintainers_name_what_is_there() {
    let is_path = |word: &&str| {
        let is_name = word.chars().all(|c| c.is_ascii_alphanumeric() || "/_.-".contains(c));
        is_name && !word.starts_with('/') && (word.contains('/') || word.ends_with(".rs"))
    };
    let is_there = |path: &str| ["", "src"].iter().any(|folder| root().join(folder).join(path).exists());
    let mut missing = Vec::new();
    for name in ["ARCHITECTURE.md", "CONTRIBUTING.md", "docs/guarantees.md"] {
        let text = document(name);
        let paths = quoted(&text).into_iter().filter(is_path).filter(|path| !is_there(path));
        missing.extend(paths.map(|path| format!("{name} names `{path}`, which is not there")));
    }
    let (architecture, mutations) = (document("ARCHITECTURE.md"), document("src/testing/mutation.rs"));
    let variants = mutations.lines().filter_map(|line| line.strip_prefix("    ")?.strip_suffix(','));
    for variant in variants.filter(|variant| variant.chars().all(char::is_alphanumeric)) {
        if !quoted(&architecture).contains(&variant) {
            missing.push(format!("ARCHITECTURE.md lacks the deliberate bug `{variant}`"));
        }
    }
    assert!(missing.is_empty(), "\n{}", missing.join("\n"));
}

/// The anchors that the headings of a document get in a browser.
fn anchors(text: &str) -> Vec<String> {
    let headings = text.lines().filter_map(|line| line.strip_prefix('#')?.trim_start_matches('#').strip_prefix(' '));
    let is_kept = |c: &char| c.is_alphanumeric() || " -_".contains(*c);
    headings.map(|heading| heading.to_lowercase().chars().filter(is_kept).collect::<String>().replace(' ', "-")).collect()
}

#[test]
fn links_in_documents_lead_to_existing_files_and_headings() {
    let in_root = ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "CHANGELOG.md"].map(|name| (name.to_owned(), document(name)));
    let mut broken = Vec::new();
    for (path, text) in ["docs", "packaging"].into_iter().flat_map(|folder| files(folder, "md")).chain(in_root) {
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { root().join(&path) } else { root().join(&path).with_file_name(file) };
            let has_anchor = || fs::read_to_string(&target).is_ok_and(|text| anchors(&text).iter().any(|known| known == anchor));
            if !target.exists() || !(anchor.is_empty() || has_anchor()) {
                broken.push(format!("{path}: {link}"));
            }
        }
    }
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

#[test]
fn no_file_of_the_sources_is_dead() {
    let files = sources("src");
    for (path, _) in &files {
        let (folder, name) = path.rsplit_once('/').unwrap();
        let name = name.trim_end_matches(".rs");
        if matches!(path.as_str(), "src/main.rs" | "src/lib.rs") {
            continue;
        }
        let (parents, child) = match name {
            "mod" => {
                let (above, child) = folder.rsplit_once('/').unwrap();
                (vec![format!("{above}/mod.rs"), format!("{above}/lib.rs")], child)
            }
            _ => (vec![format!("{folder}/mod.rs"), format!("{folder}/lib.rs"), format!("{folder}.rs")], name),
        };
        let declares = |text: &str| text.lines().any(|line| line.trim_end().ends_with(&format!("mod {child};")));
        let is_declared = files.iter().any(|(file, text)| parents.contains(file) && declares(text));
        assert!(is_declared, "{path} is not part of the program");
    }
}

/// The tests usually don't compile in Docker, so they would not notice a missing file.
#[test]
fn docker_gets_every_file_that_the_program_includes() {
    let (dockerfile, ignored) = (document("Dockerfile"), document(".dockerignore"));
    let copied = dockerfile.lines().filter_map(|line| line.strip_prefix("COPY ")?.split(' ').next());
    let copied: Vec<&str> = copied.filter(|name| ignored.lines().any(|line| line.strip_prefix('!') == Some(name))).collect();
    for (path, text) in sources("src") {
        for (_, line) in product(&text).filter(|(_, line)| line.contains("include_str!") || line.contains("include_bytes!")) {
            let Some((_, outside)) = line.rsplit_once("../") else { continue };
            assert!(copied.iter().any(|name| outside.starts_with(name)), "{path}: add this file to Dockerfile and .dockerignore: {line}");
        }
    }
}

/// If somebody renames a test that `scripts/changed` names, the script would silently run fewer tests.
#[test]
fn the_tests_for_a_changed_module_exist() {
    let changed = sources("src").into_iter().map(|(path, _)| path);
    let listed = Command::new(root().join("scripts/test")).args(["--changed", "--list", "--"]).args(changed).output().unwrap();
    assert!(listed.status.success(), "{}", String::from_utf8_lossy(&listed.stderr));
    let exists = |line: &&str| match line.split_once(' ') {
        Some((binary, test)) => {
            let (file, name) = test.split_once("::").unwrap();
            fs::read_to_string(root().join(format!("tests/{binary}/{file}.rs"))).is_ok_and(|text| text.contains(&format!("fn {name}")))
        }
        None => matches!(*line, "lib" | "tidy") || root().join("tests").join(line).join("main.rs").exists(),
    };
    let text = String::from_utf8(listed.stdout).unwrap();
    let missing: Vec<&str> = text.lines().filter(|line| !exists(line)).collect();
    assert!(missing.is_empty(), "scripts/changed names tests that don't exist: {missing:?}");
    assert!(text.lines().count() > 10, "scripts/changed finds too few tests:\n{text}");
}
