//! The agent's main thread. It owns the run table, the journal, the spool, and the executors. In each turn, it waits
//! for events, passes them to the run table, and carries out the actions that the table returns.
//!
//! A turn writes all journal records with one call, before it carries out what they announce, and before it sends any reply.
//!
//! The thread has its own runtime, so nothing else in the process delays a start. It blocks only for file writes to the page cache.
//! `agent::cluster` does the network IO on the surrounding runtime.
//!
//! - `processes` and `containers` handle the news of the two executors.
//! - `live`: the output and the log lines of a live run. `wakeup`: wakes the thread on time.
//! - `kept`: takes runs over from the last process, and hands them over to the next one.

mod containers;
mod kept;
mod live;
mod processes;
pub(super) mod wakeup;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::StreamExt;
use tokio::sync::{mpsc, watch};

use crate::cluster::reports::ReportQueue;
use crate::cluster::requests::{self, AgentRequest, AgentStatus, OutputSource, PendingReply, Reply};
use crate::cluster::session::GrantWish;
use crate::containers::{Containers, News};
use crate::executor::{Executor, Lease, Processes, SpawnResult, StartOrder};
use crate::guardian::{KeptOrder, Notice};
use crate::http_request;
use crate::journal::{Journal, Replay};
use crate::output::buffer::{self, Output};
use crate::output::capture::Event;
use crate::output::joblog::JobLog;
use crate::output::mask::Secrets;
use crate::output::spool::Spool;
use crate::runs::{Action, KeptEvent, Launch, OutputPlace, Record, Runs, SpawnFailure, Token};
use chrono_flow_model::failpoint;
use chrono_flow_model::{Accounts, OutputPart, RunId, RunState};
use chrono_flow_platform::os::clock;
use chrono_flow_rpc::services::wire::{ReadOutput, Refusal};

use live::LiveRun;
use wakeup::Wakeup;

/// Maximum number of requests that wait for the main loop.
pub const REQUESTS_QUEUED_MAX: usize = 1024;
/// How many events of each kind one turn handles, so that a flood of one kind does not delay the others.
const EVENTS_A_TURN_MAX: usize = 512;
/// The time of one turn for reading output, and again for flushing it. A number of reads would be no limit on a slow disk. A start takes
/// several turns.
const OUTPUT_A_TURN_MAX: Duration = Duration::from_micros(500);
/// How often the output of running commands is written to the spool.
const FLUSH_US: i64 = 1_000_000;
/// The same with `--keep-runs-s`. A crash leaves a gap of about this time in the output.
const FLUSH_KEPT_US: i64 = 100_000;
/// The pause within a round of flushes that needs several turns. Without one, the wakeup would always win over other events.
const FLUSH_PAUSE_US: i64 = 500;
/// Maximum size of a page of live output, which this thread reads itself.
const LIVE_PAGE_BYTES_MAX: u32 = 128 * 1024;

/// The parts of a main loop.
pub struct Parts {
    pub accounts: Accounts,
    pub runs: Runs,
    pub journal: Journal,
    /// Old journal files. They are removed when their relevant records are written again.
    pub replay: Replay,
    pub spool: Spool,
    pub processes: Processes,
    pub containers: Option<Containers>,
    pub requests: mpsc::Receiver<AgentRequest>,
    pub report_queue: Arc<ReportQueue>,
    pub status: watch::Sender<AgentStatus>,
    pub grant_wish: Arc<GrantWish>,
    pub log: JobLog,
}

pub struct MainLoop {
    parts: Parts,
    wakeup: Wakeup,
    live: HashMap<Token, LiveRun>,
    /// Replies to send after the journal is written.
    answers: Vec<PendingReply>,
    flushed_at_us: i64,
    /// The runs that the current round of flushes has not reached.
    unflushed: Vec<Token>,
    flush_us: i64,
    hands_over: bool,
}

impl MainLoop {
    /// Must be called in the runtime in which the main loop will run.
    pub fn new(parts: Parts) -> Result<MainLoop> {
        Ok(MainLoop {
            flush_us: if parts.processes.keep_ms > 0 { FLUSH_KEPT_US } else { FLUSH_US },
            parts,
            wakeup: Wakeup::new().context("can't set timers")?,
            live: HashMap::new(),
            answers: Vec::new(),
            flushed_at_us: clock::boottime_us(),
            unflushed: Vec::new(),
            hands_over: false,
        })
    }

