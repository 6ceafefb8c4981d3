//! Reports to the controllers. The leader gets the ends of runs, repeated until it acknowledges them. All controllers get the starts.
//!
//! Only one report of ends is in flight. New ends wait for the next one. The report of a start is delayed a little: most short runs end
//! within this time, and need no report. A controller that reconnects gets all running runs.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::runs::Ended;
use chrono_flow_model::failpoint;
use chrono_flow_model::{Epoch, RunId, SessionId, UnixMs};
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_rpc::link::Backoff;
use chrono_flow_rpc::services::wire::{REPORT_BATCH_RUNS_MAX, Refusal, Report, ReportAck, RunEvent, RunReport};

use super::ends::{Ends, reports};
use super::links::{Links, Missed};
use super::session::AgentContext;

/// How long the report of a start waits, in case the run ends.
const STARTED_WAIT: Duration = Duration::from_millis(25);
/// The shortest time between two reports of ends. Each report costs an fsync on every controller, so a busy worker collects its ends.
/// An end that another run waits for is reported sooner.
const ENDS_EVERY: Duration = Duration::from_millis(20);
/// With this many runs to come, a worker collects starts, and ends that hold up nothing, this many times longer.
const BUSY_RUNS: u32 = 100;
const BUSY_ROUNDS: u32 = 8;

fn is_busy(shared: &AgentContext) -> bool {
    shared.status.borrow().counts.waiting >= BUSY_RUNS
}

/// The events to report. The main loop adds them, and the reporter removes them. It has at most as many entries as the run table.
#[derive(Default)]
pub struct ReportQueue {
    state: Mutex<State>,
    wake: Notify,
    /// Like `wake`, but only for ends that another run waits for.
    hurry: Notify,
    /// The number of the newest start.
    starts: watch::Sender<u64>,
}

#[derive(Default)]
struct State {
    /// Runs that are running or hang at their start, by the number of their event.
    running: BTreeMap<u64, Running>,
    numbers: HashMap<RunId, u64>,
    last_number: u64,
    ends: Ends,
}

struct Running {
    run: RunId,
    epoch: Epoch,
    event: RunEvent,
    /// The reason why a run that has started does not end.
    stuck: Option<String>,
    /// When to report it.
    due: Instant,
}

impl ReportQueue {
    /// No code panics while it holds the lock.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.locked()
    }

    pub fn started(&self, run: RunId, epoch: Epoch, at: UnixMs) {
        self.tell(run, epoch, RunEvent::Started { at }, None);
    }

    /// Reports that a run that started at this time does not end. The start is repeated, for controllers that connect later.
    pub fn stuck(&self, run: RunId, epoch: Epoch, at: UnixMs, why: String) {
        self.tell(run, epoch, RunEvent::Started { at }, Some(why));
    }

    /// Reports that a start hangs.
    pub fn hangs(&self, run: RunId, epoch: Epoch, why: String) {
        self.tell(run, epoch, RunEvent::Hangs { why }, None);
    }

    /// Adds an event. It replaces an earlier one of the same run.
    fn tell(&self, run: RunId, epoch: Epoch, event: RunEvent, stuck: Option<String>) {
        let mut state = self.lock();
        state.forget(run);
        state.last_number += 1;
        let number = state.last_number;
        state.numbers.insert(run, number);
        state.running.insert(number, Running { run, epoch, event, stuck, due: Instant::now() + STARTED_WAIT });
        drop(state);
        self.starts.send_replace(number);
    }

    /// The run has not started, and waits again.
    pub fn waits(&self, run: RunId) {
        self.lock().forget(run);
    }

    pub fn ended(&self, ended: Arc<Ended>) {
        let mut state = self.lock();
        state.forget(ended.run);
        let is_awaited = ended.is_awaited;
        state.ends.push(ended);
        drop(state);
        self.wake.notify_one();
        if is_awaited {
            self.hurry.notify_one();
        }
    }

    /// Collects ends until this time, or until another run waits for one of them.
    async fn collect_until(&self, until: Instant) {
        while !self.lock().ends.has_awaited() && tokio::time::timeout_at(until, self.hurry.notified()).await.is_ok() {}
    }

    async fn collect(&self, shared: &AgentContext, until: Instant) {
        for round in 0..BUSY_ROUNDS {
            self.collect_until(until + ENDS_EVERY * round).await;
            if !is_busy(shared) || !self.lock().ends.may_wait() {
                return;
            }
        }
    }

    /// Waits until there are ends to report.
    async fn take(&self) -> Vec<Arc<Ended>> {
        loop {
            let batch = self.lock().ends.take(REPORT_BATCH_RUNS_MAX);
            if !batch.is_empty() {
                return batch;
            }
            self.wake.notified().await;
        }
    }

    /// Waits for the next due starts after number `told`. Returns the highest number and the reports.
    async fn news(&self, told: u64) -> (u64, Vec<RunReport>) {
        let mut starts = self.starts.subscribe();
        loop {
            starts.mark_unchanged();
            let first = self.lock().running.range(told + 1..).next().map(|(_, running)| running.due);
            match first {
                None => drop(starts.changed().await),
                Some(due) if due > Instant::now() => tokio::time::sleep_until(due).await,
                Some(_) => return self.lock().news(told, Instant::now()),
            }
        }
    }
}

