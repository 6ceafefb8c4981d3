SELECT ledger, number, record FROM (
    SELECT ledger, number, record FROM audit WHERE folder = $1 AND at_ms <= $2 ORDER BY at_ms DESC, ledger DESC, number DESC LIMIT $3
) AS earlier
UNION ALL
SELECT ledger, number, record FROM (
    SELECT ledger, number, record FROM audit WHERE folder = $1 AND at_ms > $2 ORDER BY at_ms, ledger, number LIMIT $3
) AS later
