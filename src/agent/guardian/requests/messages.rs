//! The messages between the guardian and a sender. Both use the same executable, so the format can change freely.

use serde::{Deserialize, Serialize};

use crate::guardian::messages::{End, SpawnOrder};

#[derive(Serialize, Deserialize)]
pub(super) enum SenderOrder<'a> {
    /// Its standard output and standard error come with this frame. The reply is `Began`, `TooLate` or `Full`.
    #[serde(borrow)]
    Send(Box<SpawnOrder<'a>>),
    /// Drop the request. `Ended` follows, unless the request has ended already.
    Stop { token: u64 },
    /// The reply is `Alive`.
    Probe,
}

#[derive(Serialize, Deserialize)]
pub(super) enum SenderReport {
    Began { token: u64 },
    TooLate { token: u64 },
    Full { token: u64, open_files_max: u64 },
    Ended { token: u64, end: End },
    Alive,
}
