//! Finds the paths in the code of the product, and the file that each one leads to.
//!
//! A `use` counts for its whole file. Calls of methods need no path, so they are not seen.

use std::collections::{BTreeMap, BTreeSet};

use crate::files::Source;
use crate::tokens::{self, Token, is_in_word};

/// How many `use` lines one path may lead through. Only names that shadow each other need more.
const HOPS_MAX: usize = 8;

/// A file's use of an item from another file or crate.
pub struct Import<'a> {
    pub from: &'a Source,
    pub line: usize,
    /// The file with the item. None for other crates.
    pub to: Option<&'a Source>,
    /// The item in that file, such as `Ledger::apply`, or its whole path in another crate.
    pub item: String,
}

impl Import<'_> {
    /// The beginning of a finding.
    pub fn describe(&self) -> String {
        let place = self.to.map(|to| format!(" from {}", to.path)).unwrap_or_default();
        format!("{}:{}: uses `{}`{place}", self.from.path, self.line, self.item)
    }
}

/// The imports of all files. A `mod.rs` that only re-exports an item of its folder does not import it: its users do.
pub fn of(sources: &[Source]) -> Vec<Import<'_>> {
    let (mut modules, mut written) = (Modules(BTreeMap::new()), Vec::new());
    for source in sources {
        let (uses, mut others): (Vec<Path>, Vec<Path>) = paths(&source.product).into_iter().partition(|path| path.name.is_some());
        // A single name is local, or its `use` counts already. Only a re-export does not.
        let exported: Vec<_> = uses.iter().filter(|used| used.is_public).filter_map(|used| used.name).collect();
        others.retain(|path| path.segments.len() > 1 || exported.contains(&path.segments[0]) || exported.contains(&"*"));
        written.push((source, [&uses[..], &others].concat()));
        modules.0.insert(source.module(), (source, uses));
    }
    let mut imports = Vec::new();
    for (from, paths) in written {
        let (module, mut seen) = (from.module(), BTreeSet::new());
        for path in paths.iter().filter(|path| seen.insert((&path.segments, path.is_public))) {
            let (to, item) = modules.resolve(&module, &path.segments, HOPS_MAX);
            let is_trivial = |to: &Names| *to == module || item.is_empty() || (path.is_public && to.starts_with(&module));
            if !to.as_ref().is_some_and(is_trivial) {
                imports.push(Import { from, line: path.line, to: to.map(|to| modules.0[&to].0), item: item.join("::") });
            }
        }
    }
    imports
}

/// A path as it is written.
#[derive(Clone, Default)]
struct Path<'a> {
    line: usize,
    segments: Vec<&'a str>,
    /// The name that a `use` gives to the item.
    name: Option<&'a str>,
    is_public: bool,
}

type Names<'a> = Vec<&'a str>;

/// The file and the `use` lines of each module.
struct Modules<'a>(BTreeMap<Names<'a>, (&'a Source, Vec<Path<'a>>)>);

impl<'a> Modules<'a> {
    /// The module that a path in `module` leads to, and the rest of the path. No module means another crate, or a local name.
    fn resolve(&self, module: &[&'a str], path: &[&'a str], hops: usize) -> (Option<Names<'a>>, Names<'a>) {
        match path[0] {
            "crate" => self.descend(self.crate_of(module), &path[1..], hops),
            "chrono_flow" => self.descend(&[], &path[1..], hops),
            first if let Some(inner) = first.strip_prefix("chrono_flow_") => self.descend(&[inner], &path[1..], hops),
            "self" | "super" => self.descend(module, path, hops),
            first if path.len() > 1 && self.0.contains_key(&[module, &[first]].concat()) => self.descend(module, path, hops),
            _ => self.follow_use(module, path, hops).unwrap_or_else(|| (None, path.to_vec())),
        }
    }

