//! Tests of all importers. `samples` has complete records of each program, and `properties` changes them at random.

mod properties;
pub mod samples;
