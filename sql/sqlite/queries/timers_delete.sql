DELETE FROM timers WHERE number = ?1
