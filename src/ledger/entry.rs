//! The format of a log entry: a version, followed by the commands.
//!
//! New commands are new variants with a new level, and don't change the version. They are proposed only when all members can read them
//! (`Command::Raise`). So members can be upgraded one by one, and each can go back until the level rises.

use chrono_flow_model::jobs::folder::is_path;
use chrono_flow_model::level::{self, CALENDARS, FLOWS, OCCURRENCES, level_max};
use chrono_flow_model::settings::{self, Setting, SettingValue};

use super::command::{
    CalendarCommand, Change, Command, Fate, FlowCommand, NotificationUpdate, OccurrenceCommand, Request, SecretCommand, TimerCommand,
    WaitingFate,
};

/// The first byte of every entry. A controller does not start if it can't read the version of an entry in its log.
const ENTRY_VERSION: u8 = 5;

impl Command {
    /// Sets or deletes a setting. The program makes every `Put` here, so each has a kind with a definition.
    #[doc(hidden)]
    pub fn put<V: SettingValue + ?Sized, W>(
        request: Request,
        kind: Setting<V, W>,
        key: &str,
        value: Option<&V>,
    ) -> serde_json::Result<Command> {
        let value = value.map(V::to_text).transpose()?;
        Ok(Command::Put { request, kind: kind.name.into(), key: key.into(), value: value.map(Into::into) })
    }

    /// Deletes a setting.
    #[doc(hidden)]
    pub fn unset<V: ?Sized, W>(request: Request, kind: Setting<V, W>, key: &str) -> Command {
        Command::Put { request, kind: kind.name.into(), key: key.into(), value: None }
    }

    /// The level that a member needs to read this command.
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants, reason = "a new command must name its level")]
    pub fn level(&self) -> u32 {
        match self {
            Command::Raise { level } => *level,
            // The program writes only kinds that it knows. Level 2 keeps any other one as a text.
            Command::Put { kind, .. } => settings::named(kind).map_or(level::SETTINGS, |kind| kind.level),
            Command::Flow(
                FlowCommand::Start { .. }
                | FlowCommand::Values { .. }
                | FlowCommand::Resume { .. }
                | FlowCommand::Succeeded { .. }
                | FlowCommand::Spread { .. }
                | FlowCommand::Admit { .. },
            ) => FLOWS,
            Command::Calendar(
                CalendarCommand::Write { .. }
                | CalendarCommand::Decide { .. }
                | CalendarCommand::Skip { .. }
                | CalendarCommand::Forget { .. }
                | CalendarCommand::StartBackfill { .. }
                | CalendarCommand::Release { .. }
                | CalendarCommand::Steer { .. }
                | CalendarCommand::Covered { .. },
            ) => CALENDARS,
            Command::Occurrence(
                OccurrenceCommand::Repair { .. }
                | OccurrenceCommand::CancelFlow { .. }
                | OccurrenceCommand::Await { .. }
                | OccurrenceCommand::Recall { .. }
                | OccurrenceCommand::Remind { .. }
                | OccurrenceCommand::Overdue { .. }
                | OccurrenceCommand::NewestDone(_)
                | OccurrenceCommand::RecallTimers { .. }
                | OccurrenceCommand::DismissTimers { .. }
                | OccurrenceCommand::Lost { .. }
                | OccurrenceCommand::Gaps { .. },
            ) => OCCURRENCES,
            Command::Occurrence(OccurrenceCommand::QueueRepair(_)) => level::QUEUED_REPAIRS,
            Command::Occurrence(OccurrenceCommand::Displaced { .. }) => level::DISPLACED_FIRES,
            Command::SetParameters { .. } | Command::Audit(_) | Command::ForgetAudit { .. } | Command::Join { .. } => level::MESSAGES,
            Command::Tell(
                NotificationUpdate::Runs { .. }
                | NotificationUpdate::Cluster { .. }
                | NotificationUpdate::Seal { .. }
                | NotificationUpdate::Arrived { .. }
                | NotificationUpdate::GivenUp { .. }
                | NotificationUpdate::Failing { .. },
            ) => level::MESSAGES,
            Command::Tell(NotificationUpdate::ClusterAlarms { .. }) => level::STAYS,
            Command::Tell(NotificationUpdate::Deadlines { .. }) => level::DEADLINES,
            Command::Secret(SecretCommand::Reseal { .. } | SecretCommand::Used(_)) => level::TEAMS,
            Command::Timer(
                TimerCommand::Change(_)
                | TimerCommand::Release { .. }
                | TimerCommand::Forget { .. }
                | TimerCommand::Checked { .. }
                | TimerCommand::Settle { .. }
                | TimerCommand::Recorded { .. }
                | TimerCommand::Import { .. },
            ) => level::TIMERS,
            Command::Images(_) => level::CONTAINERS,
            Command::ForgetOutput { .. } => level::MESSAGES,
            Command::ForgiveClock(_) => level::FORGIVEN_CLOCKS,
            Command::ImportSettings(_) | Command::Resume { .. } => level::RECORDED_SETTINGS,
            Command::Decide(decide) => decide.fires.iter().fold(1, |level, fire| match fire.fate {
                Fate::Launch { .. } | Fate::Defer => level,
                Fate::Delay { .. } => level.max(level::JITTER),
            }),
            Command::Resolve { fires, .. } => fires.iter().fold(1, |level, (.., fate)| match fate {
                WaitingFate::Launch { .. }
                | WaitingFate::CatchUp { .. }
                | WaitingFate::Skip { .. }
                | WaitingFate::Queue
                | WaitingFate::Replace => level,
                WaitingFate::Delay { .. } => level.max(level::JITTER),
            }),
            Command::Write(write) => match &write.change {
                Change::Create(definition) | Change::Replace { definition, .. } | Change::PutByName { definition, .. } => {
                    // Below level 4, `apply` would put a name such as `a//b` into the folder `a`.
                    definition.text.level().max(if is_path(&definition.name) { 1 } else { level::ODD_NAMES })
                }
                Change::Delete { .. } => 1,
                Change::ForceDelete { .. } => FLOWS,
            },
            Command::Found { .. }
            | Command::Renumber { .. }
            | Command::Import { .. }
            | Command::Rewind { .. }
            | Command::OpenSession { .. }
            | Command::EndSession { .. }
            | Command::Assign { .. }
            | Command::Unstarted { .. }
            | Command::GiveUp { .. }
            | Command::Trigger { .. }
            | Command::Cancel { .. }
            | Command::Close { .. }
            | Command::Correct { .. }
            | Command::Recorded { .. }
            | Command::ForgetSessions { .. }
            | Command::ForgetWorker { .. } => 1,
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
    let mut bytes = vec![ENTRY_VERSION];
    // postcard fails only for types without a length, or if the buffer is full. Commands have lengths, and a Vec grows.
    postcard::to_extend(commands, &mut bytes).expect("commands are plain data");
    bytes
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
