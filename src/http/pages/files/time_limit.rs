//! Limits the time for reading and writing documents.

use std::time::Duration;

use crate::message::problem::Problem;

/// The time limit of a plan or an export, including its wait for others.
const WORK_S_MAX: u64 = 20;

/// For work that changes nothing.
pub async fn in_time<T>(work: impl Future<Output = Result<T, Problem>>) -> Result<T, Problem> {
    let late = |_| Problem::unavailable(format!("this takes more than {WORK_S_MAX} s. Try again with fewer jobs, or use the command line"));
    tokio::time::timeout(Duration::from_secs(WORK_S_MAX), work).await.map_err(late)?
}
