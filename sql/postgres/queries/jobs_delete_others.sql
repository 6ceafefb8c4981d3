-- Deletes jobs with ids in ($1, $2] that are not in $3, unless their position is later than ($4, $5). The time of their
-- deletion is unknown.
WITH gone AS (
    DELETE FROM jobs
    WHERE id > $1 AND id <= $2 AND id <> ALL($3) AND (ledger, ledger_index) <= ($4, $5)
    RETURNING id)
UPDATE job_revisions SET replaced_at = effective_from
FROM gone
WHERE job_revisions.job_id = gone.id AND job_revisions.replaced_at IS NULL
