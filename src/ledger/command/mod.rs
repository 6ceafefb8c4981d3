//! The commands of the ledger, their replies, and their effects.
//!
//! - `request`: its id, and its refusals. `occurrences`: the commands of level 7. `skip`: fires that don't run.
//! - `secrets` has the commands for stored secrets, and `timers` those for timers.

mod occurrences;
mod request;
mod secrets;
mod skip;
mod timers;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use chrono_flow_model::{
    Backfill, BackfillAction, Calendar, ClusterId, ClusterTrouble, Epoch, Event, JobId, Move, Origin, Outcome, Reason, Revision, Run,
    RunId, SessionId, SkipOrder, Trigger, UnixMs, Values, WorkerId,
};

use super::occurrences::deadline::DeadlineUpdate;
use super::packed::Definition;

pub use occurrences::{Gap, LostWork, OccurrenceCommand, PastFlow, PastTimer, QueuedRepair, Repair, RepairAction};
pub use request::{Request, Unfit};
pub use secrets::SecretCommand;
pub use skip::Skip;
pub use timers::{TimerChange, TimerCommand, TimerResult};

/// A change of the ledger. The order of variants and fields is a format (see `entry`): never change existing ones, and add new variants at
/// the end, with a new level.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Sets the id of the cluster and the number of this ledger. Only the first one counts.
    Found {
        cluster: ClusterId,
        number: u64,
    },
    /// Takes a higher ledger number, because the database knows a higher one. Allowed only before the import (PROTOCOL A5).
    Renumber {
        number: u64,
    },
    /// Imports the next jobs from the database (PROTOCOL A5).
    Import(Import),
    /// Changes a job.
    Write(Write),
    Decide(Decide),
    /// Sets the watermark back after a wrong clock moved it too far ahead (PROTOCOL H4).
    Rewind {
        /// See `Decide`.
        after: u64,
        to: UnixMs,
    },
    /// Decides about fires that wait for an open run.
    Resolve {
        at: UnixMs,
        fires: Vec<(JobId, UnixMs, RunId, WaitingFate)>,
    },
    /// Opens a session. Its id is the index of this entry. The journal of the worker proves what happened to the runs of earlier sessions.
    OpenSession {
        at: UnixMs,
        worker: WorkerId,
        data_dir: Uuid,
        address: String,
        labels: BTreeMap<String, String>,
        slots: u32,
        not_started: Vec<(RunId, Epoch)>,
        held: Vec<(RunId, Epoch)>,
        /// Runs that are not listed have not started if they start after this instant (PROTOCOL D1). If the journal is complete, that
        /// applies to all of them.
        unstarted_after: UnixMs,
        /// The previous session in the same data directory. Refused if there is a newer one, because then the request is outdated (PROTOCOL
        /// C1).
        previous: Option<SessionId>,
        /// Runs of another ledger on this worker (PROTOCOL C7).
        strangers: Vec<ForeignRun>,
    },
    /// Ends a session after its lease has surely lapsed. Its runs that start after this instant have not started (PROTOCOL D1). The others
    /// become unreachable.
    EndSession {
        at: UnixMs,
        session: SessionId,
        unstarted_after: UnixMs,
    },
    /// Assigns open runs to sessions.
    Assign {
        runs: Vec<Assign>,
    },
    /// These runs have not started under these epochs, and never will (PROTOCOL D1).
    Unstarted {
        at: UnixMs,
        runs: Vec<(RunId, Epoch)>,
    },
    /// Ends runs that no worker took in time.
    GiveUp {
        at: UnixMs,
        /// Each run with its reason and an explanation for people.
        runs: Vec<(RunId, Reason, String)>,
    },
    /// Starts a manual run (PROTOCOL B12).
    Trigger {
        at: UnixMs,
        request: Request,
        job: JobId,
        run: RunId,
        session: Option<SessionId>,
    },
    /// Cancels a run. From level 5 on, also a flow.
    Cancel {
        at: UnixMs,
        run: RunId,
        reason: Reason,
    },
    /// Closes runs that have ended.
    Close {
        at: UnixMs,
        runs: Vec<Closing>,
    },
    /// Corrects the row of a run that has ended: a lost run has reported its true outcome (PROTOCOL F3), or missing output has arrived.
    Correct {
        at: UnixMs,
        run: Box<Run>,
    },
    /// The database has this lane up to this index (PROTOCOL F2).
    Recorded {
        lane: Lane,
        up_to: u64,
        /// Runs whose output is not in the database yet.
        without_output: Vec<RunId>,
    },
    /// Forgets closed sessions that no run refers to.
    ForgetSessions {
        sessions: Vec<SessionId>,
    },
    /// A user has declared a worker as lost for good. Its runs end as `lost`.
    ForgetWorker {
        at: UnixMs,
        worker: WorkerId,
        author: Box<str>,
    },
    /// Raises the level, because all members support it.
    Raise {
        level: u32,
    },
    /// Level 2. Sets or deletes a setting, which is any configuration other than jobs.
    Put {
        request: Request,
        kind: Box<str>,
        key: Box<str>,
        value: Option<Box<str>>,
    },
    /// Level 3. Sets the parameters of a manual run that an earlier command in the same entry has opened.
    SetParameters {
        run: RunId,
        parameters: BTreeMap<String, String>,
    },
    /// Level 3. Names the user who requested the previous command in the same entry.
    Audit(Box<Audit>),
    /// Level 3. The database has the audit up to this record.
    ForgetAudit {
        up_to: u64,
    },
    /// Level 3. Admits a worker that shows an invitation.
    Join {
        at: UnixMs,
        /// The hash of the invitation's secret.
        invitation: Box<str>,
        worker: WorkerId,
        /// The public key of the worker, in hexadecimal.
        key: Box<str>,
    },
    /// Level 3. Reports from the leader about notifications.
    Tell(NotificationUpdate),
    /// Level 3. Stops waiting for the output of a run that the database no longer has.
    ForgetOutput {
        run: RunId,
    },
    /// Level 4. Lifts the wait after a wrong clock (PROTOCOL H5).
    ForgiveClock(Forgive),
    /// Level 4. Imports settings from the database: kind, key and value (PROTOCOL A5).
    ImportSettings(Vec<(Box<str>, Box<str>, Box<str>)>),
    /// Level 4. Ends the hold after a restore (PROTOCOL A6).
    Resume {
        /// Jobs fire after this instant. If it is missing, the leader sets it by a good clock.
        after: Option<UnixMs>,
    },
    /// Level 5.
    Flow(FlowCommand),
    /// Level 6.
    Calendar(CalendarCommand),
    /// Level 7.
    Occurrence(OccurrenceCommand),
    /// Level 7.
    Secret(SecretCommand),
    /// Level 7.
    Timer(TimerCommand),
    /// Level 7. The digests of the images of runs that an earlier command in the same entry has closed.
    Images(Vec<(RunId, String)>),
}

