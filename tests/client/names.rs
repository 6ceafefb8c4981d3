//! Names that look the same, and text that must not reach a terminal raw.
