UPDATE runs
SET job_id = ?2, job_name = ?3, job_revision = ?4, "trigger" = ?5, retry_of = ?6, scheduled_at = ?7, attempt = ?8, state = ?9,
    reason = ?10, worker_id = ?11, started_at = ?12, finished_at = ?13, exit_code = ?14, signal = ?15, error = ?16, output_bytes = ?17,
    output_truncated = ?18, output_missing = ?19, skipped_from = ?20, skipped_count = ?21, ledger = ?22, ledger_index = ?23,
    decided_at = coalesce(?24, decided_at), staged_at = coalesce(?25, staged_at),
    -- A run that comes from a lost ledger has no key, and none of its given values. The row of a timer or of a backup has them.
    parameters = CASE WHEN ?34 IS NULL AND key IS NOT NULL OR reason = 'unknown' AND parameters IS NOT NULL THEN parameters
        ELSE coalesce(?26, parameters) END,
    cpu_ms = coalesce(?27, cpu_ms), memory_peak_bytes = coalesce(?28, memory_peak_bytes), flow = coalesce(?29, flow),
    flow_id = coalesce(?30, flow_id), part = coalesce(?31, part), moved_from = coalesce(?32, moved_from),
    backfill_id = coalesce(?33, backfill_id), key = coalesce(?34, key)
WHERE id = ?1 AND (ledger, ledger_index) < (?22, ?23);
