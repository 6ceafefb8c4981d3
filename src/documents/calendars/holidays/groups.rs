//! Sorts the entries of a file into groups by their form, not by their words. So a user can choose among them in any language.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_model::input::dates;
use chrono_flow_model::text::alike::composed;
use chrono_flow_model::text::cut;
use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::text::shell::flag;
use chrono_flow_model::{Code, Date, Warning};

/// A longer start of a description is a sentence, and no label.
const LABEL_CHARS_MAX: usize = 40;
/// The longest part of a region's code in ISO 3166.
const CODE_CHARS_MAX: usize = 3;
/// If this many holidays each have a code of their own, the codes are ids.
const IDS_MIN: usize = 5;
/// The most groups that are shown for one way of grouping, and the most names for each.
const GROUPS_SHOWN: usize = 12;
const NAMES_SHOWN: usize = 3;
const WAYS_SHOWN: usize = 3;
const DESCRIPTION: &str = "description";
const MARK: &str = "mark";
pub const DIVISION: &str = "division";
const DASHES: [&str; 3] = [" - ", " – ", " — "];
const BRACKETS: [(&str, &str); 4] = [("(", ")"), ("[", "]"), ("（", "）"), ("<<", ">>")];

/// The group of an entry by one way of grouping, such as a column.
#[derive(Clone)]
pub struct Tag {
    pub by: String,
    /// Empty if the entry has none.
    pub value: String,
}

impl Tag {
    pub fn new(by: &str, value: &str) -> Tag {
        Tag { by: by.to_owned(), value: value.split_whitespace().collect::<Vec<_>>().join(" ") }
    }

    /// As in `State Holiday - Offices are open.`
    pub fn of_description(text: &str) -> Tag {
        let is_label = |text: &&str| text.chars().count() <= LABEL_CHARS_MAX && !text.contains(|c: char| c.is_ascii_digit());
        let line = text.lines().next().unwrap_or_default();
        let end = DASHES.iter().chain(&[":", ". "]).filter_map(|separator| line.find(separator)).min().unwrap_or(line.len());
        Tag::new(DESCRIPTION, Some(line[..end].trim_end_matches('.')).filter(is_label).unwrap_or_default())
    }

    /// A sign before a name, a remark in brackets at one of its ends, or its part before a dash.
    pub fn of_name(name: &str) -> Tag {
        let sign = name.get(..1).filter(|first| "*!?~".contains(first));
        let in_brackets = BRACKETS.iter().find_map(|(open, close)| {
            let at_start = name.strip_prefix(open).and_then(|rest| rest.split_once(close)).map(|(inner, _)| inner);
            at_start.or_else(|| name.strip_suffix(close)?.split_once(open).map(|(_, inner)| inner))
        });
        Tag::new(MARK, sign.or(in_brackets).or_else(|| DASHES.iter().find_map(|dash| Some(name.split_once(dash)?.0))).unwrap_or_default())
    }

    /// Whether a flag names it, as `VALUE` or `BY=VALUE`.
    pub fn is_named(&self, typed: &str) -> bool {
        let plain = |text: &str| composed(text.trim()).to_lowercase();
        plain(typed) == plain(&self.value) || plain(typed) == plain(&format!("{}={}", self.by, self.value))
    }
}

#[derive(Default)]
struct Group {
    names: BTreeSet<String>,
    dates: BTreeSet<Date>,
}

/// The closed days by the way of grouping, and by the group.
#[derive(Default)]
pub struct Groups(BTreeMap<String, BTreeMap<String, Group>>);

impl Groups {
    pub fn add(&mut self, tags: &[Tag], name: &str, date: Date) {
        for Tag { by, value } in tags {
            let group = self.0.entry(by.clone()).or_default().entry(value.clone()).or_default();
            group.names.insert(name.to_owned());
            group.dates.insert(date);
        }
    }

    /// The ways of grouping that sort the entries into kinds, each with its groups from the largest on. The most useful comes first: a few
    /// groups that the file states are better than many, or than marks in names.
    fn telling(&self) -> impl Iterator<Item = (&str, Vec<(&String, &Group)>)> {
        let mut all: Vec<_> = self.0.iter().filter(|(by, groups)| groups.len() > 1 && is_telling(by, groups)).collect();
        all.sort_by_key(|(by, groups)| (groups.len() > GROUPS_SHOWN, *by == MARK, groups.len()));
        all.into_iter().take(WAYS_SHOWN).map(|(by, groups)| {
            let mut groups: Vec<_> = groups.iter().collect();
            groups.sort_by_key(|(_, group)| std::cmp::Reverse(group.dates.len()));
            (by.as_str(), groups)
        })
    }

