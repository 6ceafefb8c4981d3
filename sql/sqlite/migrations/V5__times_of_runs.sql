-- When the leader decided about a run, and when it sent the run to its worker. NULL: not known.
ALTER TABLE runs ADD COLUMN decided_at INTEGER;
ALTER TABLE runs ADD COLUMN staged_at INTEGER;
