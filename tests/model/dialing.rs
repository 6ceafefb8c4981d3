//! Orders over connections that the worker makes (PROTOCOL C8).
