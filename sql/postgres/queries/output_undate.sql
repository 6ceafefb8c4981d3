-- The same for their output.
WITH moved AS (DELETE FROM run_output WHERE day > -2147483648 AND run_id = ANY ($1) RETURNING run_id, "offset", parts)
INSERT INTO run_output (day, run_id, "offset", parts)
SELECT -2147483648, run_id, "offset", parts FROM moved
ON CONFLICT (run_id, "offset", day) DO UPDATE SET parts = excluded.parts
