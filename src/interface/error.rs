//! The errors of the engine.

use std::fmt;

use chrono_flow_engine::query::recorded::listed;
use chrono_flow_model::codes::errors::Disclosure;
use chrono_flow_model::jobs::namer::Namers;
use chrono_flow_model::{ErrorCode, JobId, Revision};
use chrono_flow_store::StoreError;

/// Why the engine refuses a request.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum EngineError {
    #[error("there is no such job")]
    NoSuchJob,
    #[error("there is no such run")]
    NoSuchRun,
    #[error("there is no such worker")]
    NoSuchWorker,
    /// The caller may not do this.
    #[error("{0}")]
    Forbidden(String),
    /// The caller's revision is not the current one.
    #[error("the job is at revision {current}")]
    Stale { current: Revision },
    #[error("job {by} already has the name `{name}`")]
    NameTaken { name: String, by: JobId },
    #[error("the target `{name}` is named by {by}")]
    TargetNamed { name: String, by: Namers },
    /// There is no leader, or the request was lost during a takeover. The caller may retry.
    #[error("temporarily unavailable: {0}")]
    NoLeader(String),
    /// A named limit is reached. The caller may retry later.
    #[error("too busy: {0}")]
    Busy(String),
    /// The database or a worker is needed for a correct answer, and is not available.
    #[error("unavailable: {0}")]
    Unavailable(String),
    /// The request conflicts with the current state. A retry does not help.
    #[error("{0}")]
    Conflict(String),
    #[error("{0}")]
    Flow(Box<FlowError>),
}

/// A request that does not fit the edges, the flows, the locks or the calendars.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct FlowError {
    /// The code for programs. It never changes.
    pub code: &'static str,
    /// The path of the wrong field. None if the current state is in the way.
    pub field: Option<String>,
    pub cause: String,
    /// The jobs that the cause is about. The guard removes those that the caller may not see, and sets `has_hidden`.
    pub jobs: Vec<String>,
    pub has_hidden: bool,
    pub suggestion: Option<String>,
    pub advice: &'static str,
}

impl FlowError {
    #[doc(hidden)]
    pub fn new(code: ErrorCode, cause: impl Into<String>, advice: &'static str) -> FlowError {
        FlowError { code: code.name(), cause: cause.into(), advice, ..FlowError::default() }
    }

    #[doc(hidden)]
    pub fn is(&self, code: ErrorCode) -> bool {
        self.code == code.name()
    }

    /// None if the engine of another program has made up the code.
    #[doc(hidden)]
    pub fn known_code(&self) -> Option<ErrorCode> {
        ErrorCode::from_name(self.code)
    }

    #[doc(hidden)]
    pub fn disclosure(&self) -> Disclosure {
        self.known_code().map_or(Disclosure::Rest, ErrorCode::disclosure)
    }

    #[doc(hidden)]
    pub fn at(self, field: impl Into<String>) -> FlowError {
        FlowError { field: Some(field.into()), ..self }
    }

    #[doc(hidden)]
    pub fn about(self, jobs: Vec<String>) -> FlowError {
        FlowError { jobs, ..self }
    }

    /// The parameter whose value is wrong or missing, if the error is about one.
    #[doc(hidden)]
    pub fn parameter(&self) -> Option<&str> {
        self.field.as_deref()?.strip_prefix("parameters.")
    }

    /// The error about a parameter, for somebody who may not see the job that declares it. `is_of_step`: that is a later step.
    #[doc(hidden)]
    pub fn without_rule(self, is_of_step: bool) -> FlowError {
        let who = if is_of_step { "a later step" } else { "the job" };
        match self.parameter() {
            None => self,
            Some(_) if self.disclosure() == Disclosure::NoParameterName => {
                FlowError { cause: format!("{who} needs a parameter that has no value"), field: Some("parameters".into()), ..self }
            }
            Some(name) => FlowError { cause: format!("{who} refuses the value of the parameter `{name}`"), ..self },
        }
    }

    #[doc(hidden)]
    pub fn no_flow() -> FlowError {
        FlowError::new(
            ErrorCode::NoFlow,
            "this run belongs to no flow and no fan-out, or a restore has lost it",
            "A manual run starts later steps only with `flow`",
        )
    }

    #[doc(hidden)]
    pub fn no_such_backfill() -> FlowError {
        FlowError::new(
            ErrorCode::NoSuchBackfill,
            "there is no such backfill",
            "Only the newest ones are kept after their end, and none in backups",
        )
    }

    #[doc(hidden)]
    pub fn no_such_step() -> FlowError {
        FlowError::new(ErrorCode::NoSuchStep, "the job in `from` is not a step of this flow", "Give the current name of a step").at("from")
    }
}

impl fmt::Display for FlowError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hidden = self.has_hidden.then(|| "at least one job that you may not see".to_owned());
        let names: Vec<String> = self.jobs.iter().map(|name| format!("`{name}`")).chain(hidden).collect();
        write!(f, "{}{}. ", self.cause, listed(&names).map_or(String::new(), |names| format!(": {names}")))?;
        match &self.suggestion {
            Some(name) => write!(f, "Did you mean `{name}`?"),
            None => f.write_str(self.advice),
        }
    }
}

impl From<FlowError> for EngineError {
    fn from(error: FlowError) -> EngineError {
        EngineError::Flow(Box::new(error))
    }
}

impl From<StoreError> for EngineError {
    fn from(error: StoreError) -> EngineError {
        EngineError::Unavailable(error.to_string())
    }
}
