-- ?1: the states, as a JSON array.
SELECT DISTINCT job_id FROM failures WHERE state IN (SELECT value FROM json_each(?1)) AND job_id > ?2 ORDER BY job_id LIMIT ?3;