    fn crate_of<'m>(&self, module: &'m [&'a str]) -> &'m [&'a str] {
        module.get(..1).filter(|top| self.0.get(*top).is_some_and(|(source, _)| source.path.ends_with("/lib.rs"))).unwrap_or_default()
    }

    fn descend(&self, module: &[&'a str], path: &[&'a str], hops: usize) -> (Option<Names<'a>>, Names<'a>) {
        let child = [module, &path[..path.len().min(1)]].concat();
        match path {
            [] => (Some(child), Vec::new()),
            ["self", rest @ ..] => self.descend(module, rest, hops),
            ["super", rest @ ..] => self.descend(&module[..module.len() - 1], rest, hops),
            // A function can have the name of a module, as in `pub use run::run`.
            [_, rest @ ..] if self.0.contains_key(&child) && !rest.is_empty() => self.descend(&child, rest, hops),
            _ => {
                // To get an item through a module that does not contain it is to depend on this module.
                let inside = self.follow_use(module, path, hops).filter(|(to, _)| to.as_ref().is_some_and(|to| to.starts_with(module)));
                inside.unwrap_or_else(|| {
                    if self.0.contains_key(&child) { (Some(child), Vec::new()) } else { (Some(module.to_vec()), path.to_vec()) }
                })
            }
        }
    }

    /// Resolves a path whose first name comes from a `use` in `module`.
    fn follow_use(&self, module: &[&'a str], path: &[&'a str], hops: usize) -> Option<(Option<Names<'a>>, Names<'a>)> {
        let (hops, paths) = (hops.checked_sub(1)?, &self.0[module].1);
        // The first name of `use anyhow::anyhow` is not the one that it defines.
        if let Some(used) = paths.iter().find(|used| used.name == Some(path[0]) && (path.len() == 1 || used.segments[0] != path[0])) {
            let whole = [&used.segments, &path[1..]].concat();
            return Some(self.resolve(module, &whole, hops));
        }
        let globs = paths.iter().filter_map(|used| used.segments.strip_suffix(&["*"]));
        let mut found = globs.map(|glob| self.resolve(module, &[glob, path].concat(), hops.min(2)));
        found.find(|(to, item)| to.as_ref().zip(item.first()).is_some_and(|(to, name)| declares(self.0[to].0, name)))
    }
}

/// Whether the text of a file defines an item with this name. Items that macros define don't count.
pub fn declares(source: &Source, name: &str) -> bool {
    let is_keyword = |token: &Token| ["struct", "enum", "trait", "type", "fn", "const", "static", "mod"].contains(&token.text);
    source.product.windows(2).any(|pair| pair[1].text == name && is_keyword(&pair[0]))
}

/// All paths in a file, with groups such as `a::{b, c}` taken apart.
fn paths(tokens: &[Token]) -> Vec<Path<'_>> {
    let text = |at: usize| tokens.get(at).map_or("", |token| token.text);
    let (mut paths, mut at, mut public_item) = (Vec::new(), 0, None);
    // The ends of the `mod name { … }` blocks around the current token.
    let mut blocks: Vec<usize> = Vec::new();
    while at < tokens.len() {
        blocks.retain(|end| at < *end);
        let (word, before, after, first_new) = (text(at), text(at.wrapping_sub(1)), text(at + 1), paths.len());
        let is_use = word == "use" && after != "<";
        let is_item = after == "::" || after == "(" || (word.starts_with(char::is_uppercase) && after != ":");
        if word == "pub" {
            at += if after == "(" { 2 + tokens[at + 1..].iter().position(|token| token.text == ")").unwrap() } else { 1 };
            public_item = Some(at);
        } else if is_use {
            let start = Path { is_public: public_item == Some(at), name: Some(""), ..Path::default() };
            at = tree(tokens, at + 1, start, &mut paths);
        } else if word.starts_with(is_in_word) && is_item && !matches!(before, "." | "::" | "fn") {
            at = tree(tokens, at, Path::default(), &mut paths);
        } else {
            blocks.extend((word == "mod" && text(at + 2) == "{").then(|| at + tokens::item_length(&tokens[at..])));
            at += 1;
        }
        for path in &mut paths[first_new..] {
            path.segments.iter_mut().take(blocks.len()).filter(|segment| **segment == "super").for_each(|segment| *segment = "self");
        }
    }
    paths.retain(|path| !path.segments.is_empty());
    paths
}

