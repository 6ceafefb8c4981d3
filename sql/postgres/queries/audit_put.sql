-- An existing record comes from a transaction whose answer was lost.
INSERT INTO audit (ledger, number, record, run_id, folder, at_ms)
SELECT * FROM unnest($1, $2, $3, $4, $5, $6)
ON CONFLICT DO NOTHING
