//! The settings of a unit. The import takes out each setting that it converts, and `report` names all that are left.

use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;

use crate::import::carried::Import;
use chrono_flow_model::input::encoding::Text;

use super::syntax::{self, MARK};
use super::unit_file::{File, Setting};

const TO_LOG: &[&str] = &["journal", "journal+console", "syslog", "syslog+console", "kmsg", "kmsg+console", "inherit", "null"];
const NETWORK: &[&str] = &["network.target", "network-online.target"];
const NO: &[&str] = &["0", "no", "n", "false", "f", "off"];
const YES: &[&str] = &["1", "yes", "y", "true", "t", "on"];
/// The settings that don't matter here: their section, their names, and the values for which this is true. An empty list means all.
const NEEDLESS: &[(&str, &[&str], &[&str])] = &[
    ("Unit", &["Documentation", "After", "Before", "DefaultDependencies"], &[]),
    ("Unit", &["Wants", "Requires"], NETWORK),
    ("Install", &["WantedBy", "RequiredBy", "Also", "Alias", "DefaultInstance"], &[]),
    ("Timer", &["AccuracySec", "RemainAfterElapse"], &[]),
    ("Service", &["SyslogIdentifier"], &[]),
    ("Service", &["KillMode"], &["control-group", "mixed"]),
    ("Service", &["RemainAfterExit", "Restart"], NO),
    ("Service", &["StandardInput"], &["null"]),
    ("Service", &["StandardOutput", "StandardError"], TO_LOG),
];

pub struct Unit {
    pub name: String,
    pub file: Rc<File>,
    /// The settings that nobody has taken, in the order in which systemd reads them.
    left: Vec<Setting>,
    /// Each with its place.
    warnings: Vec<(String, String)>,
    /// The first reason why no job can be made, with its place.
    pub error: Option<(String, String)>,
    unknown_specifiers: BTreeSet<char>,
}

