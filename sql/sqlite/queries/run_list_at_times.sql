-- The runs of the jobs that ?1 lists under each due time, without parts and without the ids ?3. The inner query reads only indexes.
-- It needs one search for each state. Most of the states ?2 are rare, so it takes only those that occur from ?4 to ?5.
SELECT @run_columns
FROM runs
WHERE part IS NULL AND id IN (
    SELECT listed.id
    FROM json_each(?1) AS due
    CROSS JOIN json_each(due.value) AS job
    CROSS JOIN runs AS listed INDEXED BY runs_job_state
    WHERE listed.job_id = job.value AND listed.scheduled_at = CAST(due.key AS INTEGER)
        AND listed.state IN (
            SELECT states.value FROM json_each(?2) AS states
            WHERE EXISTS (SELECT 1 FROM runs INDEXED BY runs_state WHERE state = states.value AND scheduled_at BETWEEN ?4 AND ?5))
        AND listed.id NOT IN (SELECT unhex(value, '-') FROM json_each(?3)))
