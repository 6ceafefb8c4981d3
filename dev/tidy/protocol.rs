//! Ties the rules of docs/protocol.md to the code, and generates the table at the end of that page. `UPDATE_GOLDENFILES=1` writes it.

use std::collections::BTreeSet;
use std::{env, fs};

use crate::assert_none;
use crate::files::{document, files, is_unit_test, root};

const PAGE: &str = "docs/protocol.md";
const MUTATIONS: &str = "src/model/testing/mutation.rs";
const TABLE_BEGIN: &str = "<!-- table: rules -->\n";
const TABLE_END: &str = "<!-- end -->";
/// The first two suites cover nearly all rules, and the marks in the third are examples.
const UNLISTED_SUITES: [&str; 3] = ["dev/protocol/", "dev/sim/", "dev/tidy/"];

/// A file or a deliberate bug, with the rules that it names.
struct Marked {
    name: String,
    rules: BTreeSet<String>,
}

#[test]
fn every_rule_has_its_place_in_the_code() {
    let code = code();
    let missing = rules().into_iter().filter(|rule| !code.iter().any(|file| file.rules.contains(rule)));
    assert_none(missing.map(|rule| format!("no code has the mark `PROTOCOL {rule}`")));
}

#[test]
fn every_mark_names_a_rule() {
    let rules = rules();
    for file in marked_files(|_| true) {
        let unknown = file.rules.iter().filter(|rule| !rules.contains(rule));
        assert_none(unknown.map(|rule| format!("{} names {rule}, which {PAGE} doesn't have", file.name)));
    }
}

#[test]
fn the_table_has_every_rule_and_every_deliberate_bug() {
    let page = document(PAGE);
    let (before, rest) = page.split_once(TABLE_BEGIN).expect("the table begins");
    let (_, after) = rest.split_once(TABLE_END).expect("the table ends");
    let made = format!("{before}{TABLE_BEGIN}\n{}\n{TABLE_END}{after}", table());
    if made != page {
        assert!(env::var_os("UPDATE_GOLDENFILES").is_some(), "the table in {PAGE} is outdated: run this test with UPDATE_GOLDENFILES=1");
        // Other tests read the page meanwhile, and must not see half of it.
        let partial = root().join(PAGE).with_extension("partial");
        fs::write(&partial, made).unwrap();
        fs::rename(partial, root().join(PAGE)).unwrap();
    }
}

fn table() -> String {
    let tests = marked_files(|path| is_test(path) && !UNLISTED_SUITES.iter().any(|suite| path.starts_with(suite)));
    let code = code();
    let bugs = bugs();
    let mut table = "| rule | code | tests | deliberate bugs |\n|---|---|---|---|\n".to_owned();
    for rule in rules() {
        let cells = [&code, &tests, &bugs].map(|column| cell(column.iter().filter(|marked| marked.rules.contains(&rule))));
        table += &format!("| {rule} | {} |\n", cells.join(" | "));
    }
    table + &format!("| none | | | {} |\n", cell(bugs.iter().filter(|bug| bug.rules.is_empty())))
}

fn cell<'a>(marked: impl Iterator<Item = &'a Marked>) -> String {
    marked.map(|marked| format!("`{}`", marked.name.trim_start_matches("src/"))).collect::<Vec<_>>().join(", ")
}

/// The numbers of the rules, in the order of the page.
fn rules() -> Vec<String> {
    let page = document(PAGE);
    let headings = page.lines().filter_map(|line| line.strip_prefix("### ")?.split_once(". "));
    let rules: Vec<String> = headings.map(|(rule, _)| rule.to_owned()).collect();
    assert!(rules.len() > 40, "the headings of the rules have changed: {rules:?}");
    rules
}

/// The files that can implement a rule. A test or a deliberate bug alone does not.
fn code() -> Vec<Marked> {
    marked_files(|path| !is_test(path) && path != MUTATIONS)
}

fn is_test(path: &str) -> bool {
    !path.starts_with("src/") || is_unit_test(path)
}

fn marked_files(is_wanted: impl Fn(&str) -> bool) -> Vec<Marked> {
    let all = ["src", "tests", "dev"].into_iter().flat_map(|folder| files(folder, "rs"));
    all.filter(|(path, _)| is_wanted(path)).map(|(name, text)| Marked { name, rules: rules_named(&text) }).collect()
}

/// The variants of `Mutation`, each with the rules in its comment.
fn bugs() -> Vec<Marked> {
    let text = document(MUTATIONS);
    let (_, body) = text.split_once("pub enum Mutation {\n").expect("the enum of deliberate bugs");
    let mut bugs = Vec::new();
    let mut comment = String::new();
    for line in body.lines().take_while(|line| *line != "}") {
        match line.trim().strip_suffix(',').filter(|name| name.chars().all(char::is_alphanumeric)) {
            Some(name) => {
                bugs.push(Marked { name: name.to_owned(), rules: rules_named(&comment) });
                comment.clear();
            }
            None => comment += line,
        }
    }
    bugs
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
            let parts = rule.split_at_checked(1).filter(|(area, _)| "ABCDEFGHIJKLM".contains(area));
            let Some((area, number)) = parts.and_then(|(area, number)| Some((area, number.parse::<u32>().ok()?))) else { break };
            let first = if is_range { last } else { number };
            named.extend((first..=number).map(|number| format!("{area}{number}")));
            (last, is_range) = (number, false);
        }
    }
    named
}
