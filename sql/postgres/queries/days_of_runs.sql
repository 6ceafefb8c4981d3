-- Oldest first, with the total number of runs.
SELECT day, runs, (sum(runs) OVER ())::bigint FROM run_days ORDER BY day LIMIT 1
