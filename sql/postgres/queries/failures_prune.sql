-- Skips rows that a batch of runs is changing. To wait for them could be a deadlock.
DELETE FROM failures WHERE (job_id, state) IN (SELECT job_id, state FROM failures WHERE scheduled_at < $1 FOR UPDATE SKIP LOCKED)
