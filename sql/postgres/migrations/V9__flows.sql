-- The place of a run in its flow, as a JSON object. NULL: it belongs to none.
ALTER TABLE runs ADD COLUMN flow TEXT;

-- Copied out of `flow`, for the index. Only the parts of a fan-out have `part`.
ALTER TABLE runs ADD COLUMN flow_id UUID;
ALTER TABLE runs ADD COLUMN part BIGINT;
CREATE INDEX runs_flow ON runs (flow_id, job_id, part) WHERE flow_id IS NOT NULL;
