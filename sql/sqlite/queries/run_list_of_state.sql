-- One part of a list, like run_list_of_job_and_state.sql, for all jobs.
SELECT
    id, job_id, job_name, job_revision, "trigger", retry_of, scheduled_at, attempt, state, reason, worker_id, started_at, finished_at,
    exit_code, signal, error, output_bytes, output_truncated, output_missing, skipped_from, skipped_count, decided_at, staged_at,
    parameters, cpu_ms, memory_peak_bytes, flow, moved_from, backfill_id, key
FROM runs INDEXED BY runs_state
WHERE state = @state AND (scheduled_at, attempt, id) < (?1, ?5, ?2) AND scheduled_at >= ?3
