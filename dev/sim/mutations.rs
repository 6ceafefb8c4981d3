//! Tests that the simulation finds each deliberate bug within a number of histories, by a check that belongs to the broken rule. If a fault
//! is named, every fourth fault is of this kind. If a module is named, the histories are its own.

use std::ops::RangeInclusive;
use std::panic::{AssertUnwindSafe, catch_unwind};

use chrono_flow_model::testing::mutation::{Mutation, switch};

use crate::faults::Trouble;
use crate::random::seeds;
use crate::suite::live_with;
use crate::violation::Check;

/// These are too rare here.
const CAUGHT_ELSEWHERE: [Mutation; 4] = [
    // An order must arrive after the next session has begun, over the newest connection. `src/agent/runs/tests.rs` tests it.
    Mutation::SessionNotChecked,
    // A lost step must report its success around a repair that never starts. `src/driver/tests/engine/occurrences.rs` tests it.
    Mutation::UnstartedRepairReplaces,
    // An edit that rules out a worker must share an entry with an assignment to it. `src/driver/tests/engine/containers.rs` tests it.
    Mutation::EditKeepsWorker,
    // The backlogs of timers are too short. `src/driver/tests/engine/timers/waits.rs` tests it.
    Mutation::StepsAlwaysYield,
];

/// The check that fails in this history with this bug, if any.
fn failed_check(mutation: Mutation, seed: u64, live: fn(u64)) -> Option<Check> {
    switch(&[mutation]);
    let lived = catch_unwind(AssertUnwindSafe(|| live(seed)));
    switch(&[]);
    let check = Check::of_panic(lived.err()?.as_ref());
    Some(check.unwrap_or_else(|| panic!("{mutation:?} causes a panic with seed {seed}, and no check has noticed it")))
}

/// A change of the product changes the histories. These variables then help to find a seed for a rare bug again.
fn seeds_of_environment() -> Option<RangeInclusive<u64>> {
    Some(seeds(0).next()?..=seeds(0).last()?)
}

fn is_caught(mutation: Mutation, by: &[Check], seeds: RangeInclusive<u64>, live: fn(u64)) {
    let seeds = seeds_of_environment().unwrap_or(seeds);
    let caught = seeds.clone().find_map(|seed| Some((seed, failed_check(mutation, seed, live)?)));
    let (seed, check) = caught.unwrap_or_else(|| panic!("{mutation:?} was not noticed in the histories {seeds:?}"));
    println!("{mutation:?}: caught by {check:?} with seed {seed} of {seeds:?}");
    assert!(by.contains(&check), "{mutation:?} must be caught by one of {by:?}, but {check:?} fails with seed {seed}");
    live(seed); // Without the bug, this must succeed.
}

#[test]
fn fires_are_decided_once_even_if_the_leader_loses_its_proposals() {
    for seed in 1..=8 {
        live_with(seed, Some(Trouble::LosesLargeFrames));
    }
}

#[test]
fn after_a_forgiven_clock_each_fire_has_one_new_fate() {
    for seed in 1..=4 {
        live_with(seed, Some(Trouble::ForgivesClocks));
    }
}

#[test]
fn every_mutation_is_caught() {
    let source = include_str!("../../src/model/testing/mutation.rs");
    let all = source.split("pub enum Mutation {").nth(1).and_then(|rest| rest.split("\n}").next()).expect("the list");
    let names =
        all.lines().map(str::trim).filter(|line| !line.starts_with("//") && !line.is_empty()).map(|line| line.trim_end_matches(','));
    let is_listed = |name: &&str| CAUGHT.iter().chain(&CAUGHT_ELSEWHERE).any(|mutation| format!("{mutation:?}") == **name);
    let missing: Vec<&str> = names.filter(|name| !is_listed(name)).collect();
    assert!(missing.is_empty(), "nothing is said of {missing:?}");
}

macro_rules! caught {
    ($($name:ident $mutation:ident by $($check:ident)|+ within $seeds:tt $(with $trouble:ident)? $(in $module:ident)?;)*) => {
        const CAUGHT: &[Mutation] = &[$(Mutation::$mutation),*];
        $(
            #[test]
            #[ignore = "takes minutes together with the other mutations"]
            fn $name() {
                is_caught(Mutation::$mutation, &[$(Check::$check),+], caught!(@seeds $seeds), caught!(@live $($trouble)? $(in $module)?));
            }
        )*
    };
    (@seeds ($first:literal to $last:literal)) => { $first..=$last };
    (@seeds $last:literal) => { 1..=$last };
    (@live) => { |seed| _ = live_with(seed, None) };
    (@live in $module:ident) => { |seed| _ = crate::$module::live(seed) };
    (@live $trouble:ident in $module:ident) => { |seed| _ = crate::$module::live_with(seed, Trouble::$trouble) };
    (@live $trouble:ident) => { |seed| _ = live_with(seed, Some(Trouble::$trouble)) };
}

