-- The runs with the key $1 of the jobs $2 to $3, in the states $4. Begins below ($5, $6, $7), and ends at the instant $8.
SELECT
    id, job_id, job_name, job_revision, trigger, retry_of, scheduled_at, attempt, state, reason, worker_id, started_at, finished_at,
    exit_code, signal, error, output_bytes, output_truncated, output_missing, skipped_from, skipped_count, decided_at, staged_at,
    parameters, cpu_ms, memory_peak_bytes, flow, moved_from, backfill_id, key
FROM runs
WHERE key = $1 AND job_id BETWEEN $2 AND $3 AND state = ANY($4) AND (scheduled_at, attempt, id) < ($5, $6, $7) AND scheduled_at >= $8
ORDER BY scheduled_at DESC, attempt DESC, id DESC
LIMIT $9
