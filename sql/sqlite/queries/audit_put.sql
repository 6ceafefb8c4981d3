INSERT OR IGNORE INTO audit (ledger, number, record, run_id) VALUES (?1, ?2, ?3, ?4);
