INSERT INTO failures (job_id, state, scheduled_at)
SELECT * FROM unnest($1::bigint[], $2::text[], $3::bigint[])
ON CONFLICT (job_id, state) DO UPDATE SET scheduled_at = greatest(failures.scheduled_at, excluded.scheduled_at)
