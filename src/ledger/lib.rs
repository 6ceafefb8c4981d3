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
//!   backfill counts from its assignment (J5), and that of a waiting repair from its turn (K8).
//! - An open run is assigned to one session under one epoch, or to none.
//! - Closed runs and changes stay in `unrecorded` and `changes` until the database has them.
//!
//! `engine` decides what to do with this state. The workers know the state of running processes.
//!
//! The crate has three layers. `apply` has the rules that change the ledger, and `read` answers questions about it. Below them is its
//! state:
//!
//! - `state` is the `Ledger` itself, with `packed` jobs, sessions and each `open_run`. `kind` has the rules for the kinds of runs.
//! - Its parts own their maps, and know nothing of each other:
//!   - Work: `ties` between jobs, `groups` for flows and fan-outs, `retries`, `timers`, `backfills`, the `repair_queue`, and
//!     `inherited` from a lost ledger.
//!   - Results: `occurrences` has health and alarms, `messages` the outbox, and `coverage` the last successes.
//!   - Configuration: `calendars`, earlier `zones`, the policies of `teams`, and the `audit`.
//! - `command`: the ways to change it. `entry` and `snapshot`: commands and state as bytes. `maps`: helpers that make it faster and
//!   smaller.
//!
//! This crate is internal, and promises nothing. Other programs use `chrono_flow`.

mod apply;
mod audit;
mod backfills;
mod calendars;
mod command;
mod coverage;
mod entry;
mod groups;
mod inherited;
mod kind;
mod maps;
mod messages;
mod occurrences;
mod open_run;
mod packed;
mod read;
mod repair_queue;
mod retries;
mod snapshot;
mod state;
mod teams;
mod ties;
mod timers;
mod zones;

pub use apply::facts::facts_of_unknown_runs;
pub use backfills::OpenBackfill;
pub use calendars::Calendars;
pub use command::{
    Assign, Audit, Begin, CalendarCommand, Change, Closing, Command, Decide, Effect, Fate, Fire, FlowCommand, ForeignRun, Forgive, Gap,
    Import, Imported, Lane, LostWork, NotificationUpdate, OccurrenceCommand, PastFlow, PastTimer, QueuedRepair, Repair, RepairAction,
    Reply, Request, SecretCommand, Skip, TimerChange, TimerCommand, TimerResult, Unfit, WaitingFate, Write, Written,
};
pub use entry::{EntryError, decode_entry, encode_entry};
pub use groups::{End, Group, Member};
pub use kind::{Attempt, OnPause, PlaceLimit, RunKind, RunOrigin, RunRole, WaitLimit};
pub use maps::Shares;
pub use messages::{About, Message};
pub use occurrences::{Awaited, Detail, Healths, Needed, Remark, TimerCount, deadline};
pub use open_run::{Assignment, OpenRun, Waiting, WaitingKind};
pub use packed::{Definition, Head, PackedJob};
pub use read::earlier_ledger::{Restored, SettingsOrigin};
pub use read::selection::Selection;
pub use read::timers::TimerHold;
pub use repair_queue::{RepairTerms, Rivals};
pub use snapshot::SnapshotError;
pub use state::{Floor, Forgiven, Jobs, Ledger, Output, PartialDecision, Session, SettingsMap};
pub use ties::{Link, Ties};
pub use timers::{TimerNews, TimerState};
