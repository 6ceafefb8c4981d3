//! The input and the result of a conversion.

use std::path::PathBuf;

use serde_json::{Map, Value};

use crate::fields::size;
use chrono_flow_model::input::encoding::Text;
use chrono_flow_model::{On, limits};

/// How many notes a new one is compared with. Without a limit, a job with very many notes would take quadratic time.
const NOTES_COMPARED_MAX: usize = 100;

/// A job from another program.
#[derive(Clone, Default)]
pub struct Carried {
    /// Its position in the source.
    pub source: String,
    pub name: String,
    pub fields: Map<String, Value>,
    /// The differences to the other program.
    pub notes: Vec<String>,
    pub chain: Chain,
    /// A limit for its runs at once that `overlap` can't express.
    pub runs_max: Option<u64>,
    pub group: Option<Group>,
    /// The manifest for `container.template`.
    pub pod_template: Option<Value>,
}

/// The place of a job in a chain, by the ids of the other program.
#[derive(Clone, Default)]
pub struct Chain {
    pub id: Option<String>,
    /// The job whose success starts this one.
    pub parent: Option<String>,
    /// The jobs that this one starts.
    pub next: Vec<(String, On)>,
    /// The job is paused, but a chain would start it anyway.
    pub ignores_pause: bool,
}

/// Jobs that share a limit for their runs at once.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Group {
    pub id: String,
    pub name: String,
    pub runs_max: u64,
}

impl Carried {
    pub fn new(source: impl Into<String>, name: impl Into<String>) -> Carried {
        Carried { source: source.into(), name: name.into(), ..Carried::default() }
    }

    pub fn set(&mut self, field: &str, value: impl Into<Value>) {
        self.fields.insert(field.to_owned(), value.into());
    }

    pub fn note(&mut self, text: impl Into<String>) {
        let text = text.into();
        if !self.notes.iter().take(NOTES_COMPARED_MAX).any(|note| *note == text) {
            self.notes.push(text);
        }
    }

    /// Limits the value for a field, with a note if that changes it.
    pub fn at_most(&mut self, field: &str, value: u64, max: u32) -> u64 {
        if value > u64::from(max) {
            self.note(format!("`{field}` is reduced from {value} to its maximum, {max}."));
        }
        value.min(max.into())
    }

    pub fn set_at_most(&mut self, field: &str, value: u64, max: u32) {
        let value = self.at_most(field, value, max);
        self.set(field, value);
    }

    /// The value of `retry.max_attempts` for a number of retries.
    pub fn attempts(&mut self, retries: u64) -> u64 {
        self.at_most("max_attempts", retries.saturating_add(1), limits::RETRY_MAX_ATTEMPTS_MAX)
    }
}

/// The result of an import.
#[derive(Default)]
pub struct Import {
    pub jobs: Vec<Carried>,
    /// Warnings with their positions: settings that can't be converted, and entries that are not jobs.
    pub lost: Vec<(String, String)>,
    /// Jobs and whole files that can't be converted. They make the command fail, because `apply --prune` would delete these jobs.
    pub failed: Vec<(String, String)>,
    /// Crontabs without jobs. They are only warnings, but the command before the import may have failed, so they stop `apply --prune`.
    pub gaps: Vec<(String, String)>,
    /// A lower limit than that of files, for a server. Jobs copy what they share, so a small text can become large.
    bytes_max: Option<usize>,
    /// The size of all jobs, if there is such a limit.
    bytes: usize,
}

impl Import {
    pub fn within(bytes_max: usize) -> Import {
        Import { bytes_max: Some(bytes_max), ..Import::default() }
    }

    /// The limit for a text after its aliases and variables are expanded.
    pub fn bytes_max(&self) -> usize {
        self.bytes_max.unwrap_or(limits::FILES_BYTES_MAX)
    }

    pub fn add(&mut self, job: Carried) {
        let Some(bytes_max) = self.bytes_max else { return self.jobs.push(job) };
        let had_room = self.bytes <= bytes_max;
        self.bytes += size(&job.fields) + job.notes.iter().map(String::len).sum::<usize>();
        if self.bytes <= bytes_max {
            self.jobs.push(job);
        } else if had_room {
            self.fail(job.source, format!("with this job, the jobs have more than {bytes_max} bytes. It and the rest are not converted"));
        }
    }

    pub fn lose(&mut self, place: impl Into<String>, what: impl Into<String>) {
        self.lost.push((place.into(), what.into()));
    }

    pub fn fail(&mut self, place: impl Into<String>, why: impl Into<String>) {
        self.failed.push((place.into(), why.into()));
    }
}

/// A text with its path.
pub struct Source {
    pub path: String,
    /// The absolute path. Empty for standard input.
    pub full_path: PathBuf,
    pub text: Text,
}
