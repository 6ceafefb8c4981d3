-- The runs of the jobs $1 for the due times $2 on the days $3, without parts and without the ids $6. The index needs the states $5.
-- The planner looks only at the partitions $4. OFFSET keeps it from a join that reads a whole partition.
SELECT listed.*
FROM unnest($1::bigint[], $2::bigint[], $3::integer[]) AS wanted (job_id, due, day)
CROSS JOIN LATERAL (VALUES (wanted.day), (-2147483648)) AS place (day)
CROSS JOIN LATERAL (
    SELECT
        id, job_id, job_name, job_revision, trigger, retry_of, scheduled_at, attempt, state, reason, worker_id, started_at, finished_at,
        exit_code, signal, error, output_bytes, output_truncated, output_missing, skipped_from, skipped_count, decided_at, staged_at,
        parameters, cpu_ms, memory_peak_bytes, flow, moved_from, backfill_id
    FROM runs
    WHERE job_id = wanted.job_id AND state = ANY($5) AND day = place.day AND scheduled_at = wanted.due
        AND day = ANY($4) AND part IS NULL AND id <> ALL($6)
    OFFSET 0) AS listed
