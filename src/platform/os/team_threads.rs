//! The threads on which the requests of one team do their work.
//!
//! A handler can calculate for seconds between two waits. On the threads of a runtime, that would hold up all connections. Here it holds
//! up only its own team, and the operating system shares the processors between teams. A team without work has no thread.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::{Arc, LazyLock, Mutex, OnceLock};
use std::task::{Context, Wake, Waker};

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinHandle;

use super::lock::Locked;

/// A team has half of the processors. It has at least two threads, so that one slow request does not stop its others.
pub static THREADS_MAX: LazyLock<usize> = LazyLock::new(|| (std::thread::available_parallelism().map_or(1, usize::from) / 2).max(2));

thread_local! {
    /// The team for which this thread works now.
    static CURRENT: RefCell<Option<Arc<TeamThreads>>> = const { RefCell::new(None) };
}

pub struct TeamThreads {
    /// Lends its threads for blocking work.
    runtime: Handle,
    queue: Mutex<Queue>,
    searches: Arc<Semaphore>,
    database: OnceLock<Arc<Semaphore>>,
}

#[derive(Default)]
struct Queue {
    tasks: VecDeque<Arc<Task>>,
    /// The threads that are emptying `tasks`.
    threads: usize,
}

impl TeamThreads {
    /// Must be called in a runtime.
    pub fn new() -> Arc<TeamThreads> {
        Arc::new(TeamThreads {
            runtime: Handle::current(),
            queue: Mutex::default(),
            searches: Arc::new(Semaphore::new(1)),
            database: OnceLock::new(),
        })
    }

    /// Does the work on these threads. Dropping the result drops the work, and a panic of the work is one of the caller.
    pub async fn run<T: Send + 'static>(self: Arc<Self>, work: impl Future<Output = T> + Send + 'static) -> T {
        let (sender, receiver) = oneshot::channel();
        let work = async move {
            let _ = sender.send(AssertUnwindSafe(work).catch_unwind().await);
        };
        let task = Arc::new(Task { team: self, state: Mutex::new(State::Asleep(work.boxed())) });
        task.wake_by_ref();
        let _until_dropped = EndsTask(task);
        match receiver.await.expect("only `EndsTask` drops work before its result") {
            Ok(result) => result,
            Err(panic) => resume_unwind(panic),
        }
    }

    fn push(self: &Arc<Self>, task: Arc<Task>) {
        let mut queue = self.queue.locked();
        queue.tasks.push_back(task);
        if queue.threads < *THREADS_MAX {
            queue.threads += 1;
            drop(queue);
            let team = self.clone();
            self.runtime.spawn_blocking(move || team.work());
        }
    }

    fn work(self: Arc<Self>) {
        CURRENT.set(Some(self.clone()));
        while let Some(task) = self.next_task() {
            task.poll();
        }
        CURRENT.set(None);
    }

    /// None tells the thread to leave. It is counted out under the same lock, so that no new task is left without a thread.
    fn next_task(&self) -> Option<Arc<Task>> {
        let mut queue = self.queue.locked();
        let task = queue.tasks.pop_front();
        if task.is_none() {
            queue.threads -= 1;
        }
        task
    }
}

/// On a thread of a team: its one turn for a search of the whole ledger.
pub fn turn_for_searches() -> Option<Arc<Semaphore>> {
    CURRENT.with_borrow(|team| team.as_ref().map(|team| team.searches.clone()))
}

/// On a thread of a team: its own places at the database, of which it has `count`. A request keeps its place while it waits for a thread,
/// so a busy team must not have all.
pub fn places_at_database(count: usize) -> Option<Arc<Semaphore>> {
    CURRENT.with_borrow(|team| Some(team.as_ref()?.database.get_or_init(|| Arc::new(Semaphore::new(count))).clone()))
}

/// Like `tokio::spawn`, but the work stays on the threads of the current team.
pub fn spawn<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    match CURRENT.with_borrow(Option::clone) {
        Some(team) => tokio::spawn(team.run(work)),
        None => tokio::spawn(work),
    }
}

struct Task {
    team: Arc<TeamThreads>,
    state: Mutex<State>,
}

enum State {
    Asleep(BoxFuture<'static, ()>),
    Queued(BoxFuture<'static, ()>),
    /// A thread has the work. If it is woken meanwhile, it goes to the end of the queue afterwards.
    Running {
        is_woken: bool,
    },
    Ended,
}

impl Task {
    fn poll(self: Arc<Self>) {
        let mut state = self.state.locked();
        let State::Queued(mut work) = std::mem::replace(&mut *state, State::Ended) else { return };
        *state = State::Running { is_woken: false };
        drop(state);

        if work.as_mut().poll(&mut Context::from_waker(&Waker::from(self.clone()))).is_ready() {
            return;
        }

        let mut state = self.state.locked();
        let State::Running { is_woken } = *state else {
            // The caller has left. Dropping the work may wake this task, so the lock goes first.
            return drop(state);
        };
        *state = State::Asleep(work);
        drop(state);
        if is_woken {
            self.wake();
        }
    }
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        let mut state = self.state.locked();
        match std::mem::replace(&mut *state, State::Ended) {
            State::Asleep(work) => {
                *state = State::Queued(work);
                drop(state);
                self.team.push(self.clone());
            }
            State::Running { .. } => *state = State::Running { is_woken: true },
            unchanged => *state = unchanged,
        }
    }
}

struct EndsTask(Arc<Task>);

impl Drop for EndsTask {
    fn drop(&mut self) {
        let state = std::mem::replace(&mut *self.0.state.locked(), State::Ended);
        // Outside of the lock, as in `poll`.
        drop(state);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn a_team_that_blocks_all_its_threads_holds_up_only_itself() {
        let busy = TeamThreads::new();
        let mut blocked = Vec::new();
        for _ in 0..*THREADS_MAX {
            let (began, has_begun) = oneshot::channel();
            let (release, is_released) = mpsc::channel::<()>();
            tokio::spawn(busy.clone().run(async move {
                began.send(()).unwrap();
                let _ = is_released.recv();
            }));
            has_begun.await.unwrap();
            blocked.push(release);
        }
        let mut own = busy.run(async { "own" }).boxed();
        assert!(futures::poll!(&mut own).is_pending());

        assert_eq!(TeamThreads::new().run(async { "other" }).await, "other");
        assert!(futures::poll!(&mut own).is_pending());
        drop(blocked);
        assert_eq!(own.await, "own");
    }

    #[tokio::test]
    async fn work_ends_when_its_caller_leaves() {
        let (began, has_begun) = oneshot::channel();
        let (is_working, has_ended) = oneshot::channel::<()>();
        let work = async move {
            let _until_the_end = is_working;
            began.send(()).unwrap();
            std::future::pending::<()>().await
        };
        tokio::select! {
            () = TeamThreads::new().run(work) => unreachable!("it has no end"),
            _ = has_begun => {}
        }
        assert!(has_ended.await.is_err());
    }

    #[tokio::test]
    async fn no_wake_is_lost_and_a_panic_reaches_the_caller() {
        let team = TeamThreads::new();
        let count = || async {
            let mut sum = 0;
            for _ in 0..200 {
                tokio::task::yield_now().await;
                sum += spawn(async { u32::from(turn_for_searches().is_some()) }).await.unwrap();
            }
            sum
        };
        assert_eq!(futures::future::join_all((0..20).map(|_| team.clone().run(count()))).await, [200; 20]);
        assert!(tokio::spawn(team.clone().run(async { panic!("a bug") })).await.unwrap_err().is_panic());
        assert_eq!(team.run(count()).await, 200);
    }
}
