-- Deletes jobs with ids in (?1, ?2] that are not in the JSON array ?3, unless their position is later than (?4, ?5).
DELETE FROM jobs
WHERE id > ?1 AND id <= ?2 AND id NOT IN (SELECT value FROM json_each(?3)) AND (ledger, ledger_index) <= (?4, ?5)
RETURNING id;
