//! Costs as ratios: `throughput`, `lateness` and `history` beside bare loops, `rest` and `writes` beside `etcd`, and `stuck` beside a
//! promise.

mod etcd;
pub mod history;
pub mod lateness;
pub mod rest;
pub mod stuck;
pub mod throughput;
pub mod writes;
