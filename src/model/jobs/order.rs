//! The orders of lists of jobs. The API, the pages and the client share them.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use strum::VariantArray;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use crate::input::words;
use crate::text::alike::folded;
use crate::variants::variants;
use crate::{JobId, UnixMs};

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, VariantArray)]
pub enum SortBy {
    #[default]
    Name,
    NextRun,
    Changed,
    Id,
}

impl SortBy {
    pub const ALL: [SortBy; SortBy::VARIANTS.len()] = variants();

    pub fn name(self) -> &'static str {
        match self {
            SortBy::Name => "name",
            SortBy::NextRun => "next_run",
            SortBy::Changed => "changed",
            SortBy::Id => "id",
        }
    }
}

/// An order, written as `name` or `-name`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct JobOrder {
    pub by: SortBy,
    pub is_reversed: bool,
}

/// The position of a job in an order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SortPosition<Key = Box<str>> {
    /// See [`JobOrder::number`].
    pub number: i64,
    /// See [`name_key`].
    pub key: Key,
    pub id: JobId,
}

impl SortPosition {
    pub fn borrowed(&self) -> SortPosition<&str> {
        SortPosition { number: self.number, key: &self.key, id: self.id }
    }
}

impl JobOrder {
    pub const ALLOWED: &str = "name, next_run, changed or id. A `-` before it reverses the order";

    /// The value that sorts a job before its name does. Jobs without a next run come last in both directions.
    pub fn number(self, id: JobId, changed: UnixMs, next_run: impl FnOnce() -> Option<UnixMs>) -> i64 {
        match self.by {
            SortBy::Name => 0,
            SortBy::NextRun => next_run().map_or(if self.is_reversed { i64::MIN } else { i64::MAX }, |at| at.0),
            SortBy::Changed => changed.0,
            SortBy::Id => id.0,
        }
    }

    pub fn compare<Key: Ord>(self, one: &SortPosition<Key>, other: &SortPosition<Key>) -> Ordering {
        if self.is_reversed { other.cmp(one) } else { one.cmp(other) }
    }
}

impl FromStr for JobOrder {
    type Err = String;

    fn from_str(text: &str) -> Result<JobOrder, String> {
        let by = words::choose(text, SortBy::ALL, SortBy::name).ok_or_else(|| format!("allowed: {}", JobOrder::ALLOWED))?;
        Ok(JobOrder { by, is_reversed: text.trim_start().starts_with('-') })
    }
}

impl fmt::Display for JobOrder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.is_reversed { "-" } else { "" }, self.by.name())
    }
}

/// A text whose bytes sort names as people expect. Case and accents don't count, `9` comes before `10`, and a folder stays together.
pub fn name_key(name: &str) -> Box<str> {
    let mut plain = folded(name);
    if !plain.is_ascii() {
        plain = plain.nfd().filter(|c| !is_combining_mark(*c)).collect();
    }
    let (mut key, mut rest) = (String::with_capacity(plain.len() + 4), plain.as_str());
    while let Some(first) = rest.chars().next() {
        let (digits, after) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
        if digits.is_empty() {
            key.push(if first == '/' { '\0' } else { first });
            rest = &rest[first.len_utf8()..];
        } else {
            // The number with fewer digits is the smaller one.
            let digits = digits.trim_start_matches('0');
            key.extend(['0', char::from(u8::try_from(digits.len()).unwrap_or(u8::MAX))]);
            key.push_str(digits);
            rest = after;
        }
    }
    key.into()
}
