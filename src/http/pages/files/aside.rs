//! Limits the work of reading and writing documents.

use std::time::Duration;

use tokio::sync::Semaphore;

use crate::message::problem::Problem;

/// The time limit of a plan or an export, including its wait for others.
const WORK_S_MAX: u64 = 20;
/// At most this many threads of this process work on documents at once.
static THREADS: Semaphore = Semaphore::const_new(2);

/// Runs pure work on another thread. It keeps its place until it ends, even if its caller has given up.
pub async fn aside<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Problem> {
    let place = THREADS.acquire().await.map_err(Problem::internal)?;
    let working = tokio::task::spawn_blocking(move || {
        let _place = place;
        work()
    });
    working.await.map_err(Problem::internal)
}

/// For work that changes nothing.
pub async fn in_time<T>(work: impl Future<Output = Result<T, Problem>>) -> Result<T, Problem> {
    let late = |_| Problem::unavailable(format!("this takes more than {WORK_S_MAX} s. Try again with fewer jobs, or use the command line"));
    tokio::time::timeout(Duration::from_secs(WORK_S_MAX), work).await.map_err(late)?
}
