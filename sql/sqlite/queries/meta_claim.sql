-- Claims the file for the ledger ?1, unless this ledger or a higher one has claimed it. Sets all lanes to ?2.
UPDATE meta SET ledger = ?1, changes_up_to = ?2, runs_up_to = ?2, timers_up_to = ?2 WHERE ledger < ?1;
