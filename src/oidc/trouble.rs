//! The error of this module.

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
