-- The runs of the flows $1 on the days $2, without parts. Like run_list_at_times.sql, it plans only for the partitions $3.
SELECT listed.*
FROM unnest($1::uuid[], $2::integer[]) AS wanted (flow_id, day)
CROSS JOIN LATERAL (
    SELECT @run_columns
    FROM runs
    WHERE flow_id = wanted.flow_id AND day IN (wanted.day, -2147483648) AND day = ANY($3) AND part IS NULL
    OFFSET 0) AS listed
