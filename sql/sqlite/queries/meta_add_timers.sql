UPDATE meta SET timers_up_to = ?1
