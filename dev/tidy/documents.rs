//! Documents and scripts name only what exists, and miss nothing that they must name.

use std::fs;
use std::process::Command;

use crate::assert_none;
use crate::files::{Source, all_sources, document, files, product_sources, root};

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
    for name in ["ARCHITECTURE.md", "CONTRIBUTING.md", "docs/guarantees.md", "docs/protocol.md"] {
        let text = document(name);
        let paths = quoted(&text).into_iter().filter(is_path).filter(|path| !is_there(path));
        missing.extend(paths.map(|path| format!("{name} names `{path}`, which is not there")));
    }
    assert_none(missing);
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
        // scripts/book copies this file to the root, so its links begin there.
        let path = path.replace("docs/book/SUMMARY.md", "SUMMARY.md");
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

/// The tests usually don't compile in Docker, so they would not notice a missing file.
#[test]
fn docker_gets_every_file_that_the_program_includes() {
    let (dockerfile, ignored) = (document("Dockerfile"), document(".dockerignore"));
    let copied = dockerfile.lines().filter_map(|line| line.strip_prefix("COPY ")?.split(' ').next());
    let copied: Vec<&str> = copied.filter(|name| ignored.lines().any(|line| line.strip_prefix('!') == Some(name))).collect();
    for (manifest, _) in files("dev", "toml") {
        assert!(ignored.contains(&format!("!{manifest}\n")), "add {manifest} to .dockerignore");
    }
    for bench in document("Cargo.toml").split("[[bench]]").skip(1) {
        let table = bench.split("\n\n").next().unwrap();
        assert!(table.contains("path = "), "Docker does not get the benches, so Cargo needs the path of each: {table}");
    }
    for Source { path, product, .. } in product_sources() {
        for call in product.windows(4).filter(|call| matches!(call[0].text, "include_str" | "include_bytes")) {
            let included = root().join(&path).with_file_name(call[3].text.trim_matches('"'));
            let Ok(included) = included.canonicalize() else { continue };
            let is_copied = copied.iter().any(|name| root().join(name).canonicalize().is_ok_and(|copied| included.starts_with(copied)));
            assert!(is_copied, "{path}: add {} to Dockerfile and .dockerignore", included.display());
        }
    }
}

#[test]
fn each_difference_from_a_release_has_an_accepted_reason() {
    let has_reason = |line: &str| {
        ["Corrected result", "New field", "New wording", "Changed page"].iter().any(|kind| line.contains(&format!(" @@ {kind}: ")))
    };
    for (path, text) in files("tests/releases/differences", "patch") {
        assert_none(text.lines().filter(|line| line.starts_with("@@") && !has_reason(line)).map(|line| format!("{path}: {line}")));
    }
}

/// If somebody renames a test that `scripts/changed` names, the script would silently run fewer tests.
#[test]
fn the_tests_for_a_changed_module_exist() {
    let changed = product_sources().into_iter().map(|source| source.path);
    let listed = Command::new(root().join("scripts/test")).args(["--changed", "--list", "--"]).args(changed).output().unwrap();
    assert!(listed.status.success(), "{}", String::from_utf8_lossy(&listed.stderr));
    let sources = all_sources();
    let has = |file: String, text: String| sources.iter().any(|source| source.path.ends_with(&file) && source.text.contains(&text));
    let exists = |line: &&str| match line.split_once(' ') {
        Some((binary, test)) => {
            let (file, name) = test.split_once("::").unwrap();
            has(format!("/{binary}/{file}.rs"), format!("fn {name}"))
        }
        None => *line == "lib" || has(format!("/{line}/main.rs"), String::new()),
    };
    let text = String::from_utf8(listed.stdout).unwrap();
    let missing: Vec<&str> = text.lines().filter(|line| !exists(line)).collect();
    assert!(missing.is_empty(), "scripts/changed names tests that don't exist: {missing:?}");
    assert!(text.lines().count() > 10, "scripts/changed finds too few tests:\n{text}");
}

/// If a module or a path in this table were renamed, CI would no longer prefer its suite after a change.
#[test]
fn the_slow_suites_name_what_is_there() {
    let table = document(".ci/suites");
    let mut missing = Vec::new();
    for line in table.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [_name, _seconds, binary, modules, code @ ..] = &words[..] else { panic!("a column is missing: {line}") };
        let main = document(&format!("tests/{binary}/main.rs"));
        missing.extend(modules.split(',').filter(|module| *module != "*" && !main.contains(&format!("mod {module};"))));
        missing.extend(code.iter().filter(|path| !root().join(path).exists()));
    }
    assert!(missing.is_empty(), ".ci/suites names {missing:?}, which is not there");
}
