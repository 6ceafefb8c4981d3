//! No type collects the methods of many topics.

use std::collections::BTreeMap;

use crate::files::product_sources;

const METHODS_MAX: usize = 100;
/// Releases have made 153 methods of `Ledger` public, and 63 of `Runs`.
const OWN_LIMITS: [(&str, usize); 2] = [("src/ledger/Ledger", 199), ("src/agent/Runs", 120)];

/// The number of functions in the `impl` blocks of each type, without those for traits. It relies on the layout of rustfmt.
fn count_methods(text: &str) -> BTreeMap<&str, usize> {
    let mut counts = BTreeMap::new();
    let mut current = None;
    for line in text.lines() {
        if line.starts_with("impl") && !line.contains(" for ") {
            current = line.split(' ').nth(1).and_then(|name| name.split('<').next());
        } else if line == "}" {
            current = None;
        } else if let Some(name) = current
            && let Some(item) = line.strip_prefix("    ")
            && !item.starts_with([' ', '/'])
            && item.split(' ').any(|word| word == "fn")
        {
            *counts.entry(name).or_default() += 1;
        }
    }
    counts
}

#[test]
fn methods_are_counted_without_those_of_traits_and_inner_functions() {
    let text = "impl<'a> A<'a> {\n    /// a fn b\n    pub async fn b() {\n        fn c() {}\n    }\n}\nimpl T for A {\n    fn d() {}\n}\n";
    assert_eq!(count_methods(text), BTreeMap::from([("A", 1)]));
}

#[test]
fn no_type_has_too_many_methods() {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for source in product_sources() {
        let folder = source.path.split('/').nth(1).unwrap();
        for (name, count) in count_methods(&source.text) {
            *counts.entry(format!("src/{folder}/{name}")).or_default() += count;
        }
    }
    assert!(counts["src/ledger/Ledger"] >= 153);
    let limits = BTreeMap::from(OWN_LIMITS);
    counts.retain(|name, count| *count > limits.get(&**name).copied().unwrap_or(METHODS_MAX));
    assert!(counts.is_empty(), "give a topic of these types a type of its own: {counts:?}");
}
