-- Merges the lists of the states $1. Each comes from its index in the right order, from below ($2, $8, $3) down to the
-- instant $4. $6 and $7 are the days of these instants, which select the partitions.
SELECT listed.*
FROM unnest($1::text[]) AS wanted (state)
CROSS JOIN LATERAL (
    SELECT @run_columns
    FROM runs
    WHERE state = wanted.state AND (scheduled_at, attempt, id) < ($2, $8, $3) AND scheduled_at >= $4 AND day <= $6 AND day >= $7
        -- Only with an equality on the day do the instants limit the scan of the index. The planner removes the OR.
        AND ($6 <> $7 OR day = $6)
    ORDER BY day DESC, runs.scheduled_at DESC, runs.attempt DESC, runs.id DESC
    LIMIT $5) AS listed
ORDER BY listed.scheduled_at DESC, listed.attempt DESC, listed.id DESC
LIMIT $5
