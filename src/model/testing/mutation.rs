//! Deliberate bugs. Each breaks one rule of the protocol, and the simulation must find it. A test turns a bug on for its own thread. There
//! is no flag or variable for it.
//!
//! `UnguardedRow`, `StaleLedgerWrites` and `PositionNotCompared` change no code of the product, only the simulation's own store. They show
//! that the simulation notices a database without these guards. `tests/store/suite` tests the guards of SQLite and PostgreSQL.

use super::hooks;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[repr(u8)]
pub enum Mutation {
    /// PROTOCOL A3: a repeated request is applied again.
    ForgetsRequests,
    /// PROTOCOL A4: a controller answers reads without asking the leader.
    ReadsStale,
    /// PROTOCOL A5: deciding begins before all jobs are imported.
    DecidesWhileImporting,
    /// PROTOCOL A5: a new ledger decides from now on, without a gap.
    BeginsNow,
    /// PROTOCOL A6: a restored ledger decides while it is on hold.
    DecidesOnHold,
    /// PROTOCOL A6: a restored ledger admits workers while it is on hold.
    AdmitsOnHold,
    /// PROTOCOL B1: a leader decides before it has applied an entry of its own term.
    LicenceAtElection,
    /// PROTOCOL B2: a decision is applied even if it is outdated.
    NoCompareAndSet,
    /// PROTOCOL B2: the ledger does not note which parts of a decision are applied.
    HalfNotNoted,
    /// PROTOCOL B2: runs are staged when they are proposed, not when they are applied.
    StagesProposals,
    /// PROTOCOL B2: the watermark moves one second too far.
    WatermarkTooFar,
    /// PROTOCOL B3: a change takes effect immediately, not at the watermark.
    ChangesAtOnce,
    /// PROTOCOL B3: while a decision is half done, a change takes effect at the common watermark, not at that of its job.
    OneWatermarkForAll,
    /// PROTOCOL B3: a change is applied even if the watermark is not far enough ahead.
    ChangeNotRefused,
    /// PROTOCOL B5: a pause closes runs that a worker holds, without proof that they have not started.
    SkipsWithoutProof,
    /// PROTOCOL B5: a pause does not end waiting fires.
    LeavesWaiting,
    /// PROTOCOL B5: a run that a pause has taken back is launched on another worker.
    RelaunchesRecalled,
    /// PROTOCOL B5: a paused job gets retries.
    RetriesPaused,
    /// PROTOCOL B6: a run gets a new revision on the worker that was chosen for the old one.
    EditKeepsWorker,
    /// PROTOCOL B7: `apply` does not check whether another run is open.
    OverlapNotChecked,
    /// PROTOCOL B8: the new run does not wait for the end of the run that it replaces.
    ReplacesAtOnce,
    /// PROTOCOL B10: deciding continues, no matter how much is unrecorded.
    NoBound,
    /// PROTOCOL C1: an outdated request opens a session although there is a newer one.
    StaleSessionOpens,
    /// PROTOCOL C1, C2: a worker accepts orders for another session.
    SessionNotChecked,
    /// PROTOCOL C2: a worker accepts orders of a lower term.
    TermNotChecked,
    /// PROTOCOL C2, C7: a worker ignores the number of the ledger. It accepts orders of any, and never joins a newer one.
    LedgerNotChecked,
    /// PROTOCOL C3: a controller sends grants without a confirmation that it leads.
    GrantsWithoutQuorum,
    /// PROTOCOL C3: a lease counts from the receipt of its grant.
    LeaseFromReceipt,
    /// PROTOCOL C4: a new leader does not wait before it counts a worker as silent.
    NewLeaderDoesNotWait,
    /// PROTOCOL C5: runs are not killed when the lease lapses.
    RunsOutliveLease,
    /// PROTOCOL C6: a worker starts runs only by its wall clock.
    StartsByWall,
    /// PROTOCOL C8: a worker obeys an order from a connection that a newer one has replaced.
    ObeysOldConnection,
    /// PROTOCOL D1: a stage without an answer counts as not delivered.
    SilenceIsProof,
    /// PROTOCOL D2: the next attempt begins as soon as the session is closed.
    RetriesAtOnce,
    /// PROTOCOL D3: the leader gives up a run that its guardian may still keep.
    GivesUpKeptRun,
    /// PROTOCOL E1: the worker does not remember revoked runs.
    NoTombstone,
    /// PROTOCOL E1: after a restart of the process, the worker forgets that the journal lacks records.
    ForgetsLostRecords,
    /// PROTOCOL E2: a run that was starting when its worker died counts as not started.
    StartingIsUnstarted,
    /// PROTOCOL E4: the worker deletes output when the end of the run is acknowledged.
    SpoolDeletedEarly,
    /// PROTOCOL E5: the leader acknowledges an end when it is proposed.
    AcknowledgesProposals,
    /// PROTOCOL E6: a worker takes over a kept run, and does not name it when it opens its session.
    KeptRunNotNamed,
    /// PROTOCOL E6: a kept run goes on although the ledger has closed it.
    KeepsClosedRun,
    /// PROTOCOL E8: a job goes to any worker, with or without `--containers`.
    ContainersAnywhere,
    /// PROTOCOL E8: after a restart, a container with the note `starting` counts as not started.
    IgnoresStartingNote,
    /// PROTOCOL E9: after a restart, a run ends although its container is running.
    ContainerNotTakenOver,
    /// PROTOCOL E9: a run ends as soon as its back end does not show its container.
    EndsWithoutProof,
    /// PROTOCOL F1: an older row replaces a newer one.
    UnguardedRow,
    /// PROTOCOL F1: a ledger writes to a database that a later one has claimed.
    StaleLedgerWrites,
    /// PROTOCOL F2: `Recorded` covers one entry too many.
    RecordedBeyond,
    /// PROTOCOL F6: the recorder does not compare the position in the database.
    PositionNotCompared,
    /// PROTOCOL F8: a new ledger begins without the settings of the database.
    BeginsWithoutSettings,
    /// PROTOCOL A5: the fires between a lost ledger and the new one get no row.
    LeavesGaps,
    /// PROTOCOL C7: the loss of a run replaces the outcome that an earlier ledger has recorded.
    LossReplacesOutcome,
    /// PROTOCOL F8: the seal of the whole set is not checked, so an old row counts again.
    SetNotSealed,
    /// PROTOCOL G1: the others listen to a voter with a wiped disk.
    WipedVoterVotes,
    /// PROTOCOL H2: controllers don't compare their clocks.
    ClockNotCompared,
    /// PROTOCOL H2: a clock that was never compared counts as good.
    UnprovedIsGood,
    /// PROTOCOL H3: a jump of the clock is not noticed.
    JumpNotNoticed,
    /// PROTOCOL H3: the offset to another clock is calculated from the time before the request, not after the answer.
    ComparesAsAsked,
    /// PROTOCOL H4: a watermark that a wrong clock moved ahead stays there.
    NoRewind,
    /// PROTOCOL H4: after the watermark is set back, fires are decided again.
    NoFloor,
    /// PROTOCOL H5: after a forgiven clock, runs get the ids that they had the first time.
    ForgivesWithOldIds,
    /// PROTOCOL H5: runs that wait for the time of the wrong clock are not taken back.
    ForgivesOnlyTimers,
    /// Snapshots don't contain waiting fires.
    SnapshotWithoutWaiting,
    /// PROTOCOL I1: a step is released when the first of its parents has ended.
    ReleasesAtFirstParent,
    /// PROTOCOL I1: a member counts as ended although a retry follows.
    ReleasesBeforeRetry,
    /// PROTOCOL I1: snapshots don't contain groups.
    SnapshotWithoutGroups,
    /// PROTOCOL I2: a paused step is released like any other.
    RunsPausedStep,
    /// PROTOCOL I2: `apply` accepts cycles and second roots.
    GraphNotChecked,
    /// PROTOCOL I3: all parts are released at once.
    NoWindow,
    /// PROTOCOL I3: `failures_max` is ignored.
    NeverHalts,
    /// PROTOCOL I3: the part of a worker can go to any worker.
    PartMoves,
    /// PROTOCOL I4: the `overlap` of a root ends with its own run.
    OverlapOnlyOfRoot,
    /// PROTOCOL I4: steps and parts ignore their `overlap`.
    MembersOverlap,
    /// PROTOCOL I4: any number of timers pass a waiting step.
    StepsAlwaysYield,
    /// PROTOCOL I5: a step gets values that it does not declare.
    PassesAllValues,
    /// PROTOCOL I5: a fan-out keeps parts that have had other values than it gets now.
    MixesValues,
    /// PROTOCOL I6: an unreachable run holds no lock.
    SilenceFreesLock,
    /// PROTOCOL I6: only the first lock of a run is checked.
    TakesFirstLockOnly,
    /// PROTOCOL I7: the first in line reserves nothing.
    NoReservation,
    /// PROTOCOL I8: `within_s` is ignored.
    NeedsAnyAge,
    /// PROTOCOL I9: resuming also repeats what has succeeded.
    ResumesEverything,
    /// PROTOCOL J1: an edit of a calendar needs no decision in front of it.
    CalendarChangesAtOnce,
    /// PROTOCOL J1: an edit of a calendar leaves the timers of its jobs as they are.
    CalendarLeavesTimers,
    /// PROTOCOL J2: the ledger does not keep the moves of a decision.
    ForgetsMoves,
    /// PROTOCOL J2: a fire that has moved back is decided again at its own instant.
    ForgetsEarlyMove,
    /// PROTOCOL J2: no timer wakes the leader for a fire that moves back.
    NoTimerForEarlyMove,
    /// PROTOCOL J3: a skip is accepted for a fire that is decided.
    SkipsTooLate,
    /// PROTOCOL J3: a skip does not follow a fire that moves.
    SkipStaysBehind,
    /// PROTOCOL J4: the cursor stays on the last instant that was released.
    CursorStaysOnLast,
    /// PROTOCOL J5: the run of a backfill ignores `overlap`.
    BackfillOverlaps,
    /// PROTOCOL J5: `overlap` skips a live fire because of a backfill.
    SkipsForBackfill,
    /// PROTOCOL I10: a final step waits only for its root.
    FinalStepTooEarly,
    /// PROTOCOL I10: a repair keeps a final step that has succeeded.
    KeepsFinalStep,
    /// PROTOCOL I11: idle work counts like any other success.
    IdleIsSuccess,
    /// PROTOCOL I12: steps go to any worker, although their root has `same_worker`.
    StepsScatter,
    /// PROTOCOL I10: a paused step starts the roll-back of its flow.
    PauseRollsBack,
    /// PROTOCOL I13: work stays done after a handler with `undoes: true`.
    KeepsRolledBackWork,
    /// PROTOCOL J6: every end of a scheduled run counts as its last success.
    CoversAnyEnd,
    /// PROTOCOL K1: a flow is done although a step was skipped.
    SkippedStepIsDone,
    /// PROTOCOL K1: in the history, a try that never started replaces the one before it.
    UnstartedTryCounts,
    /// PROTOCOL K1: in the ledger, a repair that never started replaces the tries before it.
    UnstartedRepairReplaces,
    /// PROTOCOL K2: a success ends a trouble although a later occurrence has failed.
    AnySuccessRecovers,
    /// PROTOCOL K2: a manual run with other parameters ends the trouble of a due time.
    OtherParametersRecover,
    /// PROTOCOL K2: snapshots lack the health of jobs.
    SnapshotWithoutHealth,
    /// PROTOCOL K2: the ledger forgets after some minutes that a worker has vanished.
    ForgetsVanished,
    /// PROTOCOL K3: a failure is not told if its retry never starts.
    LeavesFailureToRetry,
    /// PROTOCOL K3: nobody hears of a rare fire that gives way to a manual run.
    GivesWayInSilence,
    /// PROTOCOL K4: a flow can be resumed although another repair has its due time.
    RepairsTwice,
    /// PROTOCOL K4: a repeat gives its steps today's defaults.
    TakesNewDefaults,
    /// PROTOCOL K5: any occurrence that is done meets a need.
    NeedsAnyDay,
    /// PROTOCOL K6: a deadline is judged only by the work that has ended.
    DeadlineIgnoresOpen,
    /// PROTOCOL K6: judging a deadline does not move it to the next day.
    DeadlineStays,
    /// PROTOCOL K7: the success of one timer ends the alarm about others.
    AnyTimerRecovers,
    /// PROTOCOL K8: a waiting repair begins although its job is busy.
    RepairDoesNotWait,
    /// PROTOCOL K8: a waiting repair starts although a manual run has done its work meanwhile.
    RepairIgnoresRival,
    /// PROTOCOL L1: the labels that a worker gives itself count for a policy.
    TrustsOwnLabels,
    /// PROTOCOL L2: the parts of a fan-out don't count for `runs_max`.
    PartsAreFree,
    /// PROTOCOL L3: only priority and time decide who gets a slot.
    NoTurns,
    /// PROTOCOL L4: the leader finds the secrets of a run by the current name of its job, not by that of the assigned revision.
    SecretsFollowRename,
    /// PROTOCOL M1: the run of a timer starts when it is released, not at its time.
    TimerStartsEarly,
    /// PROTOCOL M1: snapshots don't contain timers.
    SnapshotWithoutTimers,
    /// PROTOCOL M2: a timer is replaced or deleted although a worker has its run.
    DeletesStagedTimer,
    /// PROTOCOL M3: the ledger does not remember ended timers, nor the ids of deliveries.
    ForgetsEndedTimers,
    /// PROTOCOL M3: a change of timers that is forwarded twice is applied twice.
    RepeatsTimerChange,
    /// PROTOCOL M4: a pause skips the run of a timer, like that of a fire.
    PauseDropsTimer,
    /// PROTOCOL M5: everybody can replace and delete the timers of others.
    TimerOwnerNotChecked,
    /// PROTOCOL M6: `timers_max` is ignored.
    TimersNotCounted,
    /// PROTOCOL M7: a job with timers is deleted without `force`.
    DeletesJobWithTimers,
    /// PROTOCOL F9: a new ledger starts the timers that the lost one may have started.
    RunsLostTimers,
}

/// Whether this bug is turned on.
#[inline(always)]
pub fn is(mutation: Mutation) -> bool {
    hooks::IS_ON && hooks::has_bug(mutation as u8)
}

/// Turns on these bugs, and turns off all others, for this thread.
pub fn switch(mutations: &[Mutation]) {
    for number in 0..=u8::MAX {
        hooks::set_bug(number, mutations.iter().any(|mutation| *mutation as u8 == number));
    }
}
