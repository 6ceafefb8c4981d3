-- $1: text in the name, in lower case · $2: is_enabled · $3: labels, as in the column · $6: a folder with its slash.
-- Null accepts everything. This is a single statement, so that page, total number and position come from the same
-- moment. If the page is empty, it returns a row without a job.
SELECT
    lane.ledger, lane.up_to, matching.total, page.id, page.revision, page.created_at, page.updated_at, page.effective_from, page.author,
    page.spec
FROM (SELECT ledger, up_to FROM lanes WHERE name = 'changes') AS lane
CROSS JOIN (
    SELECT count(*) AS total
    FROM jobs
    WHERE ($1::text IS NULL OR strpos(lower(name), $1) > 0)
        AND ($2::boolean IS NULL OR is_enabled = $2)
        AND ($3::text[] IS NULL OR labels @> $3)
        AND ($6::text IS NULL OR starts_with(name, $6))) AS matching
LEFT JOIN LATERAL (
    SELECT id, revision, created_at, updated_at, effective_from, author, spec::text AS spec
    FROM jobs
    WHERE ($1::text IS NULL OR strpos(lower(name), $1) > 0)
        AND ($2::boolean IS NULL OR is_enabled = $2)
        AND ($3::text[] IS NULL OR labels @> $3)
        AND ($6::text IS NULL OR starts_with(name, $6))
        AND id > $4
    ORDER BY id
    LIMIT $5) AS page ON true
ORDER BY page.id