impl Unit {
    pub fn new<'a>(name: &str, file: Rc<File>, drop_ins: impl Iterator<Item = &'a File>) -> Unit {
        let mut left = file.settings.clone();
        left.extend(drop_ins.flat_map(|file| &file.settings).cloned());
        let mut unit = Unit { name: name.to_owned(), file, left, warnings: Vec::new(), error: None, unknown_specifiers: BTreeSet::new() };
        for line in unit.left.extract_if(.., |setting| setting.value.is_none()).collect::<Vec<_>>() {
            if line.name.starts_with('[') {
                unit.fail(&line, format!("`{}` is not a valid section header, so systemd refuses the unit", line.name));
            } else {
                unit.warn(&line, "the line is ignored, because it is not NAME=value. Is a backslash missing in the line before it?");
            }
        }
        unit
    }

    /// Whether the unit belongs to the systemd of a user.
    pub fn is_of_user(&self) -> bool {
        let path = self.file.full_path.to_string_lossy();
        path.contains("/systemd/user") || path.contains("/.config/")
    }

    /// Takes all settings with these names, also the empty and the overridden ones.
    fn take(&mut self, section: &str, names: &[&str]) -> Vec<Setting> {
        self.left.extract_if(.., |setting| &*setting.section == section && names.contains(&setting.name.as_str())).collect()
    }

    /// Takes settings that form one list. An empty value removes the values before it.
    pub fn list(&mut self, section: &str, names: &[&str]) -> Vec<Setting> {
        let mut list = self.take(section, names);
        list.drain(..list.iter().rposition(|setting| setting.text().is_empty()).map_or(0, |last| last + 1));
        list.iter().for_each(|setting| self.check_encoding(setting));
        list
    }

    /// Takes a text. The last one counts, and an empty one means none.
    pub fn text(&mut self, section: &str, name: &str) -> Option<Setting> {
        self.take(section, &[name]).pop().filter(|setting| !setting.text().is_empty()).inspect(|setting| self.check_encoding(setting))
    }

    /// Takes the description, in which a guessed character does no harm.
    pub fn description(&mut self) -> Option<String> {
        let text = syntax::resolve(self.take("Unit", &["Description"]).pop()?.text(), &self.name, None).0;
        Some(text).filter(|text| !text.is_empty())
    }

    /// Takes a value. As in systemd, the last valid one counts. The others are reported, with what is `allowed`.
    pub fn value<T>(&mut self, section: &str, names: &[&str], allowed: &str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
        self.take(section, names).iter().rev().find_map(|setting| {
            let value = parse(setting.text());
            if value.is_none() {
                self.warn(setting, format!("{}={} is ignored; allowed: {allowed}", setting.name, setting.text()));
            }
            value
        })
    }

    pub fn flag(&mut self, section: &str, name: &str) -> bool {
        let parse = |text: &str| if is_among(text, YES) { Some(true) } else { is_among(text, NO).then_some(false) };
        self.value(section, &[name], "yes or no", parse).unwrap_or(false)
    }

    /// Replaces the specifiers in a part of a setting. See `syntax::resolve`.
    pub fn resolve(&mut self, setting: &Setting, text: &str) -> String {
        let (resolved, unknown) = syntax::resolve(text, &self.name, Some(self.is_of_user()));
        for letter in unknown {
            if self.unknown_specifiers.insert(letter) {
                self.warn(setting, format!("`%{letter}` is a specifier of systemd, or a `%` that must be `%%`. Replace it by its value"));
            }
        }
        resolved
    }

    /// Like `resolve`, for a setting that no shell reads.
    pub fn resolve_fully(&mut self, setting: &Setting) -> String {
        let resolved = self.resolve(setting, setting.text());
        if resolved.contains(MARK) {
            self.fail(setting, format!("{}={} depends on the user or the machine. Replace its specifier", setting.name, setting.text()));
        }
        resolved.replace(MARK, "")
    }

    fn check_encoding(&mut self, setting: &Setting) {
        if let Some(line) = setting.guessed_line {
            self.error.get_or_insert_with(|| (setting.place_at(line), Text::GUESSED.to_owned()));
        }
    }

    pub fn warn(&mut self, setting: &Setting, what: impl Into<String>) {
        self.warnings.push((setting.place(), what.into()));
    }

    pub fn fail(&mut self, setting: &Setting, why: impl Into<String>) {
        self.error.get_or_insert_with(|| (setting.place(), why.into()));
    }

    /// The settings that are left, without those that an empty value has removed.
    fn in_force(&self) -> impl Iterator<Item = &Setting> {
        let all = || self.left.iter().enumerate();
        let resets: HashMap<_, _> =
            all().filter(|(_, setting)| setting.text().is_empty()).map(|(at, setting)| (list_of(setting), at)).collect();
        all().filter(move |(at, setting)| resets.get(&list_of(setting)).is_none_or(|reset| at > reset)).map(|(_, setting)| setting)
    }

    /// The settings that decide whether the unit starts at all, as `Name=value`.
    pub fn conditions(&self) -> impl Iterator<Item = String> {
        let found = self.in_force().filter(|setting| matches!(list_of(setting).1, "Condition" | "Assert" | "ExecCondition"));
        found.map(|setting| format!("{}={}", setting.name, setting.text()))
    }

    /// Reports the warnings, and the settings that matter and were not taken. Unknown ones have no value, because it may be a secret.
    pub fn report(self, import: &mut Import) {
        let (mut lost, own) = (BTreeSet::new(), if self.name.ends_with(".timer") { "Timer" } else { "Service" });
        for setting in self.in_force() {
            let (section, name, value) = (&*setting.section, setting.name.as_str(), setting.text());
            let known = NEEDLESS.iter().find(|(of, names, _)| *of == section && names.contains(&name));
            let shown = match known {
                Some((_, _, values)) if values.is_empty() || value.split(' ').all(|word| is_among(word, values)) => continue,
                Some(_) => format!("{name}={value}"),
                None if ["Unit", "Install", own].contains(&section) => name.to_owned(),
                None if section.is_empty() => format!("{name} outside of a section"),
                None => format!("{name} in [{section:.40}]"),
            };
            lost.insert(shown);
        }
        if !lost.is_empty() {
            let all: Vec<String> = lost.into_iter().collect();
            import.lose(&self.file.path, format!("these settings are not supported: {}", all.join(", ")));
        }
        import.lost.extend(self.warnings);
        import.failed.extend(self.error);
    }
}

/// The section and the name of the list to which a setting adds. All conditions are one list, and so are all assertions.
fn list_of(setting: &Setting) -> (&str, &str) {
    (&setting.section, ["Condition", "Assert"].into_iter().find(|list| setting.name.starts_with(list)).unwrap_or(&setting.name))
}

fn is_among(text: &str, words: &[&str]) -> bool {
    words.iter().any(|word| word.eq_ignore_ascii_case(text))
}
