//! The commands that we advise for work that is not done. Messages, pages, "Why?" and the client all take them from here. Pure.
//!
//! The advice needs no facts about steps, handlers or other runs: `repair` plans when it is called, and stops at a doubt. So a
//! command stays right however late it is pasted, and by however many people.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::text::shell::{flag, operand};
use crate::{Date, RunId};

/// A command to paste.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Advice {
    /// The case in which the command is right, such as "If it did the work".
    pub case: String,
    /// The command.
    pub command: String,
}

/// Names work of a job for `repair`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Work {
    /// The undone occurrences of a day. It is easier to read than an id, and exact for a job that is due at most once a day.
    Day(Date),
    /// The occurrence that this run belongs to.
    Run(RunId),
    /// All that are not done.
    All,
}

impl Advice {
    /// `job` is any step of the flow.
    pub fn repair(job: &str, work: Work) -> Advice {
        Advice { case: "To repair it".into(), command: repair_command(job, work, "") }
    }

    pub fn force(job: &str, work: Work) -> Advice {
        Advice { case: "To run it anyway".into(), command: repair_command(job, work, " --force") }
    }

    /// For work that a handler may have taken back, or whose values are gone.
    pub fn repair_from(job: &str, work: Work, step: &str) -> Advice {
        let from = format!(" {}", flag("--from", step));
        Advice { case: "To run that work again too".into(), command: repair_command(job, work, &from) }
    }

    /// `run` is that of the step that is not done.
    pub fn mark_done(run: RunId) -> Advice {
        Advice { case: "If the work is done".into(), command: format!("chrono-flow run mark-done {run} --reason 'done by hand'") }
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.case, self.command)
    }
}

/// `options` is empty, or begins with a blank.
fn repair_command(job: &str, work: Work, options: &str) -> String {
    let (day, selection) = match work {
        Work::Day(date) => (format!(" {date}"), String::new()),
        Work::Run(run) => (String::new(), format!(" --run {run}")),
        Work::All => (String::new(), " --all".to_owned()),
    };
    // After the `--` that such a name needs, no flag is read.
    if job.starts_with('-') {
        return format!("chrono-flow repair{selection}{options} {}{day}", operand(job));
    }
    format!("chrono-flow repair {}{day}{selection}{options}", operand(job))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_looks_like_a_flag_comes_after_the_options() {
        assert_eq!(Advice::force("etl/night load", Work::All).command, "chrono-flow repair 'etl/night load' --all --force");
        assert_eq!(Advice::force("-load", Work::All).command, "chrono-flow repair --all --force -- -load");
    }
}
