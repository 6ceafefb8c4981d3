SELECT
    id, job_id, job_name, job_revision, trigger, retry_of, scheduled_at, attempt, state, reason, worker_id, started_at, finished_at,
    exit_code, signal, error, output_bytes, output_truncated, output_missing, skipped_from, skipped_count, decided_at, staged_at,
    parameters, cpu_ms, memory_peak_bytes, flow, moved_from, backfill_id, key
FROM runs
WHERE id = $1