/// Reads the rest of a path, and returns the position after it.
fn tree<'a>(tokens: &'a [Token], mut at: usize, mut path: Path<'a>, paths: &mut Vec<Path<'a>>) -> usize {
    let text = |at: usize| tokens.get(at).map_or("", |token| token.text);
    loop {
        match text(at) {
            "{" => {
                while !matches!(text(at), "}" | "") && text(at + 1) != "}" {
                    at = tree(tokens, at + 1, path.clone(), paths);
                }
                return at + if text(at) == "}" { 1 } else { 2 };
            }
            "self" if !path.segments.is_empty() => {}
            segment if segment == "*" || segment.starts_with(is_in_word) => path.segments.push(segment),
            _ => break,
        }
        path.line = tokens[at].line;
        at += 1;
        if text(at) != "::" {
            break;
        }
        at += 1;
    }
    let is_renamed = path.name.is_some() && text(at) == "as";
    path.name = path.name.and(if is_renamed { Some(text(at + 1)) } else { path.segments.last().copied() });
    paths.push(path);
    at + if is_renamed { 2 } else { 0 }
}

/// A small library for the tests of the checks.
pub fn library(files: &[(&str, &str)]) -> Vec<Source> {
    files.iter().map(|(path, text)| Source::new(format!("src/{path}"), (*text).to_owned())).collect()
}

/// The items that `a/user.rs` gets with this code, each after its file.
fn used_by(code: &str) -> Vec<String> {
    let sources = library(&[
        ("lib.rs", "mod a; mod b;"),
        ("a/mod.rs", "mod user; mod peer; pub struct Own; pub use crate::b::Deep as Foreign;"),
        ("a/user.rs", code),
        ("a/user/child.rs", "pub fn go() {}"),
        ("a/peer.rs", "pub struct Peer;"),
        ("b/mod.rs", "pub use self::{deep::Deep, run::run}; pub use all::*;"),
        ("b/deep.rs", "pub struct Deep;"),
        ("b/run.rs", "pub fn run() {}"),
        ("b/all.rs", "pub const ANY: u8 = 0;"),
    ]);
    let own = of(&sources).into_iter().filter(|import| import.from.path == "src/a/user.rs");
    own.map(|import| format!("{} {}", import.to.map_or("extern", |to| &to.path[4..]), import.item)).collect()
}

#[test]
fn every_way_to_write_a_path_is_seen() {
    for (code, expected) in [
        ("use crate::a::peer::Peer;", &["a/peer.rs Peer"][..]),
        ("fn f() { super::peer::Peer::new(); }", &["a/peer.rs Peer::new"]),
        ("use super::{\n Own,\n peer::{Peer as P,},\n};", &["a/mod.rs Own", "a/peer.rs Peer"]),
        ("use super::super::b::deep::*;", &["b/deep.rs *"]),
        ("fn f() { child::go(); self::child::go::<u8>(); }", &["a/user/child.rs go", "a/user/child.rs go"]),
        ("use crate::b::{self as other}; type T = other::deep::Deep;", &["b/deep.rs Deep"]),
        ("mod inline { use super::super::Own; } use super::Own;", &["a/mod.rs Own", "a/mod.rs Own"]),
        ("pub use super::peer::Peer;", &["a/peer.rs Peer"]),
        (
            "use std::{fs, time}; fn f() { time::Instant::now(); }",
            &["extern std::fs", "extern std::time", "extern std::time::Instant::now"],
        ),
    ] {
        assert_eq!(used_by(code), expected, "{code}");
    }
}

#[test]
fn a_re_export_hides_nothing() {
    assert_eq!(used_by("use crate::b::{ANY, Deep, run};"), ["b/all.rs ANY", "b/deep.rs Deep", "b/run.rs run"]);
    assert_eq!(used_by("use super::Foreign;"), ["a/mod.rs Foreign"]);
}

#[test]
fn comments_texts_visibility_and_tests_import_nothing() {
    let code = r#"/// [`super::Own`]
        pub(in crate::a) const NAME: &str = "super::Own";
        #[cfg(test)] mod tests { use crate::b::Deep; }"#;
    assert_eq!(used_by(code), [""; 0]);
}
