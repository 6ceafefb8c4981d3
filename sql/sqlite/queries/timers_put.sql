INSERT INTO timers (number, job_id, due_at, "trigger", key, owner, parameters, ledger, ledger_index)
VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)
