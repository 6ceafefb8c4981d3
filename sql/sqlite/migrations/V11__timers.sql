-- The position of the lane of timers (PROTOCOL F9).
ALTER TABLE meta ADD COLUMN timers_up_to INTEGER NOT NULL DEFAULT 0;

-- The timers and deliveries that have not ended. Only a new ledger reads them. They are added in the order of their numbers.
CREATE TABLE timers (
    number INTEGER PRIMARY KEY,
    job_id INTEGER NOT NULL,
    due_at INTEGER NOT NULL,
    ledger INTEGER NOT NULL,
    ledger_index INTEGER NOT NULL,
    "trigger" TEXT NOT NULL,
    key TEXT NOT NULL,
    owner TEXT NOT NULL,
    -- A JSON object. NULL: it has none.
    parameters TEXT
) STRICT;

-- The key of the timer or delivery that a run belongs to. Other runs are in neither index.
ALTER TABLE runs ADD COLUMN key TEXT;
CREATE INDEX runs_key ON runs (key, job_id, scheduled_at) WHERE key IS NOT NULL;
CREATE INDEX runs_unsuccessful ON runs (job_id, scheduled_at, key)
WHERE key IS NOT NULL AND (state <> 'succeeded' OR reason IN ('flow_lost', 'rolled_back'));
