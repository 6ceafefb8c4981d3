//! The threads with the SQLite connections, and their bounded queues. One queue is for the thread that writes, and one for the threads that
//! read. With SQLite's WAL, both can work at the same time.
//!
//! The writer takes all waiting tasks and commits them in one transaction, so many callers share one fsync. Each task has its own
//! savepoint, so a failure affects no other task. Callers get their results after the commit.
//!
//! Threads stop after the queued tasks when they are told to, or when the last handle of their queue is dropped. If a caller gives up, its
//! write is done anyway.

use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use rusqlite::Connection;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

use crate::{Result, StoreError};
use chrono_flow_platform::os::lock::Locked;

/// Maximum number of tasks in a queue.
const QUEUE_TASKS_MAX: usize = 1024;
/// How long a caller waits for a place in a full queue.
const QUEUE_WAIT_MS_MAX: u64 = 10_000;
/// How long a caller then waits for the result.
const ANSWER_WAIT_MS_MAX: u64 = 60_000;
/// Approximate limit of rows in one transaction. Other callers wait for its end.
const GROUP_ROWS_MAX: usize = 4096;

/// The queue of the threads of one kind.
pub(super) struct Queue {
    tasks: mpsc::Sender<Message>,
    /// Closes when the last thread has closed its connection.
    ended: watch::Receiver<()>,
    name: &'static str,
}

enum Message {
    Do(Box<dyn Task>),
    /// Do nothing after this.
    Stop,
}

/// A caller's task in a queue.
trait Task: Send {
    /// Approximately how many rows the task writes.
    fn rows(&self) -> usize;
    /// Runs the task. Returns false if its writes must be undone.
    fn work(&mut self, connection: &Connection) -> bool;
    /// Sends the result to the caller, or the error of the transaction if that failed.
    fn answer(self: Box<Self>, transaction: &Result<()>);
}

struct Call<W, T> {
    rows: usize,
    work: Option<W>,
    done: Option<Result<T>>,
    reply: oneshot::Sender<Result<T>>,
}

impl<W, T> Task for Call<W, T>
where
    W: FnOnce(&Connection) -> Result<T> + Send,
    T: Send,
{
    fn rows(&self) -> usize {
        self.rows
    }

    fn work(&mut self, connection: &Connection) -> bool {
        self.done = self.work.take().map(|work| work(connection));
        matches!(self.done, Some(Ok(_)))
    }

    fn answer(self: Box<Self>, transaction: &Result<()>) {
        let answer = match (self.done, transaction) {
            (Some(Err(error)), _) => Err(error),
            (_, Err(error)) => Err(error.clone()),
            (Some(done), Ok(())) => done,
            (None, Ok(())) => Err(StoreError::Internal("a task was not executed".into())),
        };
        self.reply.send(answer).ok(); // The caller may have given up.
    }
}

impl Queue {
    /// Starts one thread that writes through `connection`.
    pub(super) fn writer(connection: Connection) -> Result<Queue> {
        let (tasks, queue) = mpsc::channel(QUEUE_TASKS_MAX);
        let (end, ended) = watch::channel(());
        spawn("store-writer".into(), move || {
            write_all(&connection, queue);
            finish(connection);
            drop(end);
        })?;
        Ok(Queue { tasks, ended, name: "writer" })
    }

    /// Starts one thread for each of `connections`, for reading only.
    pub(super) fn readers(connections: Vec<Connection>) -> Result<Queue> {
        let (tasks, queue) = mpsc::channel(QUEUE_TASKS_MAX);
        let (end, ended) = watch::channel(());
        let (queue, end) = (Arc::new(Mutex::new(queue)), Arc::new(end));
        for (index, connection) in connections.into_iter().enumerate() {
            let (queue, end) = (queue.clone(), end.clone());
            spawn(format!("store-reader-{index}"), move || {
                read_all(&connection, &queue);
                drop(connection);
                drop(end);
            })?;
        }
        Ok(Queue { tasks, ended, name: "pool of readers" })
    }

