-- The runs of one job in a flow, without parts.
SELECT @run_columns
FROM runs
WHERE flow_id = $1 AND day IN ($3, -2147483648) AND job_id = $2 AND part IS NULL
