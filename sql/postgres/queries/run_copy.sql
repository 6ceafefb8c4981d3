-- Inserts many rows of new runs. The columns have the order of the parameters in run_insert.sql.
COPY runs (
    day, id, output_day, job_id, job_name, job_revision, trigger, retry_of, scheduled_at, attempt, state, reason, worker_id,
    started_at, finished_at, exit_code, signal, error, output_bytes, output_truncated, output_missing, skipped_from, skipped_count,
    ledger_index, decided_at, staged_at, parameters, cpu_ms, memory_peak_bytes, ledger, flow, flow_id, part, moved_from, backfill_id)
FROM STDIN (FORMAT binary)
