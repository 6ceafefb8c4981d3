-- ?1 to ?3 are those of job_list.sql, and ?4 is ?5 there.
SELECT count(*)
FROM jobs
WHERE (?1 IS NULL OR instr(lower(name), ?1) > 0)
    AND (?2 IS NULL OR is_enabled = ?2)
    AND (?3 IS NULL OR NOT EXISTS (
        SELECT 1 FROM json_each(?3) AS wanted
        WHERE NOT EXISTS (
            SELECT 1 FROM json_each(iif(json_valid(jobs.labels), jobs.labels, '{}')) AS label
            WHERE label.key = wanted.value ->> 0 AND label.value = ifnull(wanted.value ->> 1, label.value))))
    AND (?4 IS NULL OR substr(name, 1, length(?4)) = ?4);
