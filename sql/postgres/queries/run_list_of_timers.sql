-- The runs with the keys $1 of the jobs $2 for the due times $3 on the days $4, without parts. It plans only for the partitions $5.
SELECT listed.*
FROM unnest($1::text[], $2::bigint[], $3::bigint[], $4::integer[]) AS wanted (key, job_id, due, day)
CROSS JOIN LATERAL (
    SELECT @run_columns
    FROM runs
    WHERE key = wanted.key AND job_id = wanted.job_id AND scheduled_at = wanted.due AND day = wanted.day AND day = ANY($5) AND part IS NULL
    OFFSET 0) AS listed
