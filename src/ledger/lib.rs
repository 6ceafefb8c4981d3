//! The ledger: the replicated state, and the commands that change it. Pure.
//!
//! It is the authority for the configuration, and for each launch: that it was decided, for which worker, and how it ended
//! (docs/protocol.md).
//!
//! `Ledger::apply` never fails, and depends only on the state and the command. So all controllers that apply the same log have the same
//! ledger. If a command needs the time, its sender includes it. An outdated command changes nothing and returns a refusal.
//!
//! Invariants:
//! - Every fire up to a job's watermark (`decided_up_to`) has one fate, and is never decided again (PROTOCOL B4). A change of a job applies
//!   to later fires (B3).
//! - Unless `overlap` is `allow`, a job has at most one open run (B7). Unreachable runs and waiting retries count, too.
//!   Members of groups are open while they wait for that run, and each part of a fan-out counts by itself (I4). The run of a
//!   backfill counts from its assignment (J5).
//! - An open run is assigned to one session under one epoch, or to none.
//! - Closed runs and changes stay in `unrecorded` and `changes` until the database has them.
//!
//! `engine` decides what to do with this state. The workers know the state of running processes.
//!
//! - `state`: the ledger, with `packed` jobs and the `messages` to send. `command`: the ways to change it. `apply`: their rules.
//! - `ties`: the edges and locks of jobs. `groups`: the flows and fan-outs that they lead to.
//! - `occurrences`: the health of jobs, their alarms, and the work that others need.
//! - `calendars`: working days, moves and skips. `backfills`: their cursors, and the last successes.
//! - `entry` and `snapshot`: commands and state as bytes. `labels`: those of a worker, as admins have changed them.
//! - `audit`: the records that wait for the database. `secrets`: the sealed values that jobs name.
//! - `teams`: the indexes for the policies of folders. `timers`: later runs, and the deliveries of hooks.
//! - `maps`: a map, keys and orders that make it faster and smaller.
//!
//! This crate is internal, and promises nothing. Other programs use `chrono_flow`.

mod apply;
mod audit;
mod backfills;
mod calendars;
mod command;
mod entry;
mod groups;
mod labels;
mod maps;
mod messages;
mod occurrences;
mod packed;
mod secrets;
mod snapshot;
mod state;
mod teams;
mod ties;
mod timers;

pub use backfills::OpenBackfill;
pub use command::{
    Assign, Audit, Begin, CalendarCommand, Change, Closing, Command, Decide, Effect, Fate, Fire, FlowCommand, ForeignRun, Forgive, Import,
    Imported, Lane, NotificationUpdate, Reply, Request, Skip, Unfit, WaitingFate, Write, Written,
};
pub use entry::{EntryError, decode_entry, encode_entry};
pub use groups::{End, Group, Member};
pub use maps::Shares;
pub use messages::{About, Message};
pub use packed::{Definition, Head, PackedJob};
pub use snapshot::SnapshotError;
pub use state::{Assignment, Floor, Forgiven, Jobs, Ledger, OpenRun, Output, PartialDecision, Session, Waiting, WaitingKind};
pub use ties::{Link, Ties};

pub use apply::hold::Restored;
pub use apply::import::SettingsOrigin;
pub use apply::occurrences::selection::Selection;
pub use calendars::Calendars;
pub use command::{Gap, LostWork, OccurrenceCommand, PastFlow, PastTimer, Repair, RepairAction, SecretCommand};
pub use occurrences::{Awaited, Detail, Healths, Needed, Remark, TimerCount, deadline};
pub use state::SettingsMap;

pub use apply::timers::runs::TimerHold;
pub use command::{TimerChange, TimerCommand, TimerResult};
pub use timers::{TimerNews, TimerState};
