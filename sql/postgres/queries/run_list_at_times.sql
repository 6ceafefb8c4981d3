-- The runs of the jobs $1 for the due times $2 on the days $3, without parts and without the ids $6. It plans only for the partitions $4.
-- The index needs one search for each state. Most of the states $5 are rare, so `place` has only those that occur in this span of time.
-- OFFSET keeps the planner from a join that reads a whole partition. Each search gives at most $7 runs with a key.
WITH wanted AS (SELECT * FROM unnest($1::bigint[], $2::bigint[], $3::integer[]) AS wanted (job_id, due, day)),
place AS MATERIALIZED (
    SELECT days.day, states.state
    FROM unnest($4::integer[]) AS days (day)
    CROSS JOIN unnest($5::text[]) AS states (state)
    CROSS JOIN LATERAL (
        SELECT FROM runs
        WHERE state = states.state AND day = days.day AND day = ANY($4)
            AND scheduled_at BETWEEN (SELECT min(due) FROM wanted) AND (SELECT max(due) FROM wanted)
        ORDER BY scheduled_at DESC
        LIMIT 1) AS newest)
SELECT listed.*
FROM wanted
JOIN place ON place.day IN (wanted.day, -2147483648)
CROSS JOIN LATERAL (
    SELECT @run_columns, count(key) OVER (ROWS UNBOUNDED PRECEDING) AS keys
    FROM runs
    WHERE job_id = wanted.job_id AND state = place.state AND day = place.day AND scheduled_at = wanted.due
        AND day = ANY($4) AND part IS NULL AND id <> ALL($6)
    OFFSET 0) AS listed
WHERE listed.key IS NULL OR listed.keys <= $7
