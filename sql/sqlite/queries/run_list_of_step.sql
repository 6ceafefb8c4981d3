-- The runs of one job in a flow, without parts.
SELECT @run_columns
FROM runs INDEXED BY runs_flow
WHERE flow_id = ?1 AND job_id = ?2 AND part IS NULL
