-- Only a later position replaces a row. Rows that were just inserted have this position.
UPDATE runs
SET job_id = new.job_id, job_name = new.job_name, job_revision = new.job_revision, trigger = new.trigger, retry_of = new.retry_of,
    scheduled_at = new.scheduled_at, attempt = new.attempt, state = new.state, reason = new.reason, worker_id = new.worker_id,
    started_at = new.started_at, finished_at = new.finished_at, exit_code = new.exit_code, signal = new.signal, error = new.error,
    output_bytes = new.output_bytes, output_truncated = new.output_truncated, output_missing = new.output_missing,
    skipped_from = new.skipped_from, skipped_count = new.skipped_count, ledger = $30, ledger_index = new.ledger_index,
    decided_at = coalesce(new.decided_at, runs.decided_at), staged_at = coalesce(new.staged_at, runs.staged_at),
    -- A run that comes from a lost ledger has no key, and none of its given values. The row of a timer or of a backup has them.
    parameters = CASE WHEN new.key IS NULL AND runs.key IS NOT NULL OR runs.reason = 'unknown' AND runs.parameters IS NOT NULL
        THEN runs.parameters ELSE coalesce(new.parameters, runs.parameters) END,
    cpu_ms = coalesce(new.cpu_ms, runs.cpu_ms),
    memory_peak_bytes = coalesce(new.memory_peak_bytes, runs.memory_peak_bytes), flow = coalesce(new.flow, runs.flow),
    flow_id = coalesce(new.flow_id, runs.flow_id), part = coalesce(new.part, runs.part),
    moved_from = coalesce(new.moved_from, runs.moved_from), backfill_id = coalesce(new.backfill_id, runs.backfill_id),
    key = coalesce(new.key, runs.key)
FROM unnest(
    $1::integer[], $2::uuid[], $3::integer[], $4::bigint[], $5::text[], $6::bigint[], $7::text[], $8::uuid[], $9::bigint[],
    $10::bigint[], $11::text[], $12::text[], $13::text[], $14::bigint[], $15::bigint[], $16::integer[], $17::integer[], $18::text[],
    $19::bigint[], $20::boolean[], $21::text[], $22::bigint[], $23::bigint[], $24::bigint[], $25::bigint[], $26::bigint[],
    $27::text[], $28::bigint[], $29::bigint[], $31::text[], $32::uuid[], $33::bigint[], $34::bigint[], $35::uuid[], $36::text[]) AS new (
    day, id, output_day, job_id, job_name, job_revision, trigger, retry_of, scheduled_at, attempt, state, reason, worker_id, started_at,
    finished_at, exit_code, signal, error, output_bytes, output_truncated, output_missing, skipped_from, skipped_count, ledger_index,
    decided_at, staged_at, parameters, cpu_ms, memory_peak_bytes, flow, flow_id, part, moved_from, backfill_id, key)
JOIN runs AS old ON old.id = new.id AND old.day = new.day
WHERE runs.id = new.id AND runs.day = new.day AND (runs.ledger, runs.ledger_index) < ($30, new.ledger_index)
RETURNING runs.id, old.state, old.flow, old.backfill_id IS NOT NULL
