SELECT DISTINCT job_id FROM failures WHERE state = ANY ($1) AND job_id > $2 ORDER BY job_id LIMIT $3
