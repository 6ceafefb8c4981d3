-- Deletes the runs $1 of the days $2, and returns the time that counts for the age of each.
DELETE FROM runs WHERE day = ANY ($2) AND id = ANY ($1)
RETURNING id, output_day, day, CASE WHEN day = -2147483648 THEN coalesce(finished_at, scheduled_at) ELSE scheduled_at END
