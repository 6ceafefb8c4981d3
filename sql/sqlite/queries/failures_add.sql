INSERT INTO failures (job_id, state, scheduled_at) VALUES (?1, ?2, ?3)
ON CONFLICT (job_id, state) DO UPDATE SET scheduled_at = max(scheduled_at, excluded.scheduled_at);
