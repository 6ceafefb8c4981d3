//! A trouble of the cluster, with advice.

use schemars::JsonSchema;
use serde::Serialize;

use super::UnixMs;

/// A problem of the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
pub struct Trouble {
    /// The code of the problem, for programs. It never changes.
    pub code: &'static str,
    /// The worker, controller or part with the problem.
    pub subject: Option<String>,
    /// When this controller noticed the problem.
    pub since: UnixMs,
    /// Why this controller is not ready: `leader`, `clock`, `deciding`, or `worker` without `--role`. null: it is ready in spite of this.
    pub blocks: Option<&'static str>,
    /// The problem, in a sentence.
    pub summary: String,
    /// The consequences for jobs and users.
    pub impact: String,
    /// What you can do.
    pub action: String,
    /// The command in `action`. Pages show it as code.
    #[doc(hidden)]
    #[serde(skip)]
    pub command: Option<String>,
}

impl Trouble {
    /// Whether no new run can start through this controller.
    #[doc(hidden)]
    pub fn stops_runs(&self) -> bool {
        self.blocks.is_some() || matches!(self.code, "no_worker" | "on_hold")
    }
    #[doc(hidden)]
    pub fn about(self, subject: impl ToString) -> Trouble {
        Trouble { subject: Some(subject.to_string()), ..self }
    }
    #[doc(hidden)]
    pub fn blocks(self, part: &'static str) -> Trouble {
        Trouble { blocks: Some(part), ..self }
    }
    #[doc(hidden)]
    pub fn means(self, impact: &str) -> Trouble {
        Trouble { impact: impact.to_owned(), ..self }
    }
    #[doc(hidden)]
    pub fn advise(self, action: &str) -> Trouble {
        Trouble { action: action.to_owned(), ..self }
    }
    /// Advice that leads to a command of the client. It is also for terminals, so the command has no backticks.
    #[doc(hidden)]
    pub fn advise_command(self, action: &str, arguments: &str) -> Trouble {
        let command = format!("chrono-flow {arguments}");
        Trouble { action: format!("{action}: {command}"), command: Some(command), ..self }
    }
}
