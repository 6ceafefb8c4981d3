-- One part of the list of all runs after (?2, ?3, ?4), oldest first. See run_list_of_job_and_state.sql.
SELECT id, scheduled_at, attempt, job_id, scheduled_at AS due
FROM runs INDEXED BY runs_state
WHERE state = @state AND backfill_id IS NULL AND (scheduled_at, attempt, id) > (?2, ?3, ?4)
