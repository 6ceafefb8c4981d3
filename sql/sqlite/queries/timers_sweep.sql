-- Deletes at most ?4 rows of the jobs ?1, and from before the position (?2, ?3). It is rare, so it has no index.
DELETE FROM timers
WHERE number IN (SELECT number FROM timers WHERE job_id IN (SELECT value FROM json_each(?1)) OR (ledger, ledger_index) < (?2, ?3) LIMIT ?4)
