-- The runs of the flows ?1, without parts. The inner query reads only the index.
SELECT
    id, job_id, job_name, job_revision, "trigger", retry_of, scheduled_at, attempt, state, reason, worker_id, started_at, finished_at,
    exit_code, signal, error, output_bytes, output_truncated, output_missing, skipped_from, skipped_count, decided_at, staged_at,
    parameters, cpu_ms, memory_peak_bytes, flow, moved_from, backfill_id, key
FROM runs
WHERE id IN (SELECT id FROM runs INDEXED BY runs_flow WHERE flow_id IN (SELECT unhex(value, '-') FROM json_each(?1)) AND part IS NULL)