/// The commands for calendars, skips, backfills and the last success (PROTOCOL J).
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum CalendarCommand {
    /// Sets or deletes a calendar. The leader sets `beyond`, as in `Write`. `expected` is 0 for a calendar that must be new.
    Write {
        request: Request,
        beyond: UnixMs,
        author: String,
        name: String,
        expected: Option<Revision>,
        calendar: Option<Box<Calendar>>,
    },
    /// A decision with the fires that move, and with skips that have a cause.
    Decide {
        decide: Decide,
        moves: Vec<Move>,
        skips: Vec<(Skip, String)>,
    },
    Skip {
        request: Request,
        order: SkipOrder,
        is_undone: bool,
    },
    /// Drops old revisions, moves and skips together with the history.
    Forget {
        before: UnixMs,
    },
    /// `revision` is that of the job which the instants were counted by, and `took_ms` its usual duration.
    StartBackfill {
        request: Request,
        backfill: Box<Backfill>,
        revision: Revision,
        took_ms: i64,
    },
    /// Moves the cursor of a backfill, which must be at `from`. Each instant comes with the one that it has moved from.
    Release {
        at: UnixMs,
        backfill: RunId,
        from: UnixMs,
        until: UnixMs,
        instants: Vec<(UnixMs, Option<UnixMs>)>,
    },
    Steer {
        request: Request,
        at: UnixMs,
        backfill: RunId,
        action: BackfillAction,
        cause: Option<String>,
    },
    /// The due times of the newest scheduled successes in the history.
    Covered(Vec<(JobId, Option<UnixMs>)>),
}

impl CalendarCommand {
    /// None for the commands of the leader.
    pub fn request(&self) -> Option<Request> {
        use CalendarCommand::{Skip, StartBackfill, Steer, Write};
        match self {
            Write { request, .. } | Skip { request, .. } | StartBackfill { request, .. } | Steer { request, .. } => Some(*request),
            _ => None,
        }
    }
}

impl Command {
    /// The decision in this command.
    pub fn decision(&self) -> Option<&Decide> {
        match self {
            Command::Decide(decide) | Command::Calendar(CalendarCommand::Decide { decide, .. }) => Some(decide),
            _ => None,
        }
    }
}

