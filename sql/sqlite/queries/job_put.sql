-- Makes a revision current, unless there is a later one.
INSERT INTO jobs (id, revision, created_at, updated_at, effective_from, author, ledger, ledger_index, name, is_enabled, labels, spec)
SELECT ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12
WHERE NOT EXISTS (
    SELECT 1 FROM job_revisions WHERE job_id = ?1 AND revision > ?2 AND (ledger, ledger_index) >= (?7, ?8))
ON CONFLICT (id) DO UPDATE
SET revision = excluded.revision, created_at = excluded.created_at, updated_at = excluded.updated_at,
    effective_from = excluded.effective_from, author = excluded.author, spec = excluded.spec, ledger = excluded.ledger,
    ledger_index = excluded.ledger_index, name = excluded.name, is_enabled = excluded.is_enabled, labels = excluded.labels
WHERE (jobs.ledger, jobs.ledger_index, jobs.revision) <= (excluded.ledger, excluded.ledger_index, excluded.revision);
