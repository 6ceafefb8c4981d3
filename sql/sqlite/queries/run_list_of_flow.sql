-- The runs of a flow. The limit cuts off the parts with the highest numbers.
SELECT @run_columns
FROM runs INDEXED BY runs_flow
WHERE flow_id = ?1
ORDER BY part NULLS FIRST, attempt DESC
LIMIT ?2
