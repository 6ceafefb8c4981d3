-- For a write that does not move the lane. Several can run at the same time.
SELECT ledger, up_to FROM lanes WHERE name = $1 FOR SHARE
