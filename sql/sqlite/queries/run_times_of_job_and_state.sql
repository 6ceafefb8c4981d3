-- The newest ?5 due times from ?3 to before ?4, without those that a calendar has skipped.
SELECT DISTINCT scheduled_at
FROM runs INDEXED BY runs_job_state
WHERE job_id = ?1 AND state = ?2 AND scheduled_at >= ?3 AND scheduled_at < ?4 AND (?2 <> 'skipped' OR reason IS NOT 'calendar')
ORDER BY scheduled_at DESC
LIMIT ?5
