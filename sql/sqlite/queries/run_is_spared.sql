-- Whether the job ?1 exists, and has fewer than ?3 due times after ?2. It reads at most ?4 of their first runs.
SELECT EXISTS (SELECT 1 FROM jobs WHERE id = ?1) AND ?3 > (
    SELECT count(DISTINCT scheduled_at) FILTER (WHERE key IS NULL) + count(key) FROM (
        SELECT scheduled_at, key FROM runs INDEXED BY runs_job_state
        WHERE job_id = ?1 AND scheduled_at > ?2 AND part IS NULL AND retry_of IS NULL
        LIMIT ?4));