    /// Runs `work` on a thread, and waits for its result. A write may still be done after its timeout.
    pub(super) async fn call<T, W>(&self, rows: usize, work: W) -> Result<T>
    where
        W: FnOnce(&Connection) -> Result<T> + Send + 'static,
        T: Send + 'static,
    {
        let (reply, answer) = oneshot::channel();
        let call = Box::new(Call { rows, work: Some(work), done: None, reply });
        match timeout(Duration::from_millis(QUEUE_WAIT_MS_MAX), self.tasks.send(Message::Do(call))).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => return Err(self.is_closed()),
            Err(_) => {
                return Err(StoreError::Unavailable(format!("the queue of its {} has been full for {QUEUE_WAIT_MS_MAX} ms", self.name)));
            }
        }
        match timeout(Duration::from_millis(ANSWER_WAIT_MS_MAX), answer).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(self.is_closed()),
            Err(_) => Err(StoreError::Unavailable(format!("its {} has not responded for {ANSWER_WAIT_MS_MAX} ms", self.name))),
        }
    }

    /// Stops the threads after the queued tasks, and waits until they have closed their connections.
    pub(super) async fn stop(&self) {
        self.tasks.send(Message::Stop).await.ok(); // An error means that they have ended.
        let mut ended = self.ended.clone();
        while ended.changed().await.is_ok() {}
    }

    fn is_closed(&self) -> StoreError {
        StoreError::Unavailable(format!("its {} has stopped", self.name))
    }
}

fn spawn(name: String, body: impl FnOnce() + Send + 'static) -> Result<()> {
    let spawned = thread::Builder::new().name(name).spawn(body);
    spawned.map(drop).map_err(|error| StoreError::Unavailable(format!("no thread could be started: {error}")))
}

fn read_all(connection: &Connection, queue: &Mutex<mpsc::Receiver<Message>>) {
    loop {
        // This thread holds the lock while it waits for a task. The other readers wait for the lock. If a reader panics, the queue is still
        // valid.
        let mut queue = queue.locked();
        match queue.blocking_recv() {
            Some(Message::Do(mut task)) => {
                drop(queue);
                let is_read = in_transaction(connection, "BEGIN", || {
                    task.work(connection);
                    Ok(())
                });
                task.answer(&is_read);
            }
            Some(Message::Stop) => queue.close(),
            None => return,
        }
    }
}

fn write_all(connection: &Connection, mut queue: mpsc::Receiver<Message>) {
    while let Some(message) = queue.blocking_recv() {
        let mut group = Vec::new();
        gather(message, &mut queue, &mut group);
        if group.is_empty() {
            continue; // The message was `Stop`.
        }
        let outcome = in_transaction(connection, "BEGIN IMMEDIATE", || match &mut group[..] {
            [task] => work_alone(connection, task.as_mut()),
            tasks => tasks.iter_mut().try_for_each(|task| work_apart(connection, task.as_mut())),
        });
        group.into_iter().for_each(|task| task.answer(&outcome));
    }
}

/// Takes `first` and the waiting tasks behind it, up to about `GROUP_ROWS_MAX` rows.
fn gather(first: Message, queue: &mut mpsc::Receiver<Message>, group: &mut Vec<Box<dyn Task>>) {
    let (mut next, mut rows) = (Some(first), 0);
    while let Some(message) = next {
        match message {
            Message::Do(task) => {
                rows += task.rows();
                group.push(task);
            }
            Message::Stop => queue.close(),
        }
        next = if rows < GROUP_ROWS_MAX { queue.try_recv().ok() } else { None };
    }
}

/// Runs the only task of a transaction. If it fails, the whole transaction is rolled back. A savepoint would copy each changed page, and
/// halve the speed of large batches.
fn work_alone(connection: &Connection, task: &mut dyn Task) -> Result<()> {
    let is_kept = task.work(connection);
    if connection.is_autocommit() {
        return Err(StoreError::Unavailable("the transaction was lost; nothing was written".into()));
    }
    if is_kept { Ok(()) } else { Err(StoreError::Internal("the task failed and was undone".into())) } // The task has returned its own error.
}

