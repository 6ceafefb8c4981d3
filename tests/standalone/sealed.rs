//! The database has the settings.
