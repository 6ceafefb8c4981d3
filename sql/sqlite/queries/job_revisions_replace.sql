-- Sets the end of those revisions of the job ?1 that are no longer current: when the next one took effect. A deletion
-- ends immediately.
UPDATE job_revisions AS old
SET replaced_at = ifnull(
    (SELECT next.effective_from FROM job_revisions AS next WHERE next.job_id = old.job_id AND next.revision > old.revision
        ORDER BY next.revision LIMIT 1),
    old.effective_from)
WHERE replaced_at IS NULL AND job_id = ?1
    AND (spec IS NULL OR EXISTS (SELECT 1 FROM job_revisions AS next WHERE next.job_id = old.job_id AND next.revision > old.revision));
