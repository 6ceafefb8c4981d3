-- The job ?1 is gone, and the time of its deletion is unknown.
UPDATE job_revisions SET replaced_at = effective_from WHERE job_id = ?1 AND replaced_at IS NULL;
