//! A backup moves one server into a cluster, and back.
