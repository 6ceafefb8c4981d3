//! Reads and writes the whole record, for a backup and a restore.
