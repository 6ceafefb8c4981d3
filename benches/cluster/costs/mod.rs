//! Costs as ratios: `throughput`, `lateness` and `history` beside bare loops, `rest`, `writes` and `timers` beside `etcd`, and `stuck`
//! beside a promise.

mod etcd;
pub mod footprint;
pub mod history;
pub mod lateness;
pub mod rest;
pub mod stuck;
pub mod throughput;
pub mod timers;
pub mod writes;
