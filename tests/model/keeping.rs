//! Runs that outlive their worker (PROTOCOL E6, D3).