caught! {
    b1_licence_at_election LicenceAtElection by RunStartsOnce | ProofIsTrue within 12 with CutsLeaderAtARefusal;
    b2_no_compare_and_set NoCompareAndSet by OneFate within (8 to 19) with LosesLargeFrames;
    b2_half_not_noted HalfNotNoted by OneFate | EndIsFinal within (26 to 37) with TogglesMuch;
    b2_stages_proposals StagesProposals by RunStartsOnce within (20 to 31) with IsolatesController;
    b2_watermark_too_far WatermarkTooFar by OneFate within 6;
    a3_forgets_requests ForgetsRequests by RequestAppliedOnce within 12 with CrashesController;
    a4_reads_stale ReadsStale by ReadIsCurrent within 6 with IsolatesController;
    a5_decides_while_importing DecidesWhileImporting by NoDecisionDuringImport within 6 with LosesLedger;
    a5_begins_now BeginsNow by FireStartsOnce within (29 to 40) with LosesLedger;
    a5_leaves_gaps LeavesGaps by OutageIsRecorded within 12 with LosesLedger;
    c7_loss_replaces_outcome LossReplacesOutcome by EndIsFinal within 40 with LosesLedger;
    a5_begins_without_settings BeginsWithoutSettings by SettingsKept within 3 in restoring;
    a6_decides_on_hold DecidesOnHold by IdleOnHold within 3 in restoring;
    a6_admits_on_hold AdmitsOnHold by NoWorkerOnHold within 3 in restoring;
    b3_changes_at_once ChangesAtOnce by OneFate within 3;
    b3_one_watermark_for_all OneWatermarkForAll by OneFate within (26 to 37) with TogglesMuch;
    b3_change_not_refused ChangeNotRefused by NoFireInThePast within (3 to 14) with LosesLargeFrames;
    b5_skips_without_proof SkipsWithoutProof by ProofIsTrue within 6 with EditsBack;
    b5_leaves_waiting LeavesWaiting by PauseTakesBack within 6;
    b5_relaunches_recalled RelaunchesRecalled by NoStartAfterStop within 6 with EditsBack;
    b5_retries_paused RetriesPaused by NoRetryWhilePaused within (6 to 17);
    b7_overlap_not_checked OverlapNotChecked by OneOpenRun within 6;
    b8_replaces_at_once ReplacesAtOnce by OneOpenRun within 6;
    b10_no_bound NoBound by LimitStopsDeciding within 12 with StopsStore;
    c1_stale_session_opens StaleSessionOpens by ProofIsTrue within 12 with DelaysAnOpening;
    c2_term_not_checked TermNotChecked by NewestLeaderObeyed within 12 with StallsAConnection;
    c2_ledger_not_checked LedgerNotChecked by NewJobFires | NewestLeaderObeyed within 6 with LosesLedger;
    c3_grants_without_quorum GrantsWithoutQuorum by OneAttemptAlive within 12 with LeaderWakesLate;
    c3_lease_from_receipt LeaseFromReceipt by OneAttemptAlive | OneSessionForEachName within (29 to 400) with WorkerSleepsAtItsBeat;
    c4_new_leader_does_not_wait NewLeaderDoesNotWait by OneAttemptAlive | ProofIsTrue within 20 with HearsOnlyTheOldLeader;
    c5_runs_outlive_lease RunsOutliveLease by OneAttemptAlive within 16 with IsolatesWorker;
    c6_starts_by_wall StartsByWall by NoEarlyStart within (5 to 22) with WorkersClock;
    c8_obeys_old_connection ObeysOldConnection by RunStartsOnce | ProofIsTrue within 8 with StallsAConnection;
    d1_silence_is_proof SilenceIsProof by ProofIsTrue within 12 with CutsWorkerFromLeader;
    d2_retries_at_once RetriesAtOnce by OneAttemptAlive within (38 to 53) with IsolatesWorker;
    d3_gives_up_kept_run GivesUpKeptRun by KeptRunAwaited within 12 with KeepsRuns;
    e1_no_tombstone NoTombstone by ProofIsTrue within 6 with CutsLeaderAtAnEdit;
    e1_forgets_lost_records ForgetsLostRecords by ProofIsTrue within 16 with RebootsTwice;
    e2_starting_is_unstarted StartingIsUnstarted by ProofIsTrue within 12 with KillsWorker;
    e4_spool_deleted_early SpoolDeletedEarly by ResultKept within 6 with StopsStore;
    e5_acknowledges_proposals AcknowledgesProposals by ResultKept within 12 with CrashesController;
    e6_kept_run_not_named KeptRunNotNamed by ProofIsTrue | ClosedRunStopped within 6 with KeepsRuns;
    e6_keeps_closed_run KeepsClosedRun by ClosedRunStopped within (4 to 15) with KeepsRuns;
    e8_containers_anywhere ContainersAnywhere by RightKindOfWorker within (500_000 to 500_003) in promises;
    e8_ignores_starting_note IgnoresStartingNote by ProofIsTrue within (500_000 to 500_020) with KillsWorker in promises;
    e9_container_not_taken_over ContainerNotTakenOver by EndHasProof within (500_013 to 500_040) with KillsWorker in promises;
    e9_ends_without_proof EndsWithoutProof by EndHasProof within (500_001 to 500_010) in promises;
    f1_unguarded_row UnguardedRow by HistoryRecorded within 6 with RecorderStalls;
    f1_stale_ledger_writes StaleLedgerWrites by JobsRecorded within 12 with LosesLedger;
    f2_recorded_beyond RecordedBeyond by ResultKept | HistoryRecorded within 6;
    f6_position_not_compared PositionNotCompared by JobsRecorded within (40 to 64) with RestoresStore;
    f8_set_not_sealed SetNotSealed by SettingsKept within 3 in restoring;
    g1_wiped_voter_votes WipedVoterVotes by SameLog within 12 with WipesController;
    h2_clock_not_compared ClockNotCompared by WrongClockNoticed within 12 with ControllersClock;
    h2_unproved_is_good UnprovedIsGood by WrongClockNoticed within 12 with StartsByAnotherTime;
    h3_compares_as_asked ComparesAsAsked by WrongClockNoticed within 4 with SetsClockWhileAsking;
    h3_jump_not_noticed JumpNotNoticed by NoEarlyStart | WrongClockNoticed within 12 with ControllersClock;
    h4_no_rewind NoRewind by WatermarkSetBack within 4 with SetsAllClocks;
    h4_no_floor NoFloor by OneFate | FireStartsOnce within 4 with SetsAllClocks;
    h5_forgives_with_old_ids ForgivesWithOldIds by RunStartsOnce | EndIsFinal within (3 to 10) with ForgivesClocks;
    h5_forgives_only_timers ForgivesOnlyTimers by ForgivingTakesBack within 12 with ForgivesClocks;
    i1_releases_at_first_parent ReleasesAtFirstParent by StepAfterParents within 12 in flows;
    i1_releases_before_retry ReleasesBeforeRetry by StepAfterParents | FlowGoesOn | WindowHolds | FanOutHasOneResult within 12 in flows;
    i1_snapshot_without_groups SnapshotWithoutGroups by SameLedger within 12 in flows;
    i2_runs_paused_step RunsPausedStep by PausedStepSkipped within 12 in flows;
    i2_graph_not_checked GraphNotChecked by GraphIsValid within 12 in flows;
    i3_no_window NoWindow by WindowHolds within 12 in flows;
    i3_never_halts NeverHalts by FanOutHalts within 12 in flows;
    i3_part_moves PartMoves by PartOnItsWorker within 12 in flows;
    i4_overlap_only_of_root OverlapOnlyOfRoot by OneOpenFlow within 12 in flows;
    i4_members_overlap MembersOverlap by MembersApart within 12 in flows;
    i5_passes_all_values PassesAllValues by RightValues within 12 in flows;
    i5_mixes_values MixesValues by RightValues within 1 in kept_parts;
    i6_silence_frees_lock SilenceFreesLock by LockHasRoom within 12 in flows;
    i6_takes_first_lock_only TakesFirstLockOnly by LockHasRoom | NobodyPassedOver within 12 in flows;
    i7_no_reservation NoReservation by NobodyPassedOver within 12 in flows;
    i8_needs_any_age NeedsAnyAge by NeedsAreMet within 12 in flows;
    i9_resumes_everything ResumesEverything by ResumeKeepsSuccesses within 12 in flows;
    i10_final_step_too_early FinalStepTooEarly by DoneOnce | GreenMeansDone within (35 to 57) in promises;
    i10_keeps_final_step KeepsFinalStep by GreenMeansDone within (200_040 to 200_300) in promises;
    i11_idle_is_success IdleIsSuccess by AlarmEndsWithCause | RightDay within (200_044 to 200_300) in promises;
    i12_steps_scatter StepsScatter by GreenMeansDone within (30 to 57) in promises;
    j1_calendar_changes_at_once CalendarChangesAtOnce by NoFireInThePast within 6 in calendars;
    j1_calendar_leaves_timers CalendarLeavesTimers by MovesBackInTime | MovesOnce within 6 in calendars;
    j2_forgets_moves ForgetsMoves by MovesOnce within 6 in calendars;
    j2_forgets_early_move ForgetsEarlyMove by MovesOnce within 6 in calendars;
    j2_no_timer_for_early_move NoTimerForEarlyMove by MovesBackInTime within 6 in calendars;
    j3_skips_too_late SkipsTooLate by SkipIsCertain within 6 in calendars;
    j3_skip_stays_behind SkipStaysBehind by SkipIsCertain within 6 in calendars;
    j4_cursor_stays_on_last CursorStaysOnLast by BackfillRunsOnce within 6 in calendars;
    j5_backfill_overlaps BackfillOverlaps by BackfillKeepsLimits | OneOpenRun within 6 in calendars;
    j5_skips_for_backfill SkipsForBackfill by LiveFiresWait within 6 in calendars;
    j6_covers_any_end CoversAnyEnd by TimeIsCovered within 6 in calendars;
    k1_skipped_step_is_done SkippedStepIsDone by GreenMeansDone within 24 in promises;
    k1_unstarted_try_counts UnstartedTryCounts by OneAnswer within 24 in promises;
    k2_any_success_recovers AnySuccessRecovers by AlarmEndsWithCause within 24 in promises;
    k2_snapshot_without_health SnapshotWithoutHealth by SameLedger within 24 in promises;
    k2_forgets_vanished ForgetsVanished by AlarmEndsWithCause within 1 in absence;
    k3_leaves_failure_to_retry LeavesFailureToRetry by NotDoneIsTold within (59 to 60) in promises;
    k4_repairs_twice RepairsTwice by DoneOnce within 24 in promises;
    k4_takes_new_defaults TakesNewDefaults by RightValues within 1 in old_defaults;
    k5_needs_any_day NeedsAnyDay by RightDay within 24 in promises;
    k6_deadline_ignores_open DeadlineIgnoresOpen by NotDoneIsTold within (30 to 57) in promises;
    k6_deadline_stays DeadlineStays by OneAnswer within (30 to 57) in promises;
    k7_any_timer_recovers AnyTimerRecovers by AlarmEndsWithCause | NotDoneIsTold within (400_002 to 400_020) in promises;
    l1_trusts_own_labels TrustsOwnLabels by PolicyHolds within (300_000 to 300_015) in promises;
    l2_parts_are_free PartsAreFree by PolicyHolds within (300_014 to 300_060) in promises;
    l3_no_turns NoTurns by NobodyStarves within 1 in flood;
    l4_secrets_follow_rename SecretsFollowRename by OnlyOwnSecrets within 6 in secrets;
    m1_timer_starts_early TimerStartsEarly by NoEarlyStart within 1 in races;
    m1_snapshot_without_timers SnapshotWithoutTimers by SameLedger within (400_000 to 400_007) in promises;
    m2_deletes_staged_timer DeletesStagedTimer by AnswerIsTrue within 1 in races;
    m3_forgets_ended_timers ForgetsEndedTimers by DoneOnce within 1 in races;
    m3_repeats_timer_change RepeatsTimerChange by AnswerIsTrue within 1 in races;
    m4_pause_drops_timer PauseDropsTimer by NeverDropped within 1 in races;
    m5_timer_owner_not_checked TimerOwnerNotChecked by AnswerIsTrue within 1 in races;
    m6_timers_not_counted TimersNotCounted by PolicyHolds within 1 in races;
    m7_deletes_job_with_timers DeletesJobWithTimers by NeverDropped within 1 in races;
    // A run that is ordered anew starts twice, or never ends.
    f9_runs_lost_timers RunsLostTimers by RunStartsOnce | RunsEnd within (400_001 to 400_020) with LosesLedger in promises;
    snapshot_without_waiting SnapshotWithoutWaiting by SameLedger within 6;
}
