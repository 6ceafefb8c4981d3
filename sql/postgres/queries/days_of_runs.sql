-- The oldest day, the total number of runs, the end of the oldest undated run, and the newest day. `UNDATED` comes after all others.
SELECT day, runs, (sum(runs) OVER ())::bigint, (SELECT min(coalesce(finished_at, scheduled_at)) FROM runs WHERE day = -2147483648),
    max(day) OVER ()
FROM run_days
ORDER BY day = -2147483648, day
LIMIT 1
