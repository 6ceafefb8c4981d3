//! The database and the secret are a whole backup.
