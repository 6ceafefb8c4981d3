//! The result of one attempt to deliver a message, and what the next attempt must know. Pure.

use std::collections::BTreeSet;
use std::time::Duration;

use chrono_flow_platform::net::{self, Cause};

/// The pause after an error that lasts until somebody corrects the target.
pub(super) const WRONG_PAUSE: Duration = Duration::from_secs(60);

/// The reason why nobody got the message.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{why}")]
pub struct Setback {
    pub(crate) blame: Blame,
    pub(crate) why: String,
}

/// The owner of a fault. The time is the shortest pause for all messages to the target.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Blame {
    /// Every message would fail.
    Target(Duration),
    /// This message will always fail, and others may not.
    Message,
    /// The response does not tell. Servers crash on a text, and firewalls forbid it.
    Either(Duration),
}

/// The result of an attempt that has not failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Delivered {
    Fully,
    /// Some recipients lack the mail. `is_pending`: a later attempt may reach one of them.
    Partly {
        why: String,
        is_pending: bool,
    },
    /// The target does not need the message. Nothing was sent, so this says nothing about the target.
    Needless,
}

/// What the earlier attempts of a message have done.
#[derive(Clone, Default)]
pub struct Progress {
    /// The recipients that have the mail.
    pub(super) served: BTreeSet<Box<str>>,
    /// How many attempts have ended with [`Blame::Either`].
    pub(super) doubts: u32,
}

impl Blame {
    pub(crate) fn with(self, why: impl Into<String>) -> Setback {
        Setback { blame: self, why: why.into() }
    }
}

impl Setback {
    /// The target may work again at any moment.
    pub(crate) fn away(why: impl Into<String>) -> Setback {
        Blame::Target(Duration::ZERO).with(why)
    }

    /// The target fails until somebody corrects it.
    pub(super) fn wrong(why: impl Into<String>) -> Setback {
        Blame::Target(WRONG_PAUSE).with(why)
    }
}

impl From<net::Failure> for Setback {
    fn from(failure: net::Failure) -> Setback {
        if failure.cause == Cause::Invalid { Setback::wrong(failure.text) } else { Setback::away(failure.text) }
    }
}
