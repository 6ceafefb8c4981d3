-- Deletes the job ?1 by its revision ?2, with the position (?3, ?4).
DELETE FROM jobs WHERE id = ?1 AND (ledger, ledger_index, revision) <= (?3, ?4, ?2);
