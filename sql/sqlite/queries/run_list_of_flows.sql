-- The runs of the flows ?1, without parts. The inner query reads only the index.
SELECT @run_columns
FROM runs
WHERE id IN (SELECT id FROM runs INDEXED BY runs_flow WHERE flow_id IN (SELECT unhex(value, '-') FROM json_each(?1)) AND part IS NULL)
