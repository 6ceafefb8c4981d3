DELETE FROM failures
USING unnest($1::bigint[], $2::bigint[]) AS success (job_id, scheduled_at)
WHERE failures.job_id = success.job_id AND failures.scheduled_at < success.scheduled_at
