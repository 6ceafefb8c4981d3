//! The conformance suite: one function for each promise of the crate `store`. A `Harness` creates the database. `promises!` turns the
//! promises into tests.

pub mod audit;
pub mod backfills;
pub mod changes;
pub mod counts;
pub mod durability;
pub mod history;
pub mod jobs;
pub mod lanes;
pub mod occurrences;
pub mod output;
pub mod retention;
pub mod settings;
pub mod timers;

use std::future::Future;
use std::sync::Arc;

use chrono_flow_model::{
    JobFilter, JobId, JobRecord, JobSpec, OutputPart, Revision, Run, RunId, RunState, SpecText, Stream, Trigger, UnixMs, WorkerId,
};
use chrono_flow_store::{ChangeRecord, HistoryWriter, OutputRecord, RecordBatch, Recorded, RunRecord, Step};
use uuid::Uuid;

/// A separate database for a test.
pub trait Harness: Sized + Send + Sync + 'static {
    type Store: HistoryWriter;
    /// An empty store.
    fn fresh() -> Self;
    /// The database at this location, which another process has created.
    fn at(location: &str) -> Self;
    fn location(&self) -> String;
    /// Opens the database with its existing data.
    fn open(&self) -> impl Future<Output = Arc<Self::Store>> + Send;
    /// Closes an open database properly.
    fn close(&self, store: Arc<Self::Store>) -> impl Future<Output = ()> + Send;
    /// Changes the database directly.
    fn tamper(&self, sql: &str) -> impl Future<Output = ()> + Send;
}

