SELECT ledger, changes_up_to, runs_up_to, timers_up_to FROM meta;
