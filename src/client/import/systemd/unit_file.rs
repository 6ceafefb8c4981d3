//! The settings of a systemd unit. The import takes out each setting that it converts, and reports the rest.

use std::collections::BTreeMap;

const TO_LOG: &[&str] = &["journal", "journal+console", "syslog", "syslog+console", "kmsg", "kmsg+console", "inherit", "null"];
/// Settings that don't matter here, with the values for which this is true. An empty list means all values.
const NEEDLESS: &[(&str, &[&str])] = &[
    ("Description", &[]),
    ("Documentation", &[]),
    ("After", &[]),
    ("Before", &[]),
    ("DefaultDependencies", &[]),
    ("AccuracySec", &[]),
    ("Unit", &[]),
    ("SyslogIdentifier", &[]),
    ("TimeoutStopSec", &[]),
    ("Type", &["oneshot", "simple", "exec", "idle"]),
    ("KillMode", &["control-group", "mixed"]),
    ("RemainAfterExit", &["no", "false", "off", "0"]),
    ("StandardInput", &["null"]),
    ("StandardOutput", TO_LOG),
    ("StandardError", TO_LOG),
];

#[derive(Default)]
pub struct Unit {
    pub name: String,
    pub path: String,
    /// By section and name. Each has all its values. An empty value removes the previous ones.
    settings: BTreeMap<(String, String), Vec<String>>,
    /// Known settings with a value that can't be converted, as `Name=value`.
    refused: Vec<String>,
}

impl Unit {
    pub fn new(name: &str, path: &str) -> Unit {
        Unit { name: name.to_owned(), path: path.to_owned(), ..Unit::default() }
    }

    pub fn add(&mut self, text: &str) {
        let mut section = String::new();
        let joined = text.replace("\\\r\n", " ").replace("\\\n", " ");
        for line in joined.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])) {
            if let Some(name) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
                name.clone_into(&mut section);
            } else if let Some((name, value)) = line.split_once('=') {
                let values = self.settings.entry((section.clone(), name.trim().to_owned())).or_default();
                match value.trim() {
                    "" => values.clear(),
                    value => values.push(value.to_owned()),
                }
            }
        }
    }

    pub fn last(&self, section: &str, name: &str) -> Option<&str> {
        self.settings.get(&(section.to_owned(), name.to_owned()))?.last().map(String::as_str)
    }

    pub fn take_all(&mut self, section: &str, name: &str) -> Vec<String> {
        self.settings.remove(&(section.to_owned(), name.to_owned())).unwrap_or_default()
    }

    /// Takes the last value of a setting. If `parse` fails, the value is reported.
    pub fn take<T>(&mut self, section: &str, name: &str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
        let value = self.take_all(section, name).pop()?;
        let parsed = parse(&value);
        if parsed.is_none() {
            self.refuse(name, &value);
        }
        parsed
    }

    pub fn take_flag(&mut self, section: &str, name: &str) -> bool {
        let parse = |value: &str| match value.to_ascii_lowercase().as_str() {
            "1" | "yes" | "y" | "true" | "t" | "on" => Some(true),
            "0" | "no" | "n" | "false" | "f" | "off" => Some(false),
            _ => None,
        };
        self.take(section, name, parse).unwrap_or(false)
    }

    pub fn refuse(&mut self, name: &str, value: &str) {
        self.refused.push(format!("{name}={value}"));
    }

    /// The settings that decide whether the unit starts at all, as `Name=value`.
    pub fn conditions(&self) -> impl Iterator<Item = String> {
        let is_condition = |name: &str| name.starts_with("Condition") || name.starts_with("Assert") || name == "ExecCondition";
        let found = self.settings.iter().filter(move |((_, name), _)| is_condition(name));
        found.flat_map(|((_, name), values)| values.iter().map(move |value| format!("{name}={value}")))
    }

    /// The settings that matter and were not converted. Unknown ones have no value, because it may be a secret.
    pub fn lost(&self) -> Vec<String> {
        let left = self.settings.iter().filter(|((section, _), _)| section != "Install").filter_map(|((_, name), values)| {
            let value = values.last()?;
            match NEEDLESS.iter().find(|(known, _)| known == name) {
                Some((_, needless)) if needless.is_empty() || needless.contains(&value.as_str()) => None,
                Some(_) => Some(format!("{name}={value}")),
                None => Some(name.clone()),
            }
        });
        left.chain(self.refused.iter().cloned()).collect()
    }
}
