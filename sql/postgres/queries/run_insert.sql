-- Inserts rows of new runs. If all rows have the same value in a column with `coalesce`, its array needs only one.
-- In FROM, `unnest` would first store each array as a table.
INSERT INTO runs (
    day, id, output_day, job_id, job_name, job_revision, trigger, retry_of, scheduled_at, attempt, state, reason, worker_id,
    started_at, finished_at, exit_code, signal, error, output_bytes, output_truncated, output_missing, skipped_from, skipped_count,
    ledger_index, decided_at, staged_at, parameters, cpu_ms, memory_peak_bytes, flow, flow_id, part, moved_from, backfill_id, key, ledger)
SELECT
    coalesce(day, $1[1]), id, coalesce(output_day, $3[1]), job_id, job_name, coalesce(job_revision, $6[1]), coalesce(trigger, $7[1]),
    retry_of, scheduled_at, coalesce(attempt, $10[1]), coalesce(state, $11[1]), reason, worker_id, started_at, finished_at, exit_code,
    signal, error, coalesce(output_bytes, $19[1]), coalesce(output_truncated, $20[1]), output_missing, skipped_from, skipped_count,
    coalesce(ledger_index, $24[1]), decided_at, staged_at, parameters, cpu_ms, memory_peak_bytes, flow, flow_id, part, moved_from,
    backfill_id, key, $30
FROM (
    SELECT
        unnest($1) AS day, unnest($2) AS id, unnest($3) AS output_day, unnest($4) AS job_id, unnest($5) AS job_name,
        unnest($6) AS job_revision, unnest($7) AS trigger, unnest($8) AS retry_of, unnest($9) AS scheduled_at, unnest($10) AS attempt,
        unnest($11) AS state, unnest($12) AS reason, unnest($13) AS worker_id, unnest($14) AS started_at, unnest($15) AS finished_at,
        unnest($16) AS exit_code, unnest($17) AS signal, unnest($18) AS error, unnest($19) AS output_bytes,
        unnest($20) AS output_truncated, unnest($21) AS output_missing, unnest($22) AS skipped_from, unnest($23) AS skipped_count,
        unnest($24) AS ledger_index, unnest($25) AS decided_at, unnest($26) AS staged_at, unnest($27) AS parameters,
        unnest($28) AS cpu_ms, unnest($29) AS memory_peak_bytes, unnest($31) AS flow, unnest($32) AS flow_id, unnest($33) AS part,
        unnest($34) AS moved_from, unnest($35) AS backfill_id, unnest($36) AS key) AS new