/// The commands for flows, fan-outs and locks (PROTOCOL I).
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum FlowCommand {
    /// Lets a manual run start its later steps. An earlier command in the same entry has requested it.
    Start { run: RunId },
    /// The values of runs that a later command in the same entry closes.
    Values(Vec<(RunId, Epoch, Values)>),
    /// Repeats the members of a flow that did not succeed. With `from`, also that step and all after it.
    Resume { at: UnixMs, request: Request, flow: RunId, from: Option<JobId> },
    /// The last success of a job in the history, for `needs`. `UnixMs::MIN` if there is none.
    Succeeded { job: JobId, at: UnixMs },
    /// Splits runs into parts. Each comes with the number of shards that keeps its workers busy.
    Spread { at: UnixMs, runs: Vec<(RunId, u32)> },
    /// Assigns runs that wait at the gate.
    Admit { at: UnixMs, runs: Vec<(RunId, SessionId)> },
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Import {
    /// Must be the id up to which jobs are imported. That then becomes `up_to`.
    pub after: JobId,
    pub up_to: JobId,
    pub jobs: Vec<Imported>,
    /// Set in the last chunk. Deciding begins with it.
    pub begin: Option<Begin>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Imported {
    pub id: JobId,
    pub revision: Revision,
    pub created_at: UnixMs,
    pub updated_at: UnixMs,
    pub effective_from: UnixMs,
    pub definition: Definition,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Begin {
    pub next_job: i64,
    pub watermark: UnixMs,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Write {
    pub request: Request,
    pub author: Box<str>,
    /// The time of the leader. The leader sets this and the next field when it proposes the command.
    pub at: UnixMs,
    /// The watermark must have reached this instant, so that no fire is in the past (PROTOCOL B3).
    pub beyond: UnixMs,
    pub change: Change,
    /// Due fires without a decision, for a job that is paused or deleted while deciding has stopped. Also set by the leader.
    pub missed: Option<Skip>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Change {
    Create(Definition),
    /// `expected` is the revision that the client has seen, if it named one.
    Replace {
        job: JobId,
        expected: Option<Revision>,
        definition: Definition,
    },
    /// Replaces the job with this name, or creates it.
    PutByName {
        expected: Option<Revision>,
        definition: Definition,
    },
    Delete {
        job: JobId,
        expected: Option<Revision>,
    },
    /// Level 5. Deletes a job even if others name it in `after` or `needs`, or if it has timers.
    ForceDelete {
        job: JobId,
        expected: Option<Revision>,
    },
}

impl Change {
    /// Whether the job may fire after this change. If not, the change needs neither a good clock nor a decision (PROTOCOL B5).
    pub fn may_fire(&self) -> bool {
        match self {
            Change::Create(definition) | Change::Replace { definition, .. } | Change::PutByName { definition, .. } => definition.is_enabled,
            Change::Delete { .. } | Change::ForceDelete { .. } => false,
        }
    }
}

/// Decides all fires from the watermark up to `to` (PROTOCOL B2). A decision that is too large for one entry is split into parts, in the
/// order of job ids.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Decide {
    /// The time of the leader.
    pub at: UnixMs,
    /// Must be the index of the last entry that decided anything or changed a job.
    pub after: u64,
    pub to: UnixMs,
    /// Set if more parts follow. This part decides the jobs up to this id.
    pub part: Option<JobId>,
    pub fires: Vec<Fire>,
    pub skips: Vec<Skip>,
}

#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct Fire {
    pub job: JobId,
    pub scheduled_at: UnixMs,
    /// `Schedule` or `CatchUp`.
    pub trigger: Trigger,
    pub fate: Fate,
}

#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub enum Fate {
    /// Opens a run, for this session if it is still open.
    Launch { session: Option<SessionId> },
    /// The fate depends on an open run, and is decided at the instant of the fire.
    Defer,
    /// Level 3. Opens a run that starts later than its instant (PROTOCOL B11). It gets a worker shortly before it starts.
    Delay { start_at: UnixMs },
}

/// The decision about a waiting fire.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub enum WaitingFate {
    Launch {
        session: Option<SessionId>,
    },
    /// Launch it late, as `catch_up` says.
    CatchUp {
        session: Option<SessionId>,
    },
    Skip {
        reason: Reason,
    },
    /// Wait until the open run has ended (`queue_one`, `queue_all`).
    Queue,
    /// End the open run, and then launch (`replace`, PROTOCOL B8).
    Replace,
    /// Level 3. See `Fate`.
    Delay {
        start_at: UnixMs,
    },
}

#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct Assign {
    pub run: RunId,
    pub session: SessionId,
    /// The deadline has passed, so the run is caught up.
    pub is_late: bool,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Closing {
    pub run: RunId,
    pub epoch: Epoch,
    pub outcome: Outcome,
}

/// A run of another ledger, as its worker describes it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct ForeignRun {
    pub run: RunId,
    pub epoch: Epoch,
    /// The other ledger may have started the next attempt.
    pub has_ended: bool,
    pub origin: Origin,
}

