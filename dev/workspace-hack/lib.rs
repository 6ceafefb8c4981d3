//! Has no code. Cargo.toml says why it exists.
