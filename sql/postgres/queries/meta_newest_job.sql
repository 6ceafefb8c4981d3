-- Also reads the tables, because somebody may have filled them by hand.
SELECT greatest(newest_job, (SELECT max(id) FROM jobs), (SELECT max(job_id) FROM job_revisions)) FROM meta
