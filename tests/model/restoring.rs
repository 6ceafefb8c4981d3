//! A ledger that begins from a backup (PROTOCOL A6).
