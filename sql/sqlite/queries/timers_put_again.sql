-- Follows timers_put.sql, for rows that may exist.
ON CONFLICT (number) DO UPDATE
SET job_id = excluded.job_id, due_at = excluded.due_at, "trigger" = excluded."trigger", key = excluded.key, owner = excluded.owner,
    parameters = excluded.parameters, ledger = excluded.ledger, ledger_index = excluded.ledger_index
WHERE (timers.ledger, timers.ledger_index) < (excluded.ledger, excluded.ledger_index)