impl State {
    fn forget(&mut self, run: RunId) {
        if let Some(number) = self.numbers.remove(&run) {
            self.running.remove(&number);
        }
    }

    fn news(&self, told: u64, now: Instant) -> (u64, Vec<RunReport>) {
        let due = self.running.range(told + 1..).take_while(|(_, running)| running.due <= now).take(REPORT_BATCH_RUNS_MAX);
        let mut up_to = told;
        let started = due.flat_map(|(number, running)| {
            up_to = *number;
            let events = [running.event.clone()].into_iter().chain(running.stuck.clone().map(|why| RunEvent::Hangs { why }));
            events.map(|event| RunReport { run: running.run, epoch: running.epoch, event })
        });
        let started = started.collect();
        (up_to, started)
    }
}

/// Reports the running runs to one controller, whether it leads or not: all of them at the beginning of each connection and session, and
/// then new ones.
pub async fn tell_starts(shared: Arc<AgentContext>, report_queue: Arc<ReportQueue>, index: usize) {
    let link = shared.links.get(index);
    let mut backoff = Backoff::default();
    loop {
        let session = shared.session_open().await;
        link.is_connected().await;
        let mut told = 0;
        while shared.status.borrow().session == Some(session) {
            let (up_to, runs) = tokio::select! {
                biased;
                () = link.is_lost() => break,
                news = report_queue.news(told) => news,
            };
            let is_whole = runs.len() < REPORT_BATCH_RUNS_MAX;
            let Some(report) = shared.report(session, runs) else { break };
            match link.report(report).await {
                Ok(_) => {
                    told = up_to;
                    if is_whole && is_busy(&shared) {
                        tokio::time::sleep(ENDS_EVERY * BUSY_ROUNDS).await;
                    }
                    backoff.reset();
                }
                Err(missed) => {
                    log::debug!("can't report the running commands to {}: {missed}", link.address());
                    backoff.wait().await;
                    if !matches!(missed, Missed::Refused(_)) {
                        break;
                    }
                }
            }
        }
    }
}

/// Reports the ends to the leader until the agent stops.
pub async fn run(shared: Arc<AgentContext>, report_queue: Arc<ReportQueue>) {
    let mut backoff = Backoff::default();
    loop {
        let batch = report_queue.take().await;
        let session = shared.session_open().await;
        let next_at = Instant::now() + ENDS_EVERY;
        match send(&shared.links, &shared, session, &batch).await {
            Ok(ack) => {
                failpoint!("worker-after-report");
                let reported = batch.len();
                let acknowledged = report_queue.lock().ends.acknowledged(batch, &ack.closed_at);
                let is_whole = acknowledged.len() == reported;
                if !shared.acknowledged(acknowledged).await {
                    return;
                }
                if is_whole {
                    backoff.reset();
                    if reported < REPORT_BATCH_RUNS_MAX {
                        report_queue.collect(&shared, next_at).await;
                    }
                    continue;
                }
            }
            Err(missed) => {
                report_queue.lock().ends.put_back(batch);
                log::debug!("can't report ended runs: {missed}");
                match missed {
                    Missed::Refused(refusal @ Refusal::OtherSession { .. }) => drop(shared.refused(refusal).await),
                    Missed::Refused(Refusal::NotLeader { .. }) | Missed::NotConnected => shared.links.try_another_leader(),
                    Missed::Refused(_) | Missed::Broken(_) => {}
                }
            }
        }
        backoff.wait().await;
    }
}

async fn send(links: &Links, shared: &AgentContext, session: SessionId, ended: &[Arc<Ended>]) -> Result<ReportAck, Missed> {
    let Some(report) = shared.report(session, reports(ended)) else { return Err(Missed::NotConnected) };
    let values = ended.iter().filter(|ended| !ended.values.is_empty()).map(|ended| (ended.run, ended.values.clone())).collect();
    let secrets = ended.iter().filter(|ended| !ended.secrets.is_empty()).map(|ended| (ended.run, ended.secrets.clone())).collect();
    let images = ended.iter().filter_map(|ended| Some((ended.run, ended.image.clone()?))).collect();
    links.leader().report(Report { usage: ended.iter().map(|ended| ended.usage).collect(), values, secrets, images, ..report }).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ended_in_tests;
    use uuid::Uuid;

    fn run(n: u128) -> RunId {
        RunId(Uuid::from_u128(n))
    }

    #[test]
    fn a_start_is_reported_after_a_delay_unless_the_run_has_ended() {
        let report_queue = ReportQueue::default();
        let before = Instant::now();
        report_queue.started(run(1), 1, UnixMs(1));
        report_queue.started(run(2), 1, UnixMs(1));
        assert_eq!(report_queue.lock().news(0, before + STARTED_WAIT - Duration::from_micros(1)), (0, Vec::new()));
        report_queue.ended(ended_in_tests(1, 0));
        let (up_to, news) = report_queue.lock().news(0, Instant::now() + STARTED_WAIT);
        assert_eq!((up_to, news.len(), news[0].run), (2, 1, run(2)));
        assert_eq!(report_queue.lock().news(up_to, Instant::now() + STARTED_WAIT), (2, Vec::new()));
        assert_eq!(report_queue.lock().news(0, Instant::now() + STARTED_WAIT).1.len(), 1, "who was away is told again");
        assert_eq!(report_queue.lock().ends.take(1)[0].run, run(1));
    }
}
