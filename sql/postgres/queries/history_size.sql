SELECT (SELECT coalesce(sum(runs), 0) FROM run_days)::bigint, (SELECT coalesce(sum(octet_length(parts)), 0) FROM run_output)::bigint
