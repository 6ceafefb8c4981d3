//! The variables of a crontab. Each applies to the jobs below it.

use std::collections::BTreeMap;

use serde_json::Map;

use crate::import::carried::Carried;
use chrono_flow_model::input::encoding::Text;
use chrono_flow_model::limits::{ENV_BYTES_MAX, JITTER_S_MAX};

use super::entry::{looks_like_entry, word};

/// Variables that don't matter here: those for cron's mails, and one that cron always overrides.
const NEEDLESS: &[&str] = &["MAILTO", "MAILFROM", "CONTENT_TYPE", "CONTENT_TRANSFER_ENCODING", "LOGNAME"];
/// The memory that a variable needs in a job, besides its text.
const OVERHEAD_BYTES: usize = 128;

#[derive(Default)]
pub struct Variables<'a> {
    values: BTreeMap<&'a str, &'a str>,
    /// The length of all names and values.
    bytes: usize,
    /// The variables that jobs can't have, each with its line and the reason.
    broken: BTreeMap<&'a str, (usize, &'static str)>,
}

/// Parses `NAME=value`. Both can be in quotes, and there can be blanks around the `=`.
pub fn parse(line: &str) -> Option<(&str, &str)> {
    let (name, rest) = match line.chars().next()? {
        quote @ ('"' | '\'') => line[1..].split_once(quote).filter(|(name, _)| !name.contains('='))?,
        _ => line.split_at(line.find(|c: char| c == '=' || c.is_whitespace())?),
    };
    let value = rest.trim_start().strip_prefix('=')?.trim_start();
    let value = match value.chars().next() {
        Some(quote @ ('"' | '\'')) => {
            let (value, rest) = value[1..].split_once(quote)?;
            rest.trim().is_empty().then_some(value)?
        }
        _ => value.trim_end(),
    };
    (!name.is_empty()).then_some((name, value))
}

/// The error for a line such as `CRON_TZ=UTC 0 6 * * * report`, which some programs read as a job, but cron as a variable.
pub fn hidden_job(line: &str, name: &str, value: &str) -> Option<String> {
    (line.trim_end().ends_with(value) && looks_like_entry(word(value).1))
        .then(|| format!("cron reads this whole line as the variable {name}, and runs no job. Put the variable on a line of its own"))
}

impl<'a> Variables<'a> {
    /// Returns a warning, if there is one. Fails if no job can have so many variables.
    pub fn set(&mut self, name: &'a str, value: &'a str, line: usize, is_guessed: bool) -> Result<Option<String>, String> {
        match name {
            "MAILTO" if !value.is_empty() => {
                return Ok(Some(format!("MAILTO={value}: Chrono-Flow doesn't mail the output. It is in the history of each run")));
            }
            "RANDOM_DELAY" if value.parse::<u64>().is_err() => {
                return Ok(Some(format!("RANDOM_DELAY={value} is ignored, because it is not a number of minutes")));
            }
            _ if NEEDLESS.contains(&name) => return Ok(None),
            _ => {}
        }
        self.bytes += name.len() + value.len();
        self.bytes -= self.values.insert(name, value).map_or(0, |old| name.len() + old.len());
        if self.bytes > ENV_BYTES_MAX {
            return Err(format!("the variables up to this line have more than {ENV_BYTES_MAX} bytes, which is the limit for a job"));
        }
        self.broken.remove(name);
        if is_guessed {
            self.broken.insert(name, (line, Text::GUESSED));
        } else if name == "HOME" && !value.starts_with('/') {
            self.broken.insert(name, (line, "it is not an absolute path. Cron replaces neither `~` nor variables in it"));
        }
        Ok(None)
    }

    pub fn get(&self, name: &str) -> Option<&'a str> {
        self.values.get(name).copied()
    }

    /// How much memory `apply` adds to a job.
    pub fn memory_bytes(&self) -> usize {
        self.bytes + self.values.len() * OVERHEAD_BYTES
    }

    pub fn apply(&self, job: &mut Carried) -> Result<(), String> {
        if let Some((name, (line, why))) = self.broken.first_key_value() {
            return Err(format!("the job has the variable {name} of line {line}: {why}"));
        }
        let mut env = Map::new();
        for (&name, &value) in &self.values {
            match (name, value) {
                ("SHELL", "/bin/sh") | ("CRON_TZ", "") => {}
                ("SHELL", _) => job.set("shell", value),
                ("CRON_TZ", _) => {
                    job.set("time_zone", value);
                    job.note("CRON_TZ is now the time zone of the job. Debian's cron ignores it, so check the time.");
                }
                ("RANDOM_DELAY", _) => job.set_at_most("jitter_s", value.parse::<u64>().unwrap_or(0).saturating_mul(60), JITTER_S_MAX),
                _ => env.extend([(name.to_owned(), value.into())]),
            }
        }
        if let Some(home) = self.get("HOME") {
            job.set("working_dir", home);
        }
        if self.get("TZ").is_some_and(|zone| job.fields["time_zone"] != zone) {
            job.note("As in cron on Linux, TZ is only a variable of the command. The schedule uses `time_zone`.");
        }
        // Here `$SHELL` can be the login shell of the user, such as `nologin`. `flock -c` starts it.
        let command = job.fields["command"].as_str().unwrap_or_default();
        if command.contains("SHELL") || command.contains("flock ") && command.contains(" -c ") {
            env.insert("SHELL".to_owned(), self.get("SHELL").unwrap_or("/bin/sh").into());
        }
        if !env.is_empty() {
            job.set("env", env);
        }
        Ok(())
    }
}
