//! Imports from systemd.
