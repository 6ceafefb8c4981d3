-- The run that somebody started or cancelled.
ALTER TABLE audit ADD COLUMN run_id UUID;
CREATE INDEX audit_of_run ON audit (run_id) WHERE run_id IS NOT NULL;

-- The folder that somebody changed, and the time of the record.
ALTER TABLE audit ADD COLUMN folder TEXT;
ALTER TABLE audit ADD COLUMN at_ms BIGINT;
CREATE INDEX audit_of_folder ON audit (folder, at_ms, ledger, number) WHERE folder IS NOT NULL;
