//! Parses the output of Cronicle's `control.sh export`, and finds out whether it is complete.
//!
//! Each line is `KEY - JSON`. A list has a header, such as `global/schedule`, and pages, such as `global/schedule/0`.

use std::collections::{BTreeMap, HashSet};

use serde_json::Value;

use super::job;
use super::reader::{Node, Reader};
use crate::import::carried::Import;

/// The pages of each list with their places, by the key of the list.
pub type Lists<'a> = BTreeMap<&'a str, Vec<(String, Value)>>;

/// The numbers of items and of pages in a list.
#[derive(Clone, Copy, Default, PartialEq)]
struct Size {
    items: u64,
    pages: u64,
}

pub fn is_export(text: &str) -> bool {
    text.starts_with("# Cronicle Data Export") || text.lines().find(|line| !is_comment(line)).and_then(record).is_some()
}

pub fn lists<'a>(path: &str, text: &'a str, import: &mut Import) -> Lists<'a> {
    let (mut lists, mut keys, mut headers) = (Lists::new(), HashSet::new(), Vec::new());
    let (reader, mut sizes) = (Reader::default(), BTreeMap::<&str, Size>::new());
    for (line, number) in text.lines().zip(1..).filter(|(line, _)| !is_comment(line)) {
        let place = format!("{path}:{number}");
        let parsed = match record(line) {
            None => Err("it is not `KEY - JSON`".to_owned()),
            Some((key, _)) if !keys.insert(key) => {
                import.fail(place, format!("`{key}` is in the export twice. Import one export at a time"));
                continue;
            }
            Some((key, json)) => job::object(path, json).map(|value| (key, value)),
        };
        match parsed {
            Err(why) => import.fail(place, format!("the line is cut off or damaged: {why}. Export the data again")),
            Ok((key, value)) => match key.rsplit_once('/') {
                Some((list, page)) if list.starts_with("global/") && page.parse::<i64>().is_ok() => {
                    let size = sizes.entry(list).or_default();
                    size.items += reader.read(&value, |page| page.get("items").items().len() as u64).value;
                    size.pages += 1;
                    lists.entry(list).or_default().push((place, value));
                }
                Some(("global", _)) => headers.push((place, key, value)),
                // Users, with their passwords. They are no part of a job.
                Some(("users", _)) => {}
                _ => import.lose(place, format!("the record `{key}` is not converted")),
            },
        }
    }
    for (place, key, header) in headers {
        let reading = reader.read(&header, |header| check(header, key, sizes.get(key).copied().unwrap_or_default()));
        job::report(&place, reading, import);
    }
    lists
}

fn check(header: &Node, key: &str, found: Size) {
    header.dismiss_keys(&["type", "page_size"]);
    // Pages that were added at the front have negative numbers.
    let [first, last] = ["first_page", "last_page"].map(|name| header.get(name).parsed("a whole number", |text| text.parse::<i64>().ok()));
    let pages = first.zip(last).map_or(found.pages, |(first, last)| last.abs_diff(first).saturating_add(1));
    let promised = Size { items: header.get("length").count().unwrap_or(found.items), pages };
    if found.items < promised.items || found.pages < promised.pages {
        let (Size { items, pages }, Size { items: found_items, pages: found_pages }) = (promised, found);
        header.refuse::<()>(format!(
            "the export is cut off: it has {found_items} of {items} items of `{key}`, on {found_pages} of {pages} pages. Export it again"
        ));
    }
}

fn is_comment(line: &str) -> bool {
    line.trim().is_empty() || line.starts_with('#')
}

fn record(line: &str) -> Option<(&str, &str)> {
    let (key, json) = line.split_once(" - ")?;
    (key.contains('/') && key.chars().all(|c| c.is_ascii_alphanumeric() || "_-./".contains(c))).then_some((key, json))
}
