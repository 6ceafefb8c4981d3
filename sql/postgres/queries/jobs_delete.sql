-- Deletes the jobs of these revisions.
DELETE FROM jobs
USING unnest($1::bigint[], $2::bigint[], $3::bigint[]) AS gone (id, revision, ledger_index)
WHERE jobs.id = gone.id AND (jobs.ledger, jobs.ledger_index, jobs.revision) <= ($4, gone.ledger_index, gone.revision)
