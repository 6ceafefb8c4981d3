-- The runs of the flows $1 on the days $2, without parts. Like run_list_at_times.sql, it plans only for the partitions $3.
SELECT listed.*
FROM unnest($1::uuid[], $2::integer[]) AS wanted (flow_id, day)
CROSS JOIN LATERAL (
    SELECT
        id, job_id, job_name, job_revision, trigger, retry_of, scheduled_at, attempt, state, reason, worker_id, started_at, finished_at,
        exit_code, signal, error, output_bytes, output_truncated, output_missing, skipped_from, skipped_count, decided_at, staged_at,
        parameters, cpu_ms, memory_peak_bytes, flow, moved_from, backfill_id, key
    FROM runs
    WHERE flow_id = wanted.flow_id AND day IN (wanted.day, -2147483648) AND day = ANY($3) AND part IS NULL
    OFFSET 0) AS listed
