-- Claims the database for the ledger $1, unless this ledger or a higher one has claimed it. Sets all lanes to $2.
UPDATE lanes SET ledger = $1, up_to = $2 WHERE ledger < $1
