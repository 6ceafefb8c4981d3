DELETE FROM failures WHERE scheduled_at < ?1;