/// Names the user who requested the previous command in the same entry. If it is the only command, it describes an action outside the
/// ledger.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Audit {
    pub request: Request,
    pub at: UnixMs,
    pub actor: Box<str>,
    pub address: Box<str>,
    pub action: Box<str>,
    /// Empty for jobs, because the ledger knows the job.
    pub object: Box<str>,
}

/// An admin's request to lift the wait.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Forgive {
    pub request: Request,
    pub author: Box<str>,
    /// The end of the wait that the admin was shown. Another wait is not lifted.
    pub until: UnixMs,
    /// The time of the leader, and the instant after which jobs fire again. The leader sets both, if its clock is good.
    pub times: Option<(UnixMs, UnixMs)>,
}

/// Reports from the leader about notifications.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum NotificationUpdate {
    /// Open runs are late or take too long. Each with its start time.
    Runs {
        at: UnixMs,
        runs: Vec<(RunId, Event, Option<UnixMs>)>,
    },
    /// The complete list of troubles of the cluster.
    Cluster {
        at: UnixMs,
        troubles: Vec<ClusterTrouble>,
    },
    /// Closes these messages before they are sent. They collect no more runs.
    Seal {
        messages: Vec<u64>,
    },
    Arrived {
        messages: Vec<u64>,
    },
    GivenUp {
        messages: Vec<u64>,
    },
    /// A target fails.
    Failing {
        target: Box<str>,
        at: UnixMs,
        why: Box<str>,
    },
    /// Level 7. Like `Cluster`. `given_up` has the codes of the ended alarms whose cause remains.
    ClusterAlarms {
        at: UnixMs,
        troubles: Vec<ClusterTrouble>,
        given_up: Vec<Box<str>>,
    },
    /// Level 7. Each job with the version of its deadline.
    Deadlines {
        at: UnixMs,
        jobs: Vec<(JobId, u64, DeadlineUpdate)>,
    },
}

/// The two lanes to the database. A change never waits behind a backlog of runs (PROTOCOL F2).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Lane {
    Changes,
    Runs,
}

/// The reply to a command. A format: a follower forwards commands to the leader, and receives the replies.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Reply {
    Done,
    /// The command is outdated, and has changed nothing. For `Decide`: there was another decision or a change in the meantime.
    Refused,
    Session(SessionId),
    /// For `Trigger`: the run, and whether this request created it.
    Triggered {
        run: RunId,
        is_new: bool,
    },
    NoSuchJob,
    NoSuchRun,
    /// For `Close`: the index at which each run was closed. 0 if the ledger no longer knows the run.
    Closed(Vec<u64>),
    Written(Written),
    /// The job has another revision than the client expected.
    Stale {
        current: Revision,
    },
    NameTaken {
        by: JobId,
    },
    /// The watermark is not far enough ahead. The leader decides first, and then the caller may retry (PROTOCOL B3).
    NotYet,
    /// The ledger has reached a limit.
    Full,
    /// Level 5.
    Unfit(Unfit),
    /// Level 7. One result for each edit.
    Timers(Vec<TimerResult>),
}

/// The result of a change of a job.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Written {
    pub job: JobId,
    pub revision: Revision,
    /// Fires after this instant use the new revision, earlier ones the previous revision.
    pub effective_from: UnixMs,
    /// The job did not exist before.
    pub is_new: bool,
    /// False if the job had these values already. Then there is no new revision.
    pub is_changed: bool,
}

/// An object that a command may have changed. The receiver reads its current state from the ledger.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub enum Effect {
    Job(JobId),
    Run(RunId),
    /// The leader decided about a new run at this time. The ledger does not keep the time.
    Decided(RunId, UnixMs),
    /// The waiting fires or timers of a job have changed, or can go on.
    Waiting(JobId),
    Session(SessionId),
    /// The data for the database has changed.
    Unrecorded,
    /// A calendar has a new revision.
    Calendar,
    /// A policy has changed, or a label that one may ask for.
    Policy,
}
