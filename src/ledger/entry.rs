//! The format of a log entry: a version, followed by the commands.
//!
//! New commands are new variants with a new level, and don't change the version. They are proposed only when all members can read them
//! (`Command::Raise`). So members can be upgraded one by one, and each can go back until the level rises.

use chrono_flow_model::jobs::folder::is_path;
use chrono_flow_model::level::{CALENDARS, FLOWS, level_max};

use super::apply::invitations::{INVITATION, INVITED_WORKER};
use super::apply::notifications::{ANNOUNCEMENTS, TARGET};
use super::command::{Change, Command, Fate, WaitingFate};
use super::labels::WORKER_LABELS;
use super::state::{ACCESS, FOLDER, TOKEN};
use super::ties::LOCK;

/// The first byte of every entry. A controller does not start if it can't read the version of an entry in its log.
const ENTRY_VERSION: u8 = 5;

impl Command {
    /// The level that a member needs to read this command.
    pub fn level(&self) -> u32 {
        match self {
            Command::Raise { level } => *level,
            Command::Put { kind, .. } if [ACCESS, ANNOUNCEMENTS, FOLDER, INVITATION, INVITED_WORKER, TARGET, TOKEN].contains(&&**kind) => 3,
            Command::Put { kind, .. } if **kind == *WORKER_LABELS => 4,
            Command::Put { kind, .. } if **kind == *LOCK => FLOWS,
            Command::Flow(_) => FLOWS,
            Command::Calendar(_) => CALENDARS,
            Command::Put { .. } => 2,
            Command::SetParameters { .. } | Command::Audit(_) | Command::ForgetAudit { .. } | Command::Join { .. } | Command::Tell(_) => 3,
            Command::ForgetOutput { .. } => 3,
            Command::ForgiveClock(_) | Command::ImportSettings(_) | Command::Resume { .. } => 4,
            Command::Decide(decide) if decide.fires.iter().any(|fire| matches!(fire.fate, Fate::Delay { .. })) => 3,
            Command::Resolve { fires, .. } if fires.iter().any(|(.., fate)| matches!(fate, WaitingFate::Delay { .. })) => 3,
            Command::Write(write) => match &write.change {
                Change::Create(definition) | Change::Replace { definition, .. } | Change::PutByName { definition, .. } => {
                    // Below level 4, `apply` would put a name such as `a//b` into the folder `a`.
                    definition.text.level().max(if is_path(&definition.name) { 1 } else { 4 })
                }
                Change::Delete { .. } => 1,
                Change::ForceDelete { .. } => FLOWS,
            },
            _ => 1,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EntryError {
    #[error("the entry is empty")]
    Empty,
    #[error("the entry has version {0}; this program reads version {ENTRY_VERSION}: it was written by another one")]
    Version(u8),
    #[error("the entry can't be read: {0}")]
    Malformed(String),
}

pub fn encode_entry(commands: &[Command]) -> Vec<u8> {
    // postcard fails only for types without a length, or if the buffer is full. Commands have lengths, and a Vec grows.
    postcard::to_extend(commands, vec![ENTRY_VERSION]).expect("commands are plain data")
}

pub fn decode_entry(bytes: &[u8]) -> Result<Vec<Command>, EntryError> {
    let commands: Vec<Command> = match bytes.split_first() {
        None => return Err(EntryError::Empty),
        Some((&ENTRY_VERSION, body)) => postcard::from_bytes(body).map_err(|error| EntryError::Malformed(error.to_string()))?,
        Some((version, _)) => return Err(EntryError::Version(*version)),
    };
    match commands.iter().map(Command::level).max() {
        Some(level) if level > level_max() => Err(EntryError::Malformed(format!("it needs level {level}"))),
        _ => Ok(commands),
    }
}
