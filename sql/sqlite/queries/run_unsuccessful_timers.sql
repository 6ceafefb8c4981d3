-- The first condition is that of the index `runs_unsuccessful`.
SELECT DISTINCT job_id, scheduled_at, key
FROM runs INDEXED BY runs_unsuccessful
WHERE key IS NOT NULL AND (state <> 'succeeded' OR reason IN ('flow_lost', 'rolled_back')) AND (job_id, scheduled_at, key) > (?1, ?2, ?3)
ORDER BY job_id, scheduled_at, key
LIMIT ?4
