-- The first part of the list in run_oldest_of_state.sql. A run of a backfill is as old as its end.
SELECT id, coalesce(finished_at, scheduled_at) AS scheduled_at, attempt, job_id, scheduled_at AS due
FROM runs INDEXED BY runs_backfill
WHERE backfill_id IS NOT NULL AND coalesce(finished_at, scheduled_at) >= ?2 AND (coalesce(finished_at, scheduled_at), attempt, id) > (?2, ?3, ?4)
