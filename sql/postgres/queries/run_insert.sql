-- Inserts rows of new runs. In FROM, `unnest` would first store each array as a table.
INSERT INTO runs (
    day, id, output_day, job_id, job_name, job_revision, trigger, retry_of, scheduled_at, attempt, state, reason, worker_id,
    started_at, finished_at, exit_code, signal, error, output_bytes, output_truncated, output_missing, skipped_from, skipped_count,
    ledger_index, decided_at, staged_at, parameters, cpu_ms, memory_peak_bytes, flow, flow_id, part, moved_from, backfill_id, ledger)
SELECT
    unnest($1::integer[]), unnest($2::uuid[]), unnest($3::integer[]), unnest($4::bigint[]), unnest($5::text[]), unnest($6::bigint[]),
    unnest($7::text[]), unnest($8::uuid[]), unnest($9::bigint[]), unnest($10::bigint[]), unnest($11::text[]), unnest($12::text[]),
    unnest($13::text[]), unnest($14::bigint[]), unnest($15::bigint[]), unnest($16::integer[]), unnest($17::integer[]),
    unnest($18::text[]), unnest($19::bigint[]), unnest($20::boolean[]), unnest($21::text[]), unnest($22::bigint[]),
    unnest($23::bigint[]), unnest($24::bigint[]), unnest($25::bigint[]), unnest($26::bigint[]), unnest($27::text[]),
    unnest($28::bigint[]), unnest($29::bigint[]), unnest($31::text[]), unnest($32::uuid[]), unnest($33::bigint[]),
    unnest($34::bigint[]), unnest($35::uuid[]), $30
