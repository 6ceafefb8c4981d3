-- $1 is sorted.
-- Skips the rows that would not change. That is usual for short commands, which are the ones that run most often.
INSERT INTO durations (job_id, usual_ms)
SELECT * FROM unnest($1::bigint[], $2::bigint[]) AS new (job_id, ms)
WHERE NOT EXISTS (
    SELECT FROM durations WHERE job_id = new.job_id AND job_id BETWEEN $1[1] AND $1[cardinality($1)] AND new.ms - usual_ms BETWEEN 0 AND 7)
ORDER BY job_id
ON CONFLICT (job_id) DO UPDATE SET usual_ms = (7 * durations.usual_ms + excluded.usual_ms) / 8
