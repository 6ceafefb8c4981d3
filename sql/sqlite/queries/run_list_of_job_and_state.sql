-- One part of a list, for one state. UNION ALL combines the parts, and SQLite merges them row by row with a common order
-- and limit. @state stands for the name of a state. Begins below (?1, ?5, ?2), and ends at the instant ?3.
SELECT
    id, job_id, job_name, job_revision, "trigger", retry_of, scheduled_at, attempt, state, reason, worker_id, started_at, finished_at,
    exit_code, signal, error, output_bytes, output_truncated, output_missing, skipped_from, skipped_count, decided_at, staged_at,
    parameters, cpu_ms, memory_peak_bytes, flow, moved_from, backfill_id, key
FROM runs INDEXED BY runs_job_state
WHERE job_id = ?6 AND state = @state AND (scheduled_at, attempt, id) < (?1, ?5, ?2) AND scheduled_at >= ?3