    /// The flags for the largest groups, as a list for an error.
    pub fn flags(&self) -> String {
        some_of(self.telling().flat_map(|(by, groups)| groups.into_iter().map(move |(value, _)| flag("--group", &format!("{by}={value}")))))
    }

    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (by, groups) in self.telling() {
            lines.push(format!("The closed days by {by}:"));
            for (value, Group { names, dates }) in groups.iter().take(GROUPS_SHOWN) {
                let some: Vec<String> = names.iter().take(NAMES_SHOWN).map(|name| cut(name, LABEL_CHARS_MAX)).collect();
                let more = if names.len() > NAMES_SHOWN { ", …" } else { "" };
                lines.push(format!("{:>6}  {}  ({}{more})", dates.len(), flag("--group", &format!("{by}={value}")), some.join(", ")));
            }
            lines.extend((groups.len() > GROUPS_SHOWN).then(|| format!("        and {} smaller groups", groups.len() - GROUPS_SHOWN)));
        }
        lines
    }

    /// For the first way of grouping in which the choice of a group matters for the days from `first` on.
    pub fn warning(&self, first: Date, is_working: impl Fn(Date) -> bool) -> Option<Warning> {
        let warning = |(by, mut groups): (&str, Vec<(&String, &Group)>)| {
            groups.retain(|(_, group)| group.dates.last() >= Some(&first));
            let closes = |group: &Group| group.dates.range(first..).copied().filter(|date| is_working(*date)).collect::<Vec<_>>();
            if groups.windows(2).all(|pair| closes(pair[0].1) == closes(pair[1].1)) {
                return None;
            }
            let names = groups
                .iter()
                .map(|(value, _)| if value.is_empty() { "none".to_owned() } else { format!("`{}`", cut(value, LABEL_CHARS_MAX)) });
            let text = format!("The file mixes {} groups by {by}, and the days of all are closed: {}.", groups.len(), some_of(names));
            Some(
                Code::MixedGroups.warn(text, "Choose those on which you don't work with --group, or leave others out with --except-group."),
            )
        };
        self.telling().find_map(warning)
    }
}

/// A column that repeats a part of the date, or has texts about single holidays, tells nothing about their kind.
fn is_telling(by: &str, groups: &BTreeMap<String, Group>) -> bool {
    let labelled = || groups.iter().filter(|(value, _)| !value.is_empty());
    let names = groups.values().flat_map(|group| &group.names).collect::<BTreeSet<_>>().len();
    let is_shared = labelled().any(|(_, group)| group.names.len() > 1) && groups.len() < names;
    let has_codes = labelled().all(|(value, _)| is_code(value)) && (groups.len() != names || names < IDS_MIN);
    // A description is also without a value if it is too long for a label.
    let marks_some = by != DESCRIPTION && groups.get("").is_some_and(|plain| plain.names.len() * 2 > names);
    let is_of_date = repeats(groups, |date| date.weekday() as i16)
        || groups.keys().any(|value| dates::is_month(value)) && repeats(groups, |date| date.civil().month().into())
        || groups.keys().all(|value| value.len() == 4) && repeats(groups, |date| date.civil().year());
    [MARK, DIVISION].contains(&by) || marks_some || (is_shared || has_codes) && !is_of_date
}

/// As in `nt` and `DE-BY, DE-SN`. Such a value names a kind, even if only one holiday has it.
fn is_code(value: &str) -> bool {
    value.starts_with(|c: char| c.is_ascii_alphabetic())
        && value.split(|c: char| !c.is_alphanumeric()).all(|part| part.len() <= CODE_CHARS_MAX)
}

/// Whether each group stands for one value of this part of a date. Some values may have a second spelling.
fn repeats(groups: &BTreeMap<String, Group>, part: fn(&Date) -> i16) -> bool {
    let values: BTreeSet<BTreeSet<i16>> = groups.values().map(|group| group.dates.iter().map(part).collect()).collect();
    values.iter().all(|of_group| of_group.len() == 1) && groups.len() < 2 * values.len()
}
