//! A restart keeps the runs.
