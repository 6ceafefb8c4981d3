SELECT @run_columns
FROM runs
WHERE id = $1 AND day IN ($2, -2147483648)
