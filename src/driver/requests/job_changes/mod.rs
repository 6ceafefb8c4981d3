//! Writes changes of jobs to the ledger: `one` change, or `many` new jobs in their order.

mod many;
mod one;
