-- One part of a list, for one state. UNION ALL combines the parts, and SQLite merges them row by row with a common order
-- and limit. @state stands for the name of a state. Begins below (?1, ?5, ?2), and ends at the instant ?3.
SELECT @run_columns
FROM runs INDEXED BY runs_job_state
WHERE job_id = ?6 AND state = @state AND (scheduled_at, attempt, id) < (?1, ?5, ?2) AND scheduled_at >= ?3
