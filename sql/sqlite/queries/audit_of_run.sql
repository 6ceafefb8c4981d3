SELECT ledger, number, record FROM audit WHERE run_id = ?1 ORDER BY ledger, number LIMIT ?2;
