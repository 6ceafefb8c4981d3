//! The names of the checks of the simulation. A check that fails ends the history with its name, so a test can tell it from any other
//! failure.

use std::any::Any;
use std::fmt::Arguments;

/// What must hold in every history. The rules are those of docs/protocol.md.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Check {
    // ---- controllers
    /// All controllers apply the same entries, in the same order (G1).
    SameLog,
    /// All controllers have the same ledger at the same index, also after a snapshot (A1).
    SameLedger,
    /// A controller stops only if its disk fails or was wiped (G1).
    ControllerSurvives,
    /// A controller does not work forever without new input.
    ControllerRests,
    /// A controller does not trust a clock that differs from the others (H2, H3).
    WrongClockNoticed,

    // ---- answers to users
    /// A repeated request has no new effect, and gets the same reply (A3, B12).
    RequestAppliedOnce,
    /// A read includes every write that was answered before it (A4).
    ReadIsCurrent,
    /// Nothing starts after the answer to a pause, a deletion or a cancellation says so (B5).
    NoStartAfterStop,
    /// An accepted manual run gets a row (B12).
    ManualRunHappens,

    // ---- the ledger
    /// Nothing is decided before the last chunk of the import (A5).
    NoDecisionDuringImport,
    /// A new ledger has exactly the settings that the lost one had recorded (A5, F8).
    SettingsKept,
    /// Each fire between a lost ledger and the new one has a row (A5).
    OutageIsRecorded,
    /// A restored ledger launches no run that was due before its resume, and deletes no history until then (A6).
    IdleOnHold,
    /// No worker joins a ledger that is on hold (A6).
    NoWorkerOnHold,
    /// Each fire has exactly one fate, and no other instant has one (B2, B3, B4).
    OneFate,
    /// A change takes effect after it was made (B3, J1).
    NoFireInThePast,
    /// A pause or a deletion takes back what has not started (B5).
    PauseTakesBack,
    /// A paused job gets no retry (B5).
    NoRetryWhilePaused,
    /// A job that forbids overlap has at most one open run (B7).
    OneOpenRun,
    /// Nothing is decided at the limit of unrecorded runs (B10).
    LimitStopsDeciding,
    /// The ledger knows the session of each assigned run (C1).
    SessionKept,
    /// A run is given up only if its session was lost (D2).
    LostOnlyWithSession,
    /// A run that has ended gets no other row, unless it or one of its parts was lost (F3).
    EndIsFinal,
    /// A watermark that is far ahead is set back before a change that could fire is accepted (H4).
    WatermarkSetBack,
    /// After a clock is forgiven, nothing waits for its time (H5).
    ForgivingTakesBack,

    // ---- groups and locks
    /// A step or a part is released once for each resume (I1).
    MemberRunsOnce,
    /// A step is released only when all steps before it have ended for good (I1).
    StepAfterParents,
    /// A step runs only if its edges hold, and is skipped only for a true reason (I1).
    EdgesHold,
    /// A step is released as soon as it can be. Every flow ends, and is kept unless it has succeeded (I1, I9).
    FlowGoesOn,
    /// A flow has the due time of its root, and the steps that came after it at its launch (I2).
    FlowKeepsEdges,
    /// A paused or deleted step is skipped (I2).
    PausedStepSkipped,
    /// Edges have no cycle, one root, and the current names (I2).
    GraphIsValid,
    /// A fan-out has all its parts, ends with the last one, and succeeds only if none has failed (I3).
    FanOutHasOneResult,
    /// As many parts are open as `parallel_max` allows, in their order (I3).
    WindowHolds,
    /// A fan-out halts after more than `failures_max` failures, and only then (I3).
    FanOutHalts,
    /// Each worker has one part, and no other worker gets it (I3).
    PartOnItsWorker,
    /// A root that forbids overlap is not launched or resumed while it has an open flow (I4).
    OneOpenFlow,
    /// A job that forbids overlap has at most one assigned run, or one for each shard or worker (I4).
    MembersApart,
    /// A command gets the declared values of its nearest successful ancestors, and no others (I5).
    RightValues,
    /// A run is assigned only if all its locks have room (I6).
    LockHasRoom,
    /// No more commands run than a lock allows (I6).
    LockExcludes,
    /// Only assigned runs hold locks (I6).
    LockIsFreed,
    /// No run takes the last place of a lock from one that is ahead of it (I7).
    NobodyPassedOver,
    /// A run is admitted only with a recent success of each job that it needs (I8).
    NeedsAreMet,
    /// Resuming repeats no success, unless it was asked to (I9).
    ResumeKeepsSuccesses,

    // ---- calendars and backfills
    /// Each fire has one fate and one row, at the instant that its calendar gave it first (J2).
    MovesOnce,
    /// A fire that moves back is in the decision that covers its new instant (J1, J2).
    MovesBackInTime,
    /// The balance counts exactly the fires that have rows (J2).
    DueIsRecorded,
    /// A confirmed skip holds until its undo, and no longer (J3).
    SkipIsCertain,
    /// A backfill runs each of its instants once, and no others (J4).
    BackfillRunsOnce,
    /// A backfill obeys `parallel_max`, `overlap` and its pause (J4, J5).
    BackfillKeepsLimits,
    /// A backfill ends after the faults, and has counted each instant (J4).
    BackfillEnds,
    /// A fire that meets a backfill waits. `overlap` ends neither of them (J5).
    LiveFiresWait,
    /// Only scheduled runs get a last success. It leaves no gap, and never goes back (J6).
    TimeIsCovered,

    // ---- occurrences
    /// Nothing shows, announces or releases a success unless all of that work has succeeded (K1).
    GreenMeansDone,
    /// Work that stays undone reaches the targets of its job (K3).
    NotDoneIsTold,
    /// An alarm ends only with its cause (K2).
    AlarmEndsWithCause,
    /// Commands, occurrences and metrics agree, also after a restart (K1).
    OneAnswer,
    /// No repair repeats work that is done or running, unless somebody asks for that (K4).
    DoneOnce,
    /// Unless `overlap` is `allow`, a repair waits until its job is free, the oldest goes first, and no fire is skipped for it (K8).
    RepairTakesItsTurn,
    /// A command that a message, a page or a doubt advises can be pasted, and finds its work.
    AdviceWorks,
    /// A command knows its day, and `needs` waits for the work of that time (K5).
    RightDay,
    /// A worker starts a command only with values that its revision allows, and refuses no others.
    ValuesObeyRules,

    // ---- timers, hooks and requests
    /// The answer to a call about a timer says what has happened, and stays true (M2, M3, M5).
    AnswerIsTrue,
    /// An accepted timer or delivery waits in order, and then runs (M4, M7).
    NeverDropped,
    /// The retry of a request obeys `final_status` and `Retry-After`, and has the right idempotency key.
    RetryFollowsResponse,

    // ---- workers
    /// A value leaves its seal only for a run whose revision names it, and lies in its folder (L4).
    OnlyOwnSecrets,
    /// No run starts twice (D1).
    RunStartsOnce,
    /// No two runs start for one fire (A5, B4).
    FireStartsOnce,
    /// A run never starts under an assignment that a worker or the ledger calls not started (B5, D1, E1, E2).
    ProofIsTrue,
    /// No run starts before its instant, by the true time (C6, H3).
    NoEarlyStart,
    /// A job that forbids overlap has at most one running command (B7, B8).
    OneRunAlive,
    /// A new attempt starts only when the last one is dead (C3, C4, C5, D2).
    OneAttemptAlive,
    /// Two processes with one name never have a lease at the same time (C1).
    OneSessionForEachName,
    /// A worker obeys no leader of a lower ledger or term than it has obeyed before (C2).
    NewestLeaderObeyed,
    /// A worker that restarts kills the processes that its journal names (E2).
    LeftoversKilled,
    /// A worker with a session has stopped the kept runs that the ledger had closed (E6).
    ClosedRunStopped,
    /// A run goes only to a worker that runs containers, or commands, as it needs (E8).
    RightKindOfWorker,
    /// A worker ends no run whose container is running, unless it could not see that for `lost_after_s` (E9).
    EndHasProof,
    /// No run is given up while a guardian still keeps it for a worker that ended within its lease (D3).
    KeptRunAwaited,
    /// A worker deletes output only if the database has the run (E4, E5, F2).
    ResultKept,

    // ---- teams
    /// No assignment breaks `workers` or `runs_max`, and no timer `timers_max` (L1, L2, M6).
    PolicyHolds,
    /// No folder misses a fire because another one is more urgent (L3).
    NobodyStarves,

    // ---- the database, at the end
    /// It has exactly the rows that the ledger has made (F1, F2).
    HistoryRecorded,
    /// It has the same jobs as the ledger (F1, F6).
    JobsRecorded,
    /// It has no timer that has ended, and a new ledger drops none of its timers (F9).
    TimersRecorded,

    // ---- progress, after all faults are repaired
    LeaderElected,
    WipedMemberRemoved,
    ControllersCatchUp,
    RecorderCatchesUp,
    DeadSessionsEnd,
    /// Jobs can be created and deleted.
    ChangesAccepted,
    NewJobFires,
    /// No run stays open, and no fire waits.
    RunsEnd,
}

impl Check {
    /// The check that has caused a panic. None for any other panic.
    pub fn of_panic(payload: &(dyn Any + Send)) -> Option<Check> {
        payload.downcast_ref().copied()
    }

    #[track_caller]
    pub fn fail(self, why: Arguments) -> ! {
        // A panic prints its payload only if that is a string.
        eprintln!("the check {self:?} failed: {why}");
        std::panic::panic_any(self)
    }
}

/// Like `panic!`, in the name of a [`Check`].
macro_rules! violated {
    ($check:ident, $($why:tt)+) => {
        $crate::violation::Check::$check.fail(format_args!($($why)+))
    };
}

/// Like `assert!`, in the name of a [`Check`].
macro_rules! check {
    ($check:ident, $holds:expr, $($why:tt)+) => {{
        let holds: bool = $holds;
        if !holds {
            violated!($check, $($why)+)
        }
    }};
}

/// Like `assert_eq!`, in the name of a [`Check`].
macro_rules! check_eq {
    ($check:ident, $left:expr, $right:expr, $($why:tt)+) => {
        match (&$left, &$right) {
            (left, right) => check!($check, left == right, "{}\n  left: {left:?}\n right: {right:?}", format_args!($($why)+)),
        }
    };
}
