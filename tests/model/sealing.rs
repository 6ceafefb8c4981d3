//! Settings in the database (PROTOCOL F8).