/// Turns the promises into tests of one database, each with the optional attribute. If a promise is missing here, the compiler
/// reports dead code.
macro_rules! promises {
    (@areas $attributes:tt $harness:ty: $($area:ident: [$($promise:ident),* $(,)?])*) => {
        $($($crate::suite::promises! { @test $attributes $harness: $area $promise })*)*
    };
    (@test [$(#[$attribute:meta])?] $harness:ty: $area:ident $promise:ident) => {
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        $(#[$attribute])?
        async fn $promise() {
            $crate::suite::$area::$promise::<$harness>().await;
        }
    };
    ($(#[$attribute:meta])? $harness:ty) => {
        $crate::suite::promises! { @areas [$(#[$attribute])?] $harness:
            audit: [
                the_audit_reads_back_newest_first_and_shows_tampering, the_audit_of_a_folder_has_the_nearest_records,
                the_audit_of_a_run_has_its_repairs,
            ]
            backfills: [
                a_backfill_of_twenty_years_is_kept_from_its_end, a_correction_keeps_the_move_and_the_backfill,
                a_backfill_says_nothing_about_its_job, the_history_knows_up_to_when_it_is_deleted,
                the_last_success_follows_the_lane_and_lasts_as_long_as_its_job,
            ]
            changes: [
                a_change_written_again_changes_nothing, of_several_changes_of_a_job_the_last_is_current,
                a_bad_change_is_set_aside_and_stops_nothing_else, jobs_are_rewritten_from_the_ledger,
                a_rewrite_that_comes_late_changes_nothing, a_late_change_does_not_bring_back_a_job_that_a_rewrite_removed,
            ]
            counts: [
                each_run_counts_once_by_how_it_ended, a_corrected_run_is_counted_by_its_new_result, due_runs_are_counted_only_once,
                the_versions_in_effect_at_a_time_are_found, usual_durations_follow_the_last_runs,
                the_time_after_a_forgiven_clock_is_counted_anew,
                a_job_is_failing_until_a_later_run_succeeds,
                unexplained_runs_are_kept_as_long_as_history,
            ]
            durability: [
                what_was_acknowledged_survives_kill_9, a_store_belongs_to_one_cluster, a_check_changes_nothing,
                readers_and_writers_run_side_by_side,
            ]
            history: [
                a_run_reads_back_as_it_was_recorded, only_a_later_log_position_overwrites_a_row, recording_again_changes_nothing,
                pages_of_history_neither_overlap_nor_leave_gaps, lists_of_runs_agree_with_a_naive_search, last_runs_are_the_newest_launched,
                a_bad_row_is_set_aside_and_stops_nothing_else, parts_keep_their_place_and_never_count_for_their_job,
            ]
            jobs: [
                a_job_reads_back_byte_for_byte, a_deleted_job_leaves_its_revisions, names_can_be_swapped_in_any_order,
                pages_of_jobs_are_complete_and_in_order, filters_find_jobs_by_name_state_and_labels, revisions_come_newest_first,
                an_unreadable_row_stops_nothing,
            ]
            lanes: [
                an_older_ledger_cannot_write, a_lane_advances_with_its_rows_and_never_goes_back, lost_commits_are_noticed,
                a_store_from_before_the_claim_needs_all_jobs_rewritten,
            ]
            occurrences: [
                the_runs_of_due_times_are_found_without_parts_and_known_ones, the_steps_of_flows_are_found_without_parts,
                the_last_times_of_jobs_are_found_once_each_however_old,
            ]
            output: [
                output_reads_back_from_any_offset, a_page_written_again_is_replaced, holes_stay_holes,
                long_output_is_read_in_bounded_pieces,
            ]
            settings: [only_a_current_change_of_settings_is_written, only_the_newest_ledger_deletes_the_mark_of_a_restore]
            timers: [
                a_late_batch_brings_back_no_timer, lost_timers_are_noticed_and_written_anew, the_timers_of_a_deleted_job_go_in_parts,
                runs_are_found_by_their_keys, many_timers_of_one_time_hide_no_fire_and_are_not_spared,
            ]
            retention: [
                old_runs_are_deleted_with_their_output, the_oldest_runs_above_the_limit_are_deleted,
                pruning_goes_in_batches_until_nothing_is_left, the_number_of_runs_stays_exact,
                replaced_revisions_are_pruned_with_the_history_of_their_time, each_job_keeps_its_last_occurrences_whatever_their_age,
                the_oldest_output_is_deleted_and_its_runs_say_so,
            ]
        }
    };
}
pub(crate) use promises;

pub const NOON: UnixMs = UnixMs::from_secs(1_790_000_000);

/// The ledger that writes, unless a test uses another one.
pub const LEDGER: u64 = 1_790_000_000_000;
/// A step that does not move its lane.
pub const NO_STEP: Step = Step { ledger: LEDGER, from: 0, to: 0 };

/// An empty database that `LEDGER` has claimed.
pub async fn open_fresh<H: Harness>() -> (H, Arc<H::Store>) {
    let harness = H::fresh();
    let store = harness.open().await;
    store.claim(LEDGER).await.unwrap();
    (harness, store)
}

pub async fn reopen<H: Harness>(harness: &H, store: Arc<H::Store>) -> Arc<H::Store> {
    harness.close(store).await;
    harness.open().await
}

pub fn spec(name: &str) -> JobSpec {
    JobSpec::new(name, "* * * * *", "true")
}

/// Revision `revision` of the job `id`, a second after the previous one.
pub fn job(id: i64, revision: Revision, spec: &JobSpec) -> JobRecord {
    let updated_at = NOON + 1_000 * (revision as i64 - 1);
    JobRecord {
        id: JobId(id),
        revision,
        created_at: NOON,
        updated_at,
        effective_from: updated_at + 100,
        author: "somebody".into(),
        spec: Some(SpecText::of(spec).unwrap()),
    }
}

/// The revision that deletes the job.
pub fn deletion(id: i64, revision: Revision) -> JobRecord {
    JobRecord { spec: None, ..job(id, revision, &spec("")) }
}

/// Records changes at one index. None may be set aside.
pub async fn change(store: &impl HistoryWriter, ledger_index: u64, jobs: &[JobRecord]) {
    let changes = jobs.iter().map(|job| ChangeRecord { ledger_index, job: job.clone() }).collect();
    assert_eq!(store.record_changes(NO_STEP, changes).await, Ok(Recorded::default()));
}

pub async fn all_jobs(store: &impl HistoryWriter) -> Vec<JobRecord> {
    store.jobs(&JobFilter::default(), None, 10_000).await.unwrap().jobs
}

/// The id of run number `number`. It does not contain the instant.
pub fn run_id(number: u64) -> RunId {
    RunId(Uuid::from_u64_pair(number.wrapping_mul(0x9E37_79B9_7F4A_7C15), number))
}

pub fn run(number: u64, job: JobId, scheduled_at: UnixMs, state: RunState) -> Run {
    Run {
        id: run_id(number),
        job_id: job,
        job_name: format!("job {job}"),
        job_revision: 1,
        trigger: Trigger::Schedule,
        retry_of: None,
        scheduled_at,
        attempt: 1,
        state,
        reason: None,
        worker_id: Some(WorkerId("worker-1".into())),
        decided_at: None,
        staged_at: None,
        waits_for: None,
        cpu_ms: None,
        memory_peak_bytes: None,
        secrets: Vec::new(),
        image_digest: None,
        rolls_back: false,
        started_at: Some(scheduled_at + 3),
        finished_at: Some(scheduled_at + 20),
        exit_code: Some(0),
        signal: None,
        error: None,
        output_bytes: 0,
        output_truncated: false,
        output_missing: None,
        skipped_from: None,
        skipped_count: None,
        flow: None,
        moved_from: None,
        backfill_id: None,
        key: None,
        parameters: Default::default(),
    }
}

/// Records runs at one index. None may be set aside.
pub async fn record(store: &impl HistoryWriter, ledger_index: u64, runs: &[Run]) {
    let runs = runs.iter().map(|run| RunRecord::new(ledger_index, run.clone())).collect();
    assert_eq!(store.record_runs(NO_STEP, RecordBatch { runs, ..RecordBatch::default() }).await, Ok(Recorded::default()));
}

pub fn part(offset: u64, stream: Stream, bytes: &[u8]) -> OutputPart {
    OutputPart { offset, stream, bytes: bytes.to_vec() }
}

/// Records one page of output.
pub async fn record_page(store: &impl HistoryWriter, run: RunId, parts: Vec<OutputPart>) {
    let page = OutputRecord { run, offset: parts[0].offset, parts };
    assert_eq!(store.record_runs(NO_STEP, RecordBatch { output: vec![page], ..RecordBatch::default() }).await, Ok(Recorded::default()));
}

/// A small random number generator with a seed.
pub struct Dice(pub u64);

impl Dice {
    pub fn below(&mut self, limit: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % limit
    }
}
