DELETE FROM failures WHERE job_id = ?1 AND scheduled_at < ?2;
