-- The parameters of a run, as a JSON object. NULL: it had none.
ALTER TABLE runs ADD COLUMN parameters TEXT;

-- The processor time of a run, and the peak memory of its largest process. NULL: not known.
ALTER TABLE runs ADD COLUMN cpu_ms INTEGER;
ALTER TABLE runs ADD COLUMN memory_peak_bytes INTEGER;

-- The attempts of one fire share their instant, and their ids have no order. So lists are sorted by attempt before id.
DROP INDEX runs_job_state;
DROP INDEX runs_state;
CREATE INDEX runs_job_state ON runs (job_id, state, scheduled_at DESC, attempt DESC, id DESC);
CREATE INDEX runs_state ON runs (state, scheduled_at DESC, attempt DESC, id DESC);
