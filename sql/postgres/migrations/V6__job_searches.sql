-- Jobs that have a run with this state, and no later run that succeeded. Successes and skipped runs have no rows. This finds jobs by the
-- state of their last run. Runs are recorded in any order, so there can be too many rows, but never too few.
CREATE TABLE failures (
    job_id BIGINT NOT NULL,
    state TEXT NOT NULL,
    -- When the newest of these runs was due.
    scheduled_at BIGINT NOT NULL,
    PRIMARY KEY (job_id, state)
) WITH (fillfactor = 80);
INSERT INTO failures (job_id, state, scheduled_at)
SELECT job_id, state, max(scheduled_at) FROM runs WHERE state NOT IN ('succeeded', 'skipped') GROUP BY job_id, state;
