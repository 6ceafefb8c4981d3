//! Creates the processes of runs.
//!
//! - `command` and `scripts` prepare a job for execve(2). `keeper` is the parent of one run, and `spawn` creates its process.
//! - `credentials` changes its user, and `cgroup` enforces its limits. `meter` measures its processor time and its memory.
//! - `values` gives it a file for its values, and reads that at the end.

pub mod cgroup;
pub mod command;
pub mod credentials;
pub mod keeper;
mod meter;
pub mod scripts;
pub mod spawn;
pub mod values;
