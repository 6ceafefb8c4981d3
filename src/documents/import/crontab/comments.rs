//! Finds the description of a job in the comments directly above it.

use super::entry::{looks_like_entry, word};
use super::variables;

/// Parts of the comments that `crontab -e` and other programs write, in lower case.
const BOILERPLATE: &[&str] = &[
    "m h dom mon dow",
    "for more information see the manual pages",
    "edit this file",
    "(- installed on ",
    "(/tmp/crontab",
    "(cron version",
    "(cronie version",
    "header: this file",
    "header: while it can",
    "header: note particularly",
    "header: not be deleted",
    "whenever generated tasks",
    "example of job definition",
    "(0 - ",
    "(1 - ",
    "(0-59)",
    "(0-6)",
    "(0-7)",
    "min hour day month",
    "minute hour day",
    "minute hour mday",
];
/// The characters of frames and rules.
const DECORATION: [char; 9] = ['#', '-', '=', '*', '_', '|', '─', ' ', '\t'];

/// The comments since the last line that is not one.
#[derive(Default)]
pub struct Comments<'a>(Vec<&'a str>);

impl<'a> Comments<'a> {
    /// Adds a line, without its first `#`.
    pub fn add(&mut self, comment: &'a str) {
        let text = comment.trim_start_matches('#').trim();
        let plain = text.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase();
        let is_variable = variables::parse(text).is_some_and(|(name, _)| name == name.to_uppercase());
        // The comments above a disabled line are about that line.
        if looks_like_entry(text) || looks_like_entry(word(text).1) || is_variable || text.starts_with("!/") || is_boilerplate(&plain) {
            self.0.clear();
        } else if text.contains(char::is_alphanumeric) {
            self.0.push(undecorated(text));
        }
    }

    /// The description for the next line.
    pub fn take(&mut self) -> String {
        std::mem::take(&mut self.0).join("\n")
    }
}

fn is_boilerplate(plain: &str) -> bool {
    BOILERPLATE.iter().any(|part| plain.contains(part))
}

/// `backups` for `--- backups ---`. A dash of a list or of an option stays.
fn undecorated(text: &str) -> &str {
    if text.starts_with(DECORATION) && text.ends_with(DECORATION) { text.trim_matches(DECORATION) } else { text }
}
