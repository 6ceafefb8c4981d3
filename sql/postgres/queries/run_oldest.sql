-- The oldest among the runs of the day $1 and the undated runs that ended before $6 and after ($7, $8, $9): the first $2, and all before
-- $3, at most $4. $5 has all states: each has an index, and merging their beginnings gives the oldest runs.
-- A run is spared if its job exists, and has fewer than $10 later due times. The search reads at most $11 of their first runs.
-- The run of a timer is never spared, because any number of them can have one due time.
WITH first AS (
    SELECT of_state.*
    FROM unnest($5::text[]) AS every (state)
    CROSS JOIN LATERAL (
        SELECT id, scheduled_at AS at, attempt, day, job_id, scheduled_at, key
        FROM runs
        WHERE day = $1 AND day > -2147483648 AND state = every.state
        ORDER BY day, scheduled_at, attempt, id
        LIMIT $4) AS of_state
    UNION ALL (
        SELECT id, coalesce(finished_at, scheduled_at) AS at, attempt, day, job_id, scheduled_at, key
        FROM runs
        WHERE day = -2147483648 AND coalesce(finished_at, scheduled_at) < $6 AND coalesce(finished_at, scheduled_at) >= $7
            AND (coalesce(finished_at, scheduled_at), attempt, id) > ($7, $8::bigint, $9::uuid)
        ORDER BY at, attempt, id
        LIMIT $4)),
oldest AS MATERIALIZED (
    SELECT * FROM (SELECT *, row_number() OVER (ORDER BY at, attempt, id) AS place FROM first) AS numbered
    WHERE place <= $4 AND (place <= $2 OR at < $3)),
spared AS MATERIALIZED (
    SELECT due.* FROM (SELECT DISTINCT job_id, scheduled_at FROM oldest WHERE $10::bigint > 0 AND key IS NULL) AS due
    WHERE EXISTS (SELECT FROM jobs WHERE jobs.id = due.job_id) AND $10 > (
        SELECT count(DISTINCT scheduled_at) FILTER (WHERE key IS NULL) + count(key) FROM (
            SELECT scheduled_at, key FROM runs
            WHERE job_id = due.job_id AND scheduled_at > due.scheduled_at AND part IS NULL AND retry_of IS NULL
            LIMIT $11) AS later))
SELECT id, at, attempt, day, key IS NULL AND (job_id, scheduled_at) IN (SELECT job_id, scheduled_at FROM spared) FROM oldest ORDER BY place
