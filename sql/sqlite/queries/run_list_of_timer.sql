SELECT @run_columns
FROM runs INDEXED BY runs_key
WHERE key = ?1 AND job_id = ?2 AND scheduled_at = ?3 AND part IS NULL
