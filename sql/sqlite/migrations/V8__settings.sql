-- The settings of the ledger, sealed with the cluster secret (PROTOCOL F8). Rows are added and deleted, but never changed. A row of the
-- kind `seal` lists the rows that belong together.
CREATE TABLE settings (
    id TEXT PRIMARY KEY,
    kind TEXT NOT NULL,
    name TEXT NOT NULL,
    sealed BLOB NOT NULL
) STRICT;

-- The mark that `chrono-flow restore` leaves for the next ledger (PROTOCOL A6). It is deleted when that ledger has resumed.
CREATE TABLE restored (
    -- In milliseconds since the Unix epoch.
    backup_at INTEGER PRIMARY KEY,
    is_on_hold INTEGER NOT NULL
) STRICT;
