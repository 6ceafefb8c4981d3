-- One part of a list, like run_list_of_job_and_state.sql, for all jobs.
SELECT @run_columns
FROM runs INDEXED BY runs_state
WHERE state = @state AND (scheduled_at, attempt, id) < (?1, ?5, ?2) AND scheduled_at >= ?3
