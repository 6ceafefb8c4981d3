-- Deletes the output of the oldest runs until it has $1 bytes, of at most $2 runs. Their rows get the reason $3. The id of a run begins
-- with its time.
WITH oldest AS (SELECT run_id, sum(octet_length(parts)) AS bytes FROM run_output GROUP BY run_id ORDER BY run_id LIMIT $2),
chosen AS MATERIALIZED (
    SELECT run_id, bytes FROM (SELECT run_id, bytes, sum(bytes) OVER (ORDER BY run_id) - bytes AS before FROM oldest) AS summed
    WHERE before < $1::bigint),
deleted AS (DELETE FROM run_output WHERE run_id = ANY (ARRAY(SELECT run_id FROM chosen))),
marked AS (UPDATE runs SET output_missing = $3 WHERE id = ANY (ARRAY(SELECT run_id FROM chosen)))
SELECT coalesce(sum(bytes), 0)::bigint FROM chosen
