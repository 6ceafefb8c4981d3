-- Durations of deleted jobs.
DELETE FROM durations WHERE NOT EXISTS (SELECT 1 FROM jobs WHERE jobs.id = durations.job_id);
