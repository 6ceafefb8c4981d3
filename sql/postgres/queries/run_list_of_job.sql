-- Like run_list.sql, for the job $9.
SELECT listed.*
FROM unnest($1::text[]) AS wanted (state)
CROSS JOIN LATERAL (
    SELECT @run_columns
    FROM runs
    WHERE job_id = $9 AND state = wanted.state AND (scheduled_at, attempt, id) < ($2, $8, $3) AND scheduled_at >= $4
        AND day <= $6 AND day >= $7 AND ($6 <> $7 OR day = $6)
    ORDER BY day DESC, runs.scheduled_at DESC, runs.attempt DESC, runs.id DESC
    LIMIT $5) AS listed
ORDER BY listed.scheduled_at DESC, listed.attempt DESC, listed.id DESC
LIMIT $5