    /// Runs until `Stop`, or until an error that affects the whole agent.
    pub async fn run(mut self) -> Result<()> {
        self.act()?;
        self.parts.journal.drop_replayed(&self.parts.replay)?;
        self.set_wakeup()?;
        loop {
            if !self.take_in().await? {
                break;
            }
            self.parts.runs.tick(wakeup::now());
            self.flush_outputs();
            self.act()?;
            self.set_wakeup()?;
        }
        if self.hands_over {
            return self.hand_over().await;
        }
        self.kill_containers().await?;
        tokio::join!(self.parts.processes.guardian.shutdown(), self.parts.processes.predecessors.end(KeptOrder::Shutdown));
        Ok(())
    }

    /// Waits for events and handles them. Returns false if the agent should stop.
    async fn take_in(&mut self) -> Result<bool> {
        let first = {
            let MainLoop { parts, wakeup, .. } = self;
            let Processes { capture, spawns, predecessors, notices, .. } = &mut parts.processes;
            tokio::select! {
                biased;
                rung = wakeup.ring() => { rung.context("the timer failed")?; Taken::Nothing }
                events = predecessors.events() => Taken::Kept(events),
                spawned = spawns.next(), if !spawns.is_empty() => {
                    spawned.map_or(Taken::Nothing, |(token, result)| Taken::Spawned(token, result))
                }
                notice = notices.recv() => Taken::Notice(notice),
                request = parts.requests.recv() => Taken::Request(request),
                Some((run, news)) = next_news(&mut parts.containers) => Taken::Container(run, news),
                readable = capture.readable() => { readable.context("can't watch pipes")?; Taken::Nothing }
            }
        };
        let mut is_going_on = match first {
            Taken::Nothing => true,
            Taken::Kept(events) => {
                events.into_iter().for_each(|(run, event)| self.kept_event(run, event));
                true
            }
            Taken::Container(run, news) => {
                self.container_news(run, news);
                true
            }
            Taken::Spawned(token, result) => self.spawned(token, result)?,
            Taken::Notice(notice) => self.notice(notice)?,
            Taken::Request(request) => self.request(request),
        };
        for _ in 0..EVENTS_A_TURN_MAX {
            match futures::FutureExt::now_or_never(self.parts.processes.spawns.next()) {
                Some(Some((token, result))) => is_going_on &= self.spawned(token, result)?,
                Some(None) | None => break,
            }
        }
        if self.read_pipes()? {
            // During a flood of output, this task never waits. The guardian's connection needs the same thread.
            tokio::task::yield_now().await;
        }
        for _ in 0..EVENTS_A_TURN_MAX {
            match self.parts.processes.notices.try_recv() {
                Ok(notice) => is_going_on &= self.notice(Some(notice))?,
                Err(_) => break,
            }
        }
        for _ in 0..EVENTS_A_TURN_MAX {
            match self.parts.requests.try_recv() {
                Ok(request) => is_going_on &= self.request(Some(request)),
                Err(_) => break,
            }
        }
        Ok(is_going_on)
    }

    /// Handles a request. Returns false if the agent should stop.
    fn request(&mut self, request: Option<AgentRequest>) -> bool {
        let (now, runs) = (wakeup::now(), &mut self.parts.runs);
        match request {
            Some(AgentRequest::Stage { order, connection, reply }) => {
                let answer = runs.check(&order, connection).map(|()| runs.stage(now, order.body));
                self.answer(reply, answer);
            }
            Some(AgentRequest::Revoke { order, connection, reply }) => {
                let answer = runs.check(&order, connection).map(|()| runs.revoke(now, &order.body));
                self.answer(reply, answer);
            }
            Some(AgentRequest::Cancel { order, connection, reply }) => {
                let answer = runs.check(&order, connection).map(|()| runs.cancel(now, &order.body));
                self.answer(reply, answer);
            }
            Some(AgentRequest::List { order, connection, reply }) => {
                let answer = runs.check(&order, connection).map(|()| runs.list());
                self.answer(reply, answer);
            }
            Some(AgentRequest::ReadOutput { request, reply }) => {
                let answer = self.read_output(&request);
                self.answer(reply, answer);
            }
            Some(AgentRequest::Session(request)) => {
                self.answers.extend(request.apply(now, runs));
                self.parts.containers.iter().filter(|_| runs.is_draining()).for_each(Containers::hold_back);
            }
            Some(AgentRequest::HandOver) => {
                self.hands_over = true;
                return false;
            }
            Some(AgentRequest::Stop) | None => return false,
        }
        true
    }

