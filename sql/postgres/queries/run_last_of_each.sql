-- The latest run of each of the jobs $1 with one of the states $2, on the days from $3 back to $4, before the instant $5.
SELECT last.*
FROM unnest($1::bigint[]) AS wanted_job (id)
CROSS JOIN LATERAL (
    SELECT newest.*
    FROM unnest($2::text[]) AS wanted (state)
    CROSS JOIN LATERAL (
        SELECT @run_columns
        FROM runs
        WHERE job_id = wanted_job.id AND state = wanted.state AND day <= $3 AND day >= $4 AND scheduled_at < $5 AND backfill_id IS NULL
        ORDER BY day DESC, runs.scheduled_at DESC, runs.attempt DESC, runs.id DESC
        LIMIT 1) AS newest
    ORDER BY newest.scheduled_at DESC, newest.attempt DESC, newest.id DESC
    LIMIT 1) AS last
