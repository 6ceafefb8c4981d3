-- The runs with the key $1 of the jobs $2 to $3, in the states $4. Begins below ($5, $6, $7), and ends at the instant $8.
SELECT @run_columns
FROM runs
WHERE key = $1 AND job_id BETWEEN $2 AND $3 AND state = ANY($4) AND (scheduled_at, attempt, id) < ($5, $6, $7) AND scheduled_at >= $8
ORDER BY scheduled_at DESC, attempt DESC, id DESC
LIMIT $9
