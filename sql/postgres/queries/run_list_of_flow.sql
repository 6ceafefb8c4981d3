-- The runs of a flow. The limit cuts off the parts with the highest numbers.
SELECT @run_columns
FROM runs
WHERE flow_id = $1 AND day IN ($3, -2147483648)
ORDER BY part NULLS FIRST, attempt DESC
LIMIT $2
