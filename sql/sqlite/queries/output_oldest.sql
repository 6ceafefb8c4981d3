-- The id of a run begins with its time.
SELECT run_id, sum(length(parts)) FROM run_output GROUP BY run_id ORDER BY run_id LIMIT ?1;
