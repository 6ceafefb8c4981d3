-- The newest $4 due times before $3 of each of the jobs $1, in the states $2, without those that a calendar has skipped.
-- Most runs succeed. Their times give a floor, so that the search for each rare state need not visit all partitions.
SELECT wanted.job_id, newest.scheduled_at
FROM unnest($1::bigint[]) AS wanted (job_id)
LEFT JOIN LATERAL (
    SELECT DISTINCT day, scheduled_at
    FROM runs
    WHERE job_id = wanted.job_id AND state = 'succeeded' AND day > -2147483648 AND scheduled_at < $3
    ORDER BY day DESC, scheduled_at DESC
    OFFSET $4 - 1 LIMIT 1) AS floor ON true
CROSS JOIN LATERAL (
    SELECT DISTINCT listed.scheduled_at
    FROM unnest($2::text[]) AS states (state)
    -- Runs of backfills have a partition of their own, and any time.
    CROSS JOIN LATERAL (VALUES (coalesce(floor.day, -2147483647), 2147483647), (-2147483648, -2147483648)) AS days (first, last)
    CROSS JOIN LATERAL (
        SELECT DISTINCT day, scheduled_at
        FROM runs
        WHERE job_id = wanted.job_id AND state = states.state AND day BETWEEN days.first AND days.last
            AND scheduled_at >= coalesce(floor.scheduled_at, 0) AND scheduled_at < $3 AND reason IS DISTINCT FROM 'calendar'
        ORDER BY day DESC, scheduled_at DESC
        LIMIT $4) AS listed
    ORDER BY listed.scheduled_at DESC
    LIMIT $4) AS newest
