-- ?1: text in the name, in lower case · ?2: is_enabled · ?3: labels, as JSON [[name, value or null], …] · ?5: a folder with its
-- slash. Null accepts everything.
SELECT id, revision, created_at, updated_at, effective_from, author, spec
FROM jobs
WHERE (?1 IS NULL OR instr(lower(name), ?1) > 0)
    AND (?2 IS NULL OR is_enabled = ?2)
    AND (?3 IS NULL OR NOT EXISTS (
        SELECT 1 FROM json_each(?3) AS wanted
        WHERE NOT EXISTS (
            SELECT 1 FROM json_each(iif(json_valid(jobs.labels), jobs.labels, '{}')) AS label
            WHERE label.key = wanted.value ->> 0 AND label.value = ifnull(wanted.value ->> 1, label.value))))
    AND id > ?4
    AND (?5 IS NULL OR substr(name, 1, length(?5)) = ?5)
ORDER BY id;
