-- The ids, to read the jobs one by one.
SELECT id FROM jobs WHERE id > $1 ORDER BY id LIMIT $2
