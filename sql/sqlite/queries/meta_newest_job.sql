-- Also reads the tables, because somebody may have filled them by hand.
SELECT max(newest_job, ifnull((SELECT max(id) FROM jobs), 0), ifnull((SELECT max(job_id) FROM job_revisions), 0)) FROM meta;
