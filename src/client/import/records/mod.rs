//! Converts the jobs of programs that keep them as JSON or YAML. Pure.
//!
//! - `kubernetes`, `dkron`, `cronicle`: one for each program. `go`: the notations of programs in Go.

pub mod cronicle;
pub mod dkron;
mod go;
pub mod kubernetes;