    fn answer<T: 'static>(&mut self, reply: Reply<T>, answer: T) {
        self.answers.push(requests::pending(reply, answer));
    }

    fn read_output(&mut self, request: &ReadOutput) -> Result<OutputSource, Refusal> {
        match self.parts.runs.cluster() {
            Some(ours) if ours != request.cluster => return Err(Refusal::OtherCluster { ours, theirs: request.cluster }),
            _ => {}
        }
        match self.parts.runs.output_place(request.run) {
            OutputPlace::Unknown => Err(Refusal::UnknownRun(request.run)),
            OutputPlace::NotYet => Ok(OutputSource::NotYet),
            OutputPlace::Ended(ended) => Ok(self.closed_output(request, ended.output.as_deref(), true)),
            OutputPlace::Closed(inline) => Ok(self.closed_output(request, inline.as_deref(), false)),
            OutputPlace::Live(token) => {
                let live = self.live.get_mut(&token).ok_or(Refusal::UnknownRun(request.run))?;
                let bytes_max = u64::from(request.bytes_max.min(LIVE_PAGE_BYTES_MAX));
                let page = live.output.read(request.from, bytes_max).map_err(|error| Refusal::Failed(error.to_string()))?;
                if !page.parts.is_empty() {
                    return Ok(OutputSource::Page(page));
                }
                let readable = live.output.readable();
                let readable = live.readable.get_or_insert_with(|| watch::Sender::new(readable)).subscribe();
                Ok(OutputSource::Growing { page, readable })
            }
        }
    }

    fn closed_output(&self, request: &ReadOutput, inline: Option<&[OutputPart]>, has_ended: bool) -> OutputSource {
        match inline {
            Some(parts) => {
                let mut page = buffer::read_inline(parts, request.from, u64::from(request.bytes_max));
                page.is_complete &= has_ended;
                OutputSource::Page(page)
            }
            None => OutputSource::Spooled { path: self.parts.spool.path(request.run), has_ended },
        }
    }

    /// Returns whether more may be readable.
    fn read_pipes(&mut self) -> Result<bool> {
        let MainLoop { live, parts, .. } = self;
        let capture = &mut parts.processes.capture;
        let now_us = clock::boottime_us();
        let mut closed = Vec::new();
        let has_more = capture
            .read_ready(Instant::now() + OUTPUT_A_TURN_MAX, |event| match event {
                Event::Data(token, stream, bytes) => {
                    if let Some(run) = live.get_mut(&token) {
                        run.push(&mut parts.spool, now_us, stream, bytes);
                    }
                }
                Event::Closed(token) => closed.push(token),
            })
            .context("can't read a command's output")?;
        for token in closed {
            self.update_output(token, |live| live.has_pipes = false);
        }
        Ok(has_more)
    }

    /// Changes a live run, and finishes its output if that waits for nothing more.
    fn update_output(&mut self, token: Token, change: impl FnOnce(&mut LiveRun)) {
        let Some(live) = self.live.get_mut(&token) else { return };
        change(live);
        if !live.has_pipes && !live.waits_for_processes {
            self.finish_output(token);
        }
    }

    fn finish_output(&mut self, token: Token) {
        if let Some(live) = self.live.remove(&token) {
            let captured = live.finish(&mut self.parts.spool, clock::boottime_us());
            self.parts.runs.captured(token, captured);
        }
    }

    /// Periodically writes the output of running commands to the spool.
    fn flush_outputs(&mut self) {
        let now_us = clock::boottime_us();
        if self.unflushed.is_empty() && now_us - self.flushed_at_us >= self.flush_us {
            self.flushed_at_us = now_us;
            self.unflushed.extend(self.live.iter().filter(|(_, live)| now_us - live.asked_at_us >= self.flush_us).map(|(token, _)| token));
            Secrets::forget_idle();
        }
        let until = Instant::now() + OUTPUT_A_TURN_MAX;
        while let Some(token) = self.unflushed.pop() {
            if let Some(live) = self.live.get_mut(&token) {
                live.output.flush(&mut self.parts.spool);
            }
            if Instant::now() >= until {
                return;
            }
        }
    }

    fn set_wakeup(&mut self) -> Result<()> {
        let flush_at_us =
            if self.unflushed.is_empty() { self.flushed_at_us + self.flush_us } else { clock::boottime_us() + FLUSH_PAUSE_US };
        let flush = (!self.live.is_empty()).then_some(flush_at_us);
        let due = [self.parts.runs.next_deadline_us(wakeup::now()), flush].into_iter().flatten().min();
        self.wakeup.set(due).context("can't set the timer")
    }

    /// Carries out actions until the table returns no more.
    fn act(&mut self) -> Result<()> {
        loop {
            let trouble = self.executors().find_map(|executor| executor.trouble());
            let trouble = trouble.or_else(|| self.parts.spool.trouble());
            self.parts.runs.set_trouble(trouble.map(Arc::from));
            let actions = self.parts.runs.take_actions();
            for action in &actions {
                if let Action::Journal(record) = action {
                    self.parts.journal.append(record)?;
                }
            }
            self.parts.journal.write()?;
            failpoint!("worker-after-accepted", has_written(&actions, |record| matches!(record, Record::Accepted { .. })));
            failpoint!("worker-after-starting", has_written(&actions, |record| matches!(record, Record::Starting { .. })));
            failpoint!("worker-after-ended", has_written(&actions, |record| matches!(record, Record::Ended(_))));
            failpoint!("worker-after-revoked", has_written(&actions, |record| matches!(record, Record::Revoked { .. })));
            AgentStatus::publish(&self.parts.runs, &self.parts.status);
            for answer in self.answers.drain(..) {
                answer();
            }
            if actions.is_empty() {
                return self.rotate_journal();
            }
            for action in actions {
                self.perform(action)?;
            }
        }
    }

    fn rotate_journal(&mut self) -> Result<()> {
        if !self.parts.journal.wants_rotation() {
            return Ok(());
        }
        let runs = &self.parts.runs;
        self.parts.journal.rotate(&runs.head_records(), |run| runs.records_of(run))
    }

    fn executors(&mut self) -> impl Iterator<Item = &mut dyn Executor> {
        let containers = self.parts.containers.as_mut().map(|containers| containers as &mut dyn Executor);
        [&mut self.parts.processes as &mut dyn Executor].into_iter().chain(containers)
    }

    fn executor_of(&mut self, launch: &Launch) -> &mut dyn Executor {
        match &mut self.parts.containers {
            Some(containers) if launch.has_container() => containers,
            _ => &mut self.parts.processes,
        }
    }

    fn start(&mut self, order: StartOrder, late_us: i64) {
        let now = wakeup::now();
        let token = order.token;
        let launch = order.launch.clone();
        let mask = match self.parts.accounts.check_containers(&launch.spec).and_then(|()| self.executor_of(&launch).start(order)) {
            Ok(mask) => mask,
            Err(why) => return self.parts.runs.spawn_failed(now, token, SpawnFailure::Failed(why)),
        };
        let output = Output::new(launch.run, launch.spec.max_output_bytes.into());
        let live = LiveRun {
            late_us,
            is_start_said: false,
            mask,
            report: launch.spec.http.is_some().then(http_request::Report::default),
            has_pipes: !launch.has_container(),
            waits_for_processes: self.parts.processes.keep_ms > 0,
            ..LiveRun::new(launch, output, &self.parts.log, now.boot_us)
        };
        self.live.insert(token, live);
    }

    fn perform(&mut self, action: Action) -> Result<()> {
        let Parts { processes, report_queue, spool, .. } = &mut self.parts;
        match action {
            Action::Journal(_) | Action::SessionOver => {}
            Action::AskForGrant => self.parts.grant_wish.wish(),
            Action::Prepare { launch, epoch } => {
                if let Some(cluster) = self.parts.runs.cluster() {
                    self.executor_of(&launch).prepare(cluster, launch.clone(), epoch);
                }
            }
            Action::Unprepare { run } => self.executors().for_each(|executor| executor.release(run)),
            Action::Spawn { token, launch, not_after_us, late_us } => self.start(StartOrder { token, launch, not_after_us }, late_us),
            Action::Stop { token, grace_ms, why } => {
                if let Some(launch) = self.parts.runs.launch_of(token) {
                    self.executor_of(&launch).stop(token, launch.run, grace_ms, why);
                    self.parts.log.event(&launch.origin.job_name, launch.run, || format!("stopping: {}", why.cause()));
                }
            }
            Action::ReportHang { token, epoch, hang } => {
                if let Some(Launch { run, origin, spec, .. }) = self.live.get(&token).map(|live| &*live.launch) {
                    let text = hang.text(spec);
                    report_queue.hangs(*run, epoch, text.clone());
                    self.parts.log.warn(Some((origin.job_name.clone(), *run)), format!("does not start: {text}"));
                }
            }
            Action::ReportStuck { launch, epoch, started_at, why } => {
                report_queue.stuck(launch.run, epoch, started_at, why.clone());
                self.parts.log.warn(Some((launch.origin.job_name.clone(), launch.run)), format!("does not end: {why}"));
            }
            Action::ReportWait { run, epoch, why } => report_queue.hangs(run, epoch, why),
            Action::GiveUp { token } => processes.guardian.give_up(token),
            Action::DiscardOutput { token } => {
                processes.capture.close(token);
                if let Some(live) = self.live.remove(&token) {
                    live.output.discard(spool);
                }
            }
            Action::CloseOutput { token } => {
                let (live, now_us) = (&mut self.live, clock::boottime_us());
                let read = processes.capture.read_rest(token, |event| {
                    if let Event::Data(token, stream, bytes) = event
                        && let Some(run) = live.get_mut(&token)
                    {
                        run.push(spool, now_us, stream, bytes);
                    }
                });
                read.context("can't read a command's output")?;
                processes.capture.close(token);
                self.finish_output(token);
            }
            Action::ReportStarted { run, epoch, at } => report_queue.started(run, epoch, at),
            Action::ReportEnded(ended) => {
                spool.hold_inline(ended.inline_bytes());
                let job = &ended.origin.job_name;
                match ended.outcome.state {
                    RunState::Failed | RunState::TimedOut | RunState::Lost => {
                        self.parts.log.failure(job, ended.run, live::end_line(&ended))
                    }
                    _ => self.parts.log.event(job, ended.run, || live::end_line(&ended)),
                }
                self.parts.processes.order_kept(ended.run, KeptOrder::Release { run: ended.run });
                self.parts.report_queue.ended(ended);
            }
            Action::ReportAgain(ended) => report_queue.ended(ended),
            Action::Forget(ended) => {
                spool.release_inline(ended.inline_bytes());
                if ended.spooled_bytes > 0 {
                    spool.remove(ended.run, ended.spooled_bytes);
                }
                self.executors().for_each(|executor| executor.release(ended.run));
            }
            Action::SetLease { permit_end_us, lease_end_us } => {
                if let Some(cluster) = self.parts.runs.cluster() {
                    self.executors().for_each(|executor| executor.set_lease(Lease { cluster, permit_end_us, lease_end_us }));
                }
            }
        }
        Ok(())
    }
}

/// None without containers.
async fn next_news(containers: &mut Option<Containers>) -> Option<(RunId, News)> {
    containers.as_mut()?.news.recv().await
}

enum Taken {
    Nothing,
    Kept(Vec<(RunId, KeptEvent)>),
    Container(RunId, News),
    Spawned(Token, SpawnResult),
    Notice(Option<Notice>),
    Request(Option<AgentRequest>),
}

/// Whether a matching record was written.
fn has_written(actions: &[Action], is_such: impl Fn(&Record) -> bool) -> bool {
    actions.iter().any(|action| matches!(action, Action::Journal(record) if is_such(record)))
}
