//! Counts the results of the steps of `apply`, and prints them.

use serde_json::{Value, json};

use crate::cli::{Apply, Format};
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, listed, note};
use chrono_flow_documents::plan::{Action, Step};
use chrono_flow_model::Warning;
use chrono_flow_model::input::tree::FilePosition;

use super::report::Screenful;

/// The exit code if there are changes, if the user has asked for it.
const CHANGES: u8 = 2;
/// The exit code if the server became unreachable.
const NOT_ALL: u8 = 3;
/// The most objects that are named without their errors.
const NAMES_MAX: usize = 200;

/// The result, for people and for programs.
#[derive(Clone, Default)]
pub struct Summary {
    pub is_dry_run: bool,
    pub steps: Vec<Value>,
    /// Only those that `errors` has admitted.
    pub failures: Vec<Value>,
    /// The other steps that have failed, each with its kind and name in words.
    pub more_failures: Vec<(String, Value)>,
    pub errors: Screenful,
    pub created: usize,
    pub changed: usize,
    pub deleted: usize,
    pub unchanged: usize,
    pub failed: usize,
    /// Not sent, because no server was reachable.
    pub untried: usize,
    pub has_lost_server: bool,
    pub pending: u64,
    pub warnings: Vec<Value>,
    /// Whether these are real changes with `--all-or-nothing`, where no turn begins after a failure.
    pub stops_at_failure: bool,
}

impl Summary {
    /// Returns whether the step has failed with an error that is to be shown.
    pub fn add(&mut self, step: &Step, outcome: &Result<u64, Failure>) -> bool {
        let (count, word) = match step.action {
            Action::Create => (&mut self.created, "create"),
            Action::Change => (&mut self.changed, "change"),
            Action::Delete => (&mut self.deleted, "delete"),
        };
        let fields: Vec<&str> = step.changes.iter().map(|change| change.path.as_str()).collect();
        let mut row = json!({"action": word, "kind": step.kind.noun, "name": step.name, "fields": fields});
        if !step.effects.is_empty() {
            row["effects"] = json!(step.effects);
        }
        match outcome {
            Ok(pending) => {
                *count += 1;
                self.pending += pending;
                self.steps.push(row);
                false
            }
            Err(failure) => {
                row["error"] = failure.to_string().into();
                self.failed += 1;
                self.has_lost_server |= matches!(failure, Failure::Unreachable(_));
                let is_shown = self.errors.admits();
                if is_shown {
                    self.failures.push(row);
                } else {
                    self.more_failures.push((format!("{} `{}`", step.kind.noun, step.name), row));
                }
                is_shown
            }
        }
    }

    pub fn warn(&mut self, warnings: &[(FilePosition, Warning)]) {
        let mut shown = Screenful::of("warnings");
        for (place, warning) in warnings.iter().filter(|_| shown.admits()) {
            note(format_args!("warning: {place}: {warning}"));
            let mut row = json!(warning);
            row["place"] = place.to_string().into();
            self.warnings.push(row);
        }
        shown.finish();
    }

    /// Turns the result of a rehearsal into that of a run which has sent nothing.
    pub fn hold_back(&mut self) {
        note("note: nothing is changed, because not all documents can be applied (--all-or-nothing)");
        self.untried += std::mem::take(&mut self.steps).len();
        (self.created, self.changed, self.deleted) = (0, 0, 0);
    }

    /// Prints the summary, and returns the exit code.
    pub fn finish(self, screen: &Screen, command: &Apply, has_changes: bool) -> Outcome {
        self.errors.finish();
        if !self.more_failures.is_empty() {
            let names = listed(self.more_failures.iter().take(NAMES_MAX).map(|(name, _)| name));
            let rest = if self.more_failures.len() > NAMES_MAX { " and more. -o json lists all" } else { "" };
            note(format_args!("note: these have failed too: {names}{rest}"));
        }
        if self.stops_at_failure && self.failed > 0 && !self.steps.is_empty() {
            note("warning: some changes were made before the server refused one. Mend the error, and apply the files again");
        }
        self.summary(screen)?;
        Ok(match self.failed {
            _ if self.has_lost_server => NOT_ALL,
            1.. => 1,
            0 if command.detailed_exit_code && has_changes => CHANGES,
            0 => 0,
        })
    }

    fn summary(&self, screen: &Screen) -> Result<(), Failure> {
        if screen.is_json() {
            let mut counts = json!({
                "dry_run": self.is_dry_run, "steps": self.steps, "failures": self.failures, "unchanged": self.unchanged, "untried": self.untried,
                "failed": self.failed,
            });
            if !self.more_failures.is_empty() {
                counts["more_failures"] = self.more_failures.iter().map(|(_, row)| row.clone()).collect();
            }
            if !self.warnings.is_empty() {
                counts["warnings"] = json!(self.warnings);
            }
            return screen.json(&counts.to_string());
        }
        if self.pending > 0 {
            note(format_args!("note: runs that may still start, because their workers have not responded yet: {}", self.pending));
        }
        if screen.format == Format::Name {
            return Ok(());
        }
        if self.steps.is_empty() && self.failed + self.untried == 0 {
            return screen.line(format_args!("no changes: {} up to date", self.unchanged));
        }
        let counts = [
            (self.created, "created"),
            (self.changed, "changed"),
            (self.deleted, "deleted"),
            (self.unchanged, "unchanged"),
            (self.failed, "failed"),
            (self.untried, "not tried"),
        ];
        let counts: Vec<String> = counts.iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!("{count} {word}")).collect();
        let end = if self.is_dry_run { " (--dry-run: nothing was changed)" } else { "" };
        screen.line(format_args!("{}{end}", counts.join(", ")))
    }
}
