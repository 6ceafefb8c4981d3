SELECT run_count, (SELECT ifnull(sum(length(parts)), 0) FROM run_output) FROM meta;
