-- The run that somebody started or cancelled.
ALTER TABLE audit ADD COLUMN run_id BLOB;
CREATE INDEX audit_of_run ON audit (run_id) WHERE run_id IS NOT NULL;
