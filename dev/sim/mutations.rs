//! Tests that the simulation finds each deliberate bug, by a check that belongs to the broken rule. Each bug is pinned to a seed that shows
//! it. If a fault is named, every fourth fault is of this kind. If a module is named, the histories are its own.
//!
//! A change of the product changes the histories. `UPDATE_GOLDENFILES=1` then searches from the old seed on, and writes the new one into
//! this file. CHRONO_FLOW_SEED and CHRONO_FLOW_SEEDS choose other seeds to search.

use std::fs::{self, File};
use std::panic::{AssertUnwindSafe, catch_unwind};

use chrono_flow_model::testing::mutation::{Mutation, switch};

use crate::faults::Trouble;
use crate::random::seeds;
use crate::suite::live_with;
use crate::violation::Check;

const SEARCHED_SEEDS_MAX: u64 = 400;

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

fn is_caught(mutation: Mutation, by: &[Check], pinned: u64, live: fn(u64)) {
    let seed = if std::env::var_os("UPDATE_GOLDENFILES").is_some() { pin_again(mutation, by, pinned, live) } else { pinned };
    let Some(check) = failed_check(mutation, seed, live) else {
        panic!("seed {seed} no longer shows {mutation:?}. To pin another, run this test with UPDATE_GOLDENFILES=1");
    };
    assert!(by.contains(&check), "{mutation:?} must be caught by one of {by:?}, but {check:?} fails with seed {seed}");
    live(seed); // Without the bug, this must succeed.
}

/// Finds the first seed in which one of these checks notices the bug, and writes it into this file.
fn pin_again(mutation: Mutation, by: &[Check], pinned: u64, live: fn(u64)) -> u64 {
    let mut candidates: Vec<u64> = seeds(0).collect();
    if candidates.is_empty() {
        candidates.extend(pinned..pinned + SEARCHED_SEEDS_MAX);
    }
    for seed in candidates {
        match failed_check(mutation, seed, live) {
            Some(check) if by.contains(&check) => {
                write_pin(mutation, seed);
                return seed;
            }
            _ => {}
        }
    }
    panic!("no seed of the search shows {mutation:?}. Choose others with CHRONO_FLOW_SEED and CHRONO_FLOW_SEEDS");
}

fn write_pin(mutation: Mutation, seed: u64) {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/mutations.rs");
    // The tests of other bugs write to the same file.
    let lock = File::open(path).unwrap();
    lock.lock().unwrap();
    let mut text = fs::read_to_string(path).unwrap();
    let line = text.find(&format!(" {mutation:?} by ")).expect("the table has the bug");
    let number = line + text[line..].find(" at ").unwrap() + " at ".len();
    let end = number + text[number..].find([' ', ';']).unwrap();
    if text[number..end] != seed.to_string() {
        text.replace_range(number..end, &seed.to_string());
        fs::write(path, text).unwrap();
    }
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
    ($($name:ident $mutation:ident by $($check:ident)|+ at $seed:literal $(with $trouble:ident)? $(in $module:ident)?;)*) => {
        const CAUGHT: &[Mutation] = &[$(Mutation::$mutation),*];
        $(
            #[test]
            #[ignore = "takes minutes together with the other mutations"]
            fn $name() {
                is_caught(Mutation::$mutation, &[$(Check::$check),+], $seed, caught!(@live $($trouble)? $(in $module)?));
            }
        )*
    };
    (@live) => { |seed| _ = live_with(seed, None) };
    (@live in $module:ident) => { |seed| _ = crate::$module::live(seed) };
    (@live $trouble:ident in $module:ident) => { |seed| _ = crate::$module::live_with(seed, Trouble::$trouble) };
    (@live $trouble:ident) => { |seed| _ = live_with(seed, Some(Trouble::$trouble)) };
}

