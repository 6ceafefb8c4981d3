//! The texts in a form, by the names of their controls.
//!
//! | name | control |
//! |---|---|
//! | `retry.backoff_s` | A field. Ticks repeat the name. |
//! | `env[0].name`, `env[0].kind`, `env[0].value` | A row. |
//! | `http.url:kind` | Whether the text is the name of a secret. |
//! | `notify.to:none` | The tick for an empty list. |
//! | `schedule:lines` | Keeps a field of several lines while the user types. |
//! | `exec:yaml` | The whole value as YAML, in place of the other controls. |

use std::collections::{BTreeMap, BTreeSet};

/// The kinds of a value, beside text.
pub const SECRET: &str = "secret";
pub const UNSET: &str = "unset";
pub const RULE: &str = "rule";

#[derive(Clone, Default, Debug)]
pub struct Typed(BTreeMap<String, Vec<String>>);

impl Typed {
    /// Browsers send each line break as CRLF.
    pub fn of(sent: &[(String, String)]) -> Typed {
        let mut typed = Typed::default();
        sent.iter().for_each(|(name, text)| typed.add(name, text.replace("\r\n", "\n")));
        typed
    }

    pub fn add(&mut self, name: &str, text: impl Into<String>) {
        self.0.entry(name.to_owned()).or_default().push(text.into());
    }

    pub fn set(&mut self, name: &str, text: impl Into<String>) {
        self.0.insert(name.to_owned(), vec![text.into()]);
    }

    pub fn extend(&mut self, other: Typed) {
        self.0.extend(other.0);
    }

    pub fn all(&self, name: &str) -> &[String] {
        self.0.get(name).map_or(&[], Vec::as_slice)
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.all(name).first().map(String::as_str)
    }

    /// Empty if the form has no such control.
    pub fn text(&self, name: &str) -> &str {
        self.get(name).unwrap_or_default()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().flat_map(|(name, texts)| texts.iter().map(move |text| (name.as_str(), text.as_str())))
    }

    /// The numbers of the rows of a field. A row keeps its number when others are removed.
    pub fn rows(&self, path: &str) -> BTreeSet<usize> {
        let prefix = format!("{path}[");
        let rests = self.0.range(prefix.clone()..).map_while(|(name, _)| name.strip_prefix(&prefix));
        rests.filter_map(|rest| rest.split_once(']')?.0.parse().ok()).collect()
    }

    /// The rows with input. They are the items of a list.
    pub fn filled_rows(&self, path: &str) -> Vec<usize> {
        let is_filled = |row: &usize| ["name", "value"].iter().any(|cell| !self.text(&format!("{path}[{row}].{cell}")).trim().is_empty());
        self.rows(path).into_iter().filter(is_filled).collect()
    }

    /// Carries out the button that adds or removes a row, if it was pressed. Returns the name of the control that gets the focus.
    pub fn press_row_button(&mut self) -> Option<String> {
        if let Some(row) = self.get("remove_row").map(str::to_owned) {
            self.0.retain(|name, _| !name.starts_with(&format!("{row}.")));
            return Some(row.split('[').next().unwrap_or_default().to_owned());
        }
        let path = self.get("add_row")?;
        let name = format!("{path}[{}].name", self.rows(path).last().map_or(0, |last| last.saturating_add(1)));
        self.add(&name, "");
        Some(name)
    }
}
