INSERT OR IGNORE INTO audit (ledger, number, record, run_id, folder, at_ms) VALUES (?1, ?2, ?3, ?4, ?5, ?6);
