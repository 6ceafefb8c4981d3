-- The page that contains the offset ?2, and all following ones.
SELECT "offset", parts
FROM run_output
WHERE run_id = ?1
    AND "offset" >= ifnull((SELECT max("offset") FROM run_output WHERE run_id = ?1 AND "offset" <= ?2), ?2)
ORDER BY "offset";