/// Runs a task in a savepoint, so that it can be undone separately. An error affects the whole transaction.
fn work_apart(connection: &Connection, task: &mut dyn Task) -> Result<()> {
    connection.prepare_cached("SAVEPOINT task")?.execute([])?;
    let is_kept = task.work(connection);
    if connection.is_autocommit() {
        // After some errors, such as a full disk, SQLite has already rolled back everything.
        return Err(StoreError::Unavailable("another write aborted the shared transaction; nothing was written".into()));
    }
    if !is_kept {
        connection.prepare_cached("ROLLBACK TO task")?.execute([])?;
    }
    connection.prepare_cached("RELEASE task")?.execute([])?;
    Ok(())
}

fn in_transaction(connection: &Connection, begin: &str, work: impl FnOnce() -> Result<()>) -> Result<()> {
    connection.prepare_cached(begin)?.execute([])?;
    let outcome = work().and_then(|()| Ok(connection.prepare_cached("COMMIT")?.execute([]).map(drop)?));
    if outcome.is_err() && !connection.is_autocommit() {
        connection.execute_batch("ROLLBACK")?;
    }
    outcome
}

/// Copies the WAL into the file. If this fails, the next start does it.
fn finish(connection: Connection) {
    if let Err(error) = connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(())) {
        log::warn!("can't empty the write-ahead log of the database. The next start does it: {error}");
    }
    if let Err((_, error)) = connection.close() {
        log::warn!("the database was not closed cleanly. The next start repairs it: {error}");
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// A table of numbers in a file, and its folder.
    fn numbers() -> (tempfile::TempDir, Connection) {
        let folder = tempfile::tempdir().unwrap();
        let connection = Connection::open(folder.path().join("numbers")).unwrap();
        connection.execute_batch("PRAGMA journal_mode = WAL; CREATE TABLE numbers (number INTEGER PRIMARY KEY)").unwrap();
        (folder, connection)
    }

    fn insert(connection: &Connection, number: usize) -> Result<()> {
        Ok(connection.execute("INSERT INTO numbers VALUES (?1)", [number as i64]).map(drop)?)
    }

    /// How many numbers are committed.
    fn committed(folder: &Path) -> Result<i64> {
        let other = Connection::open(folder.join("numbers"))?;
        Ok(other.query_row("SELECT count(*) FROM numbers", [], |row| row.get(0))?)
    }

    #[tokio::test]
    async fn writes_that_wait_together_share_a_commit_and_a_stop_lets_them_finish() {
        let (folder, connection) = numbers();
        let writer = Queue::writer(connection).unwrap();
        let (open_gate, gate) = std::sync::mpsc::channel::<()>();
        let (tell_started, started) = oneshot::channel();
        let held = writer.call(1, move |_| {
            tell_started.send(()).ok();
            Ok(gate.recv().is_ok())
        });
        let held_back = async {
            started.await.unwrap();
            // Joined futures start in this order, so all writes are queued before the gate opens.
            let all = futures::future::join_all((0..20).map(|number| {
                let folder = folder.path().to_owned();
                writer.call(1, move |connection| {
                    insert(connection, number)?;
                    committed(&folder)
                })
            }));
            let open = async { open_gate.send(()).unwrap() };
            let stop = async {
                writer.stop().await;
                writer.call(1, |_| Ok(())).await
            };
            futures::join!(all, open, stop)
        };
        let (held, (answers, (), late)) = futures::join!(held, held_back);
        assert_eq!(held, Ok(true));
        assert!(answers.iter().all(|answer| *answer == Ok(0)), "none is committed before the last one is done: {answers:?}");
        assert!(matches!(late, Err(StoreError::Unavailable(_))));
        assert_eq!(committed(folder.path()), Ok(20));
    }

    #[tokio::test]
    async fn a_task_that_fails_is_undone_alone() {
        let (folder, connection) = numbers();
        let writer = Queue::writer(connection).unwrap();
        let refused = StoreError::Refused("this one".into());
        let writes = (0..20).map(|number| {
            let refused = refused.clone();
            writer.call(1, move |connection| {
                insert(connection, number)?;
                if number % 5 == 3 { Err(refused) } else { Ok(()) }
            })
        });
        let failed = futures::future::join_all(writes).await.iter().filter(|answer| **answer == Err(refused.clone())).count();
        assert_eq!((failed, committed(folder.path())), (4, Ok(16)));
    }
}
