//! `CHRONO_FLOW_COMPAT` brings back the behaviour of release 2 where it differs from that of release 3 (docs/upgrade.md).

use chrono_flow_model::input::words;

pub const VARIABLE: &str = "CHRONO_FLOW_COMPAT";
const ALL: &str = "all";

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Old {
    /// An HTTP job uses any proxy variable for any scheme.
    Proxy,
    /// The value of `--label` is one label, with its blanks.
    Labels,
    /// `apply --prune` deletes only jobs.
    Prune,
    /// A controller is ready only if a worker takes runs.
    Readyz,
}

impl Old {
    const EACH: [Old; 4] = [Old::Proxy, Old::Labels, Old::Prune, Old::Readyz];

    pub fn name(self) -> &'static str {
        match self {
            Old::Proxy => "proxy",
            Old::Labels => "labels",
            Old::Prune => "prune",
            Old::Readyz => "readyz",
        }
    }

    /// Whether this process was asked for it.
    pub fn is_on(self) -> bool {
        std::env::var(VARIABLE).is_ok_and(|text| self.is_in(&text))
    }

    /// Whether this value of the variable asks for it.
    pub fn is_in(self, text: &str) -> bool {
        read(text).is_ok_and(|all| all.contains(&self))
    }

    /// For example `CHRONO_FLOW_COMPAT=prune`.
    pub fn setting(self) -> String {
        format!("{VARIABLE}={}", self.name())
    }
}

/// Fails if the variable has a word that is not understood.
pub fn check() -> Result<(), String> {
    std::env::var_os(VARIABLE).map_or(Ok(()), |text| read(&text.to_string_lossy()).map(drop))
}

fn read(text: &str) -> Result<Vec<Old>, String> {
    let mut all = Vec::new();
    for word in words::list(text) {
        match words::choose(word, Old::EACH, Old::name) {
            Some(old) => all.push(old),
            None if word.eq_ignore_ascii_case(ALL) => all.extend(Old::EACH),
            None => return Err(format!("{VARIABLE}: found `{word}`; allowed: {}, or {ALL}", Old::EACH.map(Old::name).join(", "))),
        }
    }
    Ok(all)
}
