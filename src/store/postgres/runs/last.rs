//! Combines concurrent requests for the last run of one job into one query. The answer to each edit has that run.

use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::{Semaphore, oneshot};

use crate::Result;
use chrono_flow_model::{JobId, Run};
use chrono_flow_platform::os::lock::Locked;

/// The longest wait for the end of the previous query.
const TURN_WAIT: Duration = Duration::from_millis(50);

/// The longest wait for the query of another caller. That may belong to a team whose threads are busy.
const ANSWER_WAIT: Duration = Duration::from_millis(200);

const GATHERED_MAX: usize = 200;

type Answer = Result<Vec<Run>>;

pub struct LastRuns {
    waiting: Mutex<Vec<(JobId, oneshot::Sender<Answer>)>>,
    turn: Semaphore,
}

impl LastRuns {
    pub fn new() -> LastRuns {
        LastRuns { waiting: Mutex::default(), turn: Semaphore::new(1) }
    }

    /// The result comes from a `query` that begins after this call.
    pub async fn of<F: Future<Output = Answer>>(&self, job: JobId, query: impl Fn(Vec<JobId>) -> F) -> Answer {
        let (caller, mut answer) = oneshot::channel();
        self.waiting.locked().push((job, caller));
        let answer = tokio::select! {
            biased;
            answer = &mut answer => Ok(answer),
            turn = tokio::time::timeout(TURN_WAIT, self.turn.acquire()) => {
                self.gather().await;
                self.answer_all(&query).await;
                drop(turn);
                tokio::time::timeout(ANSWER_WAIT, answer).await
            }
        };
        match answer {
            Ok(Ok(answer)) => answer,
            _ => query(vec![job]).await, // The caller that asked for all has given up, or is slow.
        }
    }

    /// Lets other tasks join as long as some do. The edits of one entry get their answers at the same time.
    async fn gather(&self) {
        let (count, mut known) = (|| self.waiting.locked().len(), 0);
        while (known + 1..GATHERED_MAX).contains(&count()) {
            known = count();
            tokio::task::yield_now().await;
        }
    }

    async fn answer_all<F: Future<Output = Answer>>(&self, query: impl Fn(Vec<JobId>) -> F) {
        let waiting = std::mem::take(&mut *self.waiting.locked());
        if !waiting.is_empty() {
            let found = query(waiting.iter().map(|(job, _)| *job).collect()).await;
            for (job, caller) in waiting {
                let its_own = |runs: &Vec<Run>| runs.iter().filter(|run| run.job_id == job).cloned().collect();
                let _ = caller.send(found.as_ref().map(its_own).map_err(Clone::clone));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;
    use chrono_flow_model::{RunId, RunState, Trigger, UnixMs};

    #[tokio::test(start_paused = true)]
    async fn callers_share_the_next_query_and_get_only_their_own_runs() {
        let (last, asked) = (LastRuns::new(), Mutex::new(Vec::new()));
        let query = |jobs: Vec<JobId>| {
            asked.locked().push(jobs.len());
            let run = |job| Run::blank(RunId::at(UnixMs(0), 0), job, Trigger::Manual, UnixMs(0), RunState::Failed);
            tokio::time::sleep(Duration::from_millis(5)).map(move |()| Ok(jobs.into_iter().map(run).collect()))
        };
        let answers = futures::future::join_all((0..9).map(|job| last.of(JobId(job), query))).await;
        assert!(answers.into_iter().flat_map(Result::unwrap).map(|run| run.job_id.0).eq(0..9));
        assert_eq!(last.of(JobId(3), query).await.unwrap().len(), 1);
        assert_eq!(*asked.locked(), [9, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_caller_that_stands_still_holds_up_no_other() {
        let last = LastRuns::new();
        let others_query = |_| async { Ok(Vec::new()) };
        let stuck = last.of(JobId(1), |_| std::future::pending());
        tokio::select! {
            biased;
            _ = stuck => unreachable!("its query has no end"),
            answer = tokio::time::timeout(Duration::from_secs(1), last.of(JobId(2), others_query)) => assert!(answer.is_ok()),
        }
    }
}
