-- Durations of deleted jobs.
DELETE FROM durations WHERE NOT EXISTS (SELECT FROM jobs WHERE jobs.id = durations.job_id)
