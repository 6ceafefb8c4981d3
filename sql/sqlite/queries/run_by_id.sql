SELECT @run_columns
FROM runs
WHERE id = ?1
