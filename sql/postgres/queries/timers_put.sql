INSERT INTO timers (number, job_id, due_at, "trigger", key, owner, parameters, ledger, ledger_index)
SELECT unnest($1), unnest($2), unnest($3), unnest($4), unnest($5), unnest($6), unnest($7), $8, $9
