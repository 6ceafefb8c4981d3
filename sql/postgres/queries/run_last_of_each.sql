-- The latest run of each of the jobs $1 with one of the states $2, on the days from $3 back to $4, before the instant $5.
SELECT last.*
FROM unnest($1::bigint[]) AS wanted_job (id)
CROSS JOIN LATERAL (
    SELECT newest.*
    FROM unnest($2::text[]) AS wanted (state)
    CROSS JOIN LATERAL (
        SELECT
        id, job_id, job_name, job_revision, trigger, retry_of, scheduled_at, attempt, state, reason, worker_id, started_at, finished_at,
        exit_code, signal, error, output_bytes, output_truncated, output_missing, skipped_from, skipped_count, decided_at, staged_at,
        parameters, cpu_ms, memory_peak_bytes, flow, moved_from, backfill_id, key
        FROM runs
        WHERE job_id = wanted_job.id AND state = wanted.state AND day <= $3 AND day >= $4 AND scheduled_at < $5 AND backfill_id IS NULL
        ORDER BY day DESC, runs.scheduled_at DESC, runs.attempt DESC, runs.id DESC
        LIMIT 1) AS newest
    ORDER BY newest.scheduled_at DESC, newest.attempt DESC, newest.id DESC
    LIMIT 1) AS last