caught! {
    b1_licence_at_election LicenceAtElection by RunStartsOnce | ProofIsTrue at 1 with CutsLeaderAtARefusal;
    b2_no_compare_and_set NoCompareAndSet by OneFate at 8 with LosesLargeFrames;
    b2_half_not_noted HalfNotNoted by OneFate | EndIsFinal at 26 with TogglesMuch;
    b2_stages_proposals StagesProposals by RunStartsOnce at 21 with IsolatesController;
    b2_watermark_too_far WatermarkTooFar by OneFate at 1;
    a3_forgets_requests ForgetsRequests by RequestAppliedOnce at 1 with CrashesController;
    a4_reads_stale ReadsStale by ReadIsCurrent at 1 with IsolatesController;
    a5_decides_while_importing DecidesWhileImporting by NoDecisionDuringImport at 1 with LosesLedger;
    a5_begins_now BeginsNow by FireStartsOnce at 29 with LosesLedger;
    a5_leaves_gaps LeavesGaps by OutageIsRecorded at 1 with LosesLedger;
    c7_loss_replaces_outcome LossReplacesOutcome by EndIsFinal at 1 with LosesLedger;
    a5_begins_without_settings BeginsWithoutSettings by SettingsKept at 1 in restoring;
    a6_decides_on_hold DecidesOnHold by IdleOnHold at 1 in restoring;
    a6_admits_on_hold AdmitsOnHold by NoWorkerOnHold at 1 in restoring;
    b3_changes_at_once ChangesAtOnce by OneFate at 1;
    b3_one_watermark_for_all OneWatermarkForAll by OneFate at 26 with TogglesMuch;
    b3_change_not_refused ChangeNotRefused by NoFireInThePast at 4 with LosesLargeFrames;
    b5_skips_without_proof SkipsWithoutProof by ProofIsTrue at 1 with EditsBack;
    b5_leaves_waiting LeavesWaiting by PauseTakesBack at 1;
    b5_relaunches_recalled RelaunchesRecalled by NoStartAfterStop at 1 with EditsBack;
    b5_retries_paused RetriesPaused by NoRetryWhilePaused at 6;
    b7_overlap_not_checked OverlapNotChecked by OneOpenRun at 1;
    b8_replaces_at_once ReplacesAtOnce by OneOpenRun at 1;
    b10_no_bound NoBound by LimitStopsDeciding at 1 with StopsStore;
    c1_stale_session_opens StaleSessionOpens by ProofIsTrue at 2 with DelaysAnOpening;
    c2_term_not_checked TermNotChecked by NewestLeaderObeyed at 4 with StallsAConnection;
    c2_ledger_not_checked LedgerNotChecked by NewJobFires | NewestLeaderObeyed at 4 with LosesLedger;
    c3_grants_without_quorum GrantsWithoutQuorum by OneAttemptAlive at 1 with LeaderWakesLate;
    c3_lease_from_receipt LeaseFromReceipt by OneAttemptAlive | OneSessionForEachName at 29 with WorkerSleepsAtItsBeat;
    c4_new_leader_does_not_wait NewLeaderDoesNotWait by OneAttemptAlive | ProofIsTrue at 1 with HearsOnlyTheOldLeader;
    c5_runs_outlive_lease RunsOutliveLease by OneAttemptAlive at 1 with IsolatesWorker;
    c6_starts_by_wall StartsByWall by NoEarlyStart at 5 with WorkersClock;
    c8_obeys_old_connection ObeysOldConnection by RunStartsOnce | ProofIsTrue at 1 with StallsAConnection;
    d1_silence_is_proof SilenceIsProof by ProofIsTrue at 1 with CutsWorkerFromLeader;
    d2_retries_at_once RetriesAtOnce by OneAttemptAlive at 38 with IsolatesWorker;
    d3_gives_up_kept_run GivesUpKeptRun by KeptRunAwaited at 1 with KeepsRuns;
    e1_no_tombstone NoTombstone by ProofIsTrue at 1 with CutsLeaderAtAnEdit;
    e1_forgets_lost_records ForgetsLostRecords by ProofIsTrue at 1 with RebootsTwice;
    e2_starting_is_unstarted StartingIsUnstarted by ProofIsTrue at 1 with KillsWorker;
    e4_spool_deleted_early SpoolDeletedEarly by ResultKept at 1 with StopsStore;
    e5_acknowledges_proposals AcknowledgesProposals by ResultKept at 1 with CrashesController;
    e6_kept_run_not_named KeptRunNotNamed by ProofIsTrue | ClosedRunStopped at 1 with KeepsRuns;
    e6_keeps_closed_run KeepsClosedRun by ClosedRunStopped at 4 with KeepsRuns;
    e8_containers_anywhere ContainersAnywhere by RightKindOfWorker at 500000 in promises;
    e8_ignores_starting_note IgnoresStartingNote by ProofIsTrue at 500001 with KillsWorker in promises;
    e9_container_not_taken_over ContainerNotTakenOver by EndHasProof at 500013 with KillsWorker in promises;
    e9_ends_without_proof EndsWithoutProof by EndHasProof at 500001 in promises;
    f1_unguarded_row UnguardedRow by HistoryRecorded at 1 with RecorderStalls;
    f1_stale_ledger_writes StaleLedgerWrites by JobsRecorded at 2 with LosesLedger;
    f2_recorded_beyond RecordedBeyond by ResultKept | HistoryRecorded at 1;
    f6_position_not_compared PositionNotCompared by JobsRecorded at 40 with RestoresStore;
    f8_set_not_sealed SetNotSealed by SettingsKept at 1 in restoring;
    g1_wiped_voter_votes WipedVoterVotes by SameLog at 2 with WipesController;
    h2_clock_not_compared ClockNotCompared by WrongClockNoticed at 1 with ControllersClock;
    h2_unproved_is_good UnprovedIsGood by WrongClockNoticed at 1 with StartsByAnotherTime;
    h3_compares_as_asked ComparesAsAsked by WrongClockNoticed at 1 with SetsClockWhileAsking;
    h3_jump_not_noticed JumpNotNoticed by NoEarlyStart | WrongClockNoticed at 1 with ControllersClock;
    h4_no_rewind NoRewind by WatermarkSetBack at 1 with SetsAllClocks;
    h4_no_floor NoFloor by OneFate | FireStartsOnce at 1 with SetsAllClocks;
    h5_forgives_with_old_ids ForgivesWithOldIds by RunStartsOnce | EndIsFinal at 3 with ForgivesClocks;
    h5_forgives_only_timers ForgivesOnlyTimers by ForgivingTakesBack at 1 with ForgivesClocks;
    i1_releases_at_first_parent ReleasesAtFirstParent by StepAfterParents at 1 in flows;
    i1_releases_before_retry ReleasesBeforeRetry by StepAfterParents | FlowGoesOn | WindowHolds | FanOutHasOneResult at 1 in flows;
    i1_snapshot_without_groups SnapshotWithoutGroups by SameLedger at 1 in flows;
    i2_runs_paused_step RunsPausedStep by PausedStepSkipped at 1 in flows;
    i2_graph_not_checked GraphNotChecked by GraphIsValid at 1 in flows;
    i3_no_window NoWindow by WindowHolds at 1 in flows;
    i3_never_halts NeverHalts by FanOutHalts at 1 in flows;
    i3_part_moves PartMoves by PartOnItsWorker at 1 in flows;
    i4_overlap_only_of_root OverlapOnlyOfRoot by OneOpenFlow at 1 in flows;
    i4_members_overlap MembersOverlap by MembersApart at 3 in flows;
    i5_passes_all_values PassesAllValues by RightValues at 1 in flows;
    i5_mixes_values MixesValues by RightValues at 1 in kept_parts;
    i6_silence_frees_lock SilenceFreesLock by LockHasRoom at 4 in flows;
    i6_takes_first_lock_only TakesFirstLockOnly by LockHasRoom | NobodyPassedOver at 1 in flows;
    i7_no_reservation NoReservation by NobodyPassedOver at 1 in flows;
    i8_needs_any_age NeedsAnyAge by NeedsAreMet at 1 in flows;
    i9_resumes_everything ResumesEverything by ResumeKeepsSuccesses at 1 in flows;
    i10_final_step_too_early FinalStepTooEarly by DoneOnce | GreenMeansDone at 35 in promises;
    i10_keeps_final_step KeepsFinalStep by GreenMeansDone at 200097 in promises;
    i10_pause_rolls_back PauseRollsBack by GreenMeansDone at 1 in bad_nights;
    i11_idle_is_success IdleIsSuccess by AlarmEndsWithCause | RightDay at 200044 in promises;
    i12_steps_scatter StepsScatter by GreenMeansDone at 39 in promises;
    i13_keeps_rolled_back_work KeepsRolledBackWork by GreenMeansDone at 1 in bad_nights;
    j1_calendar_changes_at_once CalendarChangesAtOnce by NoFireInThePast at 1 in calendars;
    j1_calendar_leaves_timers CalendarLeavesTimers by MovesBackInTime | MovesOnce at 1 in calendars;
    j2_forgets_moves ForgetsMoves by MovesOnce at 1 in calendars;
    j2_forgets_early_move ForgetsEarlyMove by MovesOnce at 1 in calendars;
    j2_no_timer_for_early_move NoTimerForEarlyMove by MovesBackInTime at 1 in calendars;
    j3_skips_too_late SkipsTooLate by SkipIsCertain at 1 in calendars;
    j3_skip_stays_behind SkipStaysBehind by SkipIsCertain at 2 in calendars;
    j4_cursor_stays_on_last CursorStaysOnLast by BackfillRunsOnce at 1 in calendars;
    j5_backfill_overlaps BackfillOverlaps by BackfillKeepsLimits | OneOpenRun at 1 in calendars;
    j5_skips_for_backfill SkipsForBackfill by LiveFiresWait at 1 in calendars;
    j6_covers_any_end CoversAnyEnd by TimeIsCovered at 1 in calendars;
    k1_skipped_step_is_done SkippedStepIsDone by GreenMeansDone at 2 in promises;
    k1_unstarted_try_counts UnstartedTryCounts by OneAnswer at 2 in promises;
    k2_any_success_recovers AnySuccessRecovers by AlarmEndsWithCause at 1 in promises;
    k2_other_parameters_recover OtherParametersRecover by AlarmEndsWithCause at 1 in bad_nights;
    k2_snapshot_without_health SnapshotWithoutHealth by SameLedger at 1 in promises;
    k2_forgets_vanished ForgetsVanished by AlarmEndsWithCause at 1 in absence;
    k3_leaves_failure_to_retry LeavesFailureToRetry by NotDoneIsTold at 59 in promises;
    k3_gives_way_in_silence GivesWayInSilence by NotDoneIsTold at 1 in bad_nights;
    k4_repairs_twice RepairsTwice by DoneOnce at 21 in promises;
    k4_takes_new_defaults TakesNewDefaults by RightValues at 1 in old_defaults;
    k5_needs_any_day NeedsAnyDay by RightDay at 7 in promises;
    k6_deadline_ignores_open DeadlineIgnoresOpen by NotDoneIsTold at 54 in promises;
    k6_deadline_stays DeadlineStays by OneAnswer at 30 in promises;
    k7_any_timer_recovers AnyTimerRecovers by AlarmEndsWithCause | NotDoneIsTold at 400002 in promises;
    k8_repair_does_not_wait RepairDoesNotWait by RepairTakesItsTurn | DoneOnce at 1 in bad_nights;
    k8_repair_ignores_rival RepairIgnoresRival by DoneOnce at 1 in bad_nights;
    l1_trusts_own_labels TrustsOwnLabels by PolicyHolds at 300001 in promises;
    l2_parts_are_free PartsAreFree by PolicyHolds at 300014 in promises;
    l3_no_turns NoTurns by NobodyStarves at 1 in flood;
    l4_secrets_follow_rename SecretsFollowRename by OnlyOwnSecrets at 1 in secrets;
    m1_timer_starts_early TimerStartsEarly by NoEarlyStart at 1 in races;
    m1_snapshot_without_timers SnapshotWithoutTimers by SameLedger at 400000 in promises;
    m2_deletes_staged_timer DeletesStagedTimer by AnswerIsTrue at 1 in races;
    m3_forgets_ended_timers ForgetsEndedTimers by DoneOnce at 1 in races;
    m3_repeats_timer_change RepeatsTimerChange by AnswerIsTrue at 1 in races;
    m4_pause_drops_timer PauseDropsTimer by NeverDropped at 1 in races;
    m5_timer_owner_not_checked TimerOwnerNotChecked by AnswerIsTrue at 1 in races;
    m6_timers_not_counted TimersNotCounted by PolicyHolds at 1 in races;
    m7_deletes_job_with_timers DeletesJobWithTimers by NeverDropped at 1 in races;
    // A run that is ordered anew starts twice, or never ends.
    f9_runs_lost_timers RunsLostTimers by RunStartsOnce | RunsEnd at 400001 with LosesLedger in promises;
    snapshot_without_waiting SnapshotWithoutWaiting by SameLedger at 1;
}
