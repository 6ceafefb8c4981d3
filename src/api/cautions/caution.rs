//! One warning about a repair, and the repeat that avoids it.

use std::fmt::Display;

use chrono_flow_model::text::shell::flag;

pub struct Caution<'a> {
    pub text: String,
    /// A repeat from this step avoids it.
    pub start: Option<&'a str>,
}

impl Caution<'_> {
    /// The text, with the command that avoids it, if there is one.
    pub fn advice(&self, run: impl Display) -> String {
        match self.start {
            Some(step) => format!("{} To avoid that: `chrono-flow run repeat {run} {}`.", self.text, flag("--from", step)),
            None => self.text.clone(),
        }
    }
}
