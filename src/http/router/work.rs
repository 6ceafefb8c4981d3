//! Runs a handler on the threads of its team, and ends it when its client leaves. Limits the work for a request that changes nothing.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use futures::future::BoxFuture;

use crate::message::problem::Problem;
use crate::message::reply::Answer;
use crate::routes::route::Route;
use chrono_flow_model::ErrorCode;
use chrono_flow_model::budget::{Abandoned, Budget};
use chrono_flow_platform::os::team_threads::TeamThreads;

/// A few seconds of one processor. The preview of the densest schedule needs some thousand steps.
const STEPS_MAX: u64 = 2_000_000;

struct EndsBudget(Budget);

impl Drop for EndsBudget {
    fn drop(&mut self) {
        self.0.end();
    }
}

pub async fn on_threads(threads: Arc<TeamThreads>, route: &Route, answer: BoxFuture<'static, Answer>) -> Answer {
    // A change has no limit, because a client that waits must learn whether it was made.
    let only_reads = route.method == "GET" || route.pattern.ends_with("/preview");
    within(threads, Budget::new(if only_reads { STEPS_MAX } else { u64::MAX }), answer).await
}

async fn within(threads: Arc<TeamThreads>, budget: Budget, mut answer: BoxFuture<'static, Answer>) -> Answer {
    let _until_client_leaves = EndsBudget(budget.clone());
    let working = poll_fn(move |task| budget.run(|| answer.as_mut().poll(task)).unwrap_or_else(|Abandoned| Poll::Ready(Err(too_costly()))));
    threads.run(working).await
}

fn too_costly() -> Problem {
    let detail =
        "this request needs too much work, because calendars move very many runs. Ask for fewer jobs or runs, or for a shorter time";
    Problem::new(ErrorCode::TooCostly, detail)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::sync::oneshot;

    use super::*;
    use chrono_flow_model::budget::spend;

    fn endless(began: oneshot::Sender<()>, is_working: oneshot::Sender<()>) -> BoxFuture<'static, Answer> {
        async move {
            let _until_the_end = is_working;
            let _ = began.send(());
            loop {
                spend();
            }
        }
        .boxed()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn endless_work_ends_with_its_budget_or_when_its_client_leaves() {
        let answer = within(TeamThreads::new(), Budget::new(1_000), endless(oneshot::channel().0, oneshot::channel().0)).await;
        assert_eq!(answer.err().map(|problem| problem.code), Some("too_costly"));

        let (began, has_begun) = oneshot::channel();
        let (is_working, has_ended) = oneshot::channel();
        tokio::select! {
            _ = within(TeamThreads::new(), Budget::new(u64::MAX), endless(began, is_working)) => unreachable!("it has no end"),
            _ = has_begun => {}
        }
        assert!(has_ended.await.is_err());
    }
}
