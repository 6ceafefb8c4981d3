SELECT number, job_id, due_at, "trigger", key, owner, parameters FROM timers WHERE number > $1 ORDER BY number LIMIT $2
