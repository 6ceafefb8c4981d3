DELETE FROM timers WHERE number = ANY($1)
