//! A restart of a worker keeps its runs.
