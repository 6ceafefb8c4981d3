-- The row of `meta` as a backup has it.
SELECT cluster_id, newest_job, (SELECT max(ledger) FROM lanes), (SELECT coalesce(sum(runs), 0)::bigint FROM run_days) FROM meta
