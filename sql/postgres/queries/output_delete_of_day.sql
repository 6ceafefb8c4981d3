-- Deletes output in other days that belongs to runs of the day $1.
DELETE FROM run_output
USING runs
WHERE runs.day = $1 AND runs.output_day <> runs.day AND run_output.day = runs.output_day AND run_output.run_id = runs.id
