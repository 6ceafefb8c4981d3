//! One server takes workers.
