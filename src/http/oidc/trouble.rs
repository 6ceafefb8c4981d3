//! The error of this module.

use chrono_flow_model::text::is_deceptive;

/// How much of a foreign text is repeated in an error.
const QUOTED_CHARS_MAX: usize = 300;

/// The reason why the caller could not be identified.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Trouble {
    /// The token or code is not valid.
    #[error("{0}")]
    Refused(String),
    /// The provider does not answer, or sends an invalid answer.
    #[error("{0}")]
    Away(String),
}

/// A text from a provider or a caller, as a short line for an error.
pub fn quoted(text: &str) -> String {
    let words: Vec<&str> = text.split_whitespace().collect();
    words.join(" ").chars().filter(|c| !is_deceptive(*c)).take(QUOTED_CHARS_MAX).collect()
}
