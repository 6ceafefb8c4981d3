-- Counts all jobs, using the index on names.
SELECT count(*) FROM jobs;
