-- Makes revisions current, unless there are later ones. $11 has the labels, as JSON arrays of the column's elements.
-- OFFSET keeps the lookup in the index. As a join, it reads all revisions for each batch.
INSERT INTO jobs (id, revision, created_at, updated_at, effective_from, author, spec, ledger_index, name, is_enabled, labels, ledger)
SELECT
    new.id, new.revision, new.created_at, new.updated_at, new.effective_from, new.author, new.spec::json, new.ledger_index, new.name,
    new.is_enabled, ARRAY(SELECT json_array_elements_text(new.labels::json)), $12
FROM unnest(
    $1::bigint[], $2::bigint[], $3::bigint[], $4::bigint[], $5::bigint[], $6::text[], $7::text[], $8::bigint[], $9::text[],
    $10::boolean[], $11::text[]) AS new (
    id, revision, created_at, updated_at, effective_from, author, spec, ledger_index, name, is_enabled, labels)
WHERE NOT EXISTS (
    SELECT 1 FROM job_revisions AS later
    WHERE later.job_id = new.id AND later.revision > new.revision AND (later.ledger, later.ledger_index) >= ($12, new.ledger_index)
    OFFSET 0)
ON CONFLICT (id) DO UPDATE
SET revision = excluded.revision, created_at = excluded.created_at, updated_at = excluded.updated_at,
    effective_from = excluded.effective_from, author = excluded.author, spec = excluded.spec, ledger = excluded.ledger,
    ledger_index = excluded.ledger_index, name = excluded.name, is_enabled = excluded.is_enabled, labels = excluded.labels
WHERE (jobs.ledger, jobs.ledger_index, jobs.revision) <= (excluded.ledger, excluded.ledger_index, excluded.revision)
