//! Light workers. Each has a session and three connections to every controller, with the messages and heartbeats of a
//! real one. It checks session, term and permit. Instead of starting a process, it writes a note and reports a success.
//!
//! They have no journal and no timeouts, and end if a session is lost. Those of one process take turns to dial, because they share a
//! processor.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use chrono_flow_model::worker::NodeVersion;
use chrono_flow_model::{Epoch, Outcome, RunId, RunState, UnixMs, WorkerId};
use chrono_flow_rpc::auth::credentials::Credentials;
use chrono_flow_rpc::auth::handshake::{Name, Service};
use chrono_flow_rpc::codec::transport;
use chrono_flow_rpc::link::Connection;
use chrono_flow_rpc::services::wire::*;
use chrono_flow_rpc::tcp::dial::TcpDial;
use futures::{SinkExt, StreamExt};
use tarpc::{ClientMessage, Request, Response};
use tokio::io::AsyncWriteExt;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::spawn_local;
use tokio::time::sleep;
use uuid::Uuid;

use crate::support::now;

pub const ARGUMENT: &str = "light-workers";
pub const FLUSH_EVERY: Duration = Duration::from_millis(500);
const HEARTBEAT: Duration = Duration::from_secs(1);
const AGAIN: Duration = Duration::from_millis(200);
const SLOTS: u32 = 64;
const DIALS_MAX: usize = 4;
/// The heartbeats of a process begin on this grid, which spares it most wake-ups.
const GRID_MS: i64 = 25;

/// The job, the instant of its fire, and the time of the start.
pub type Note = [i64; 3];

/// Ten workers form a pool.
pub fn labels(worker: usize) -> BTreeMap<String, String> {
    [("pool".into(), (worker / 10).to_string())].into()
}

pub fn read_notes(file: &Path) -> Result<Vec<Note>> {
    Ok(std::fs::read(file)?.as_chunks().0.as_chunks().0.iter().map(|note| note.map(i64::from_le_bytes)).collect())
}

struct Host {
    /// The address of each, and the turn to dial it.
    controllers: Vec<(String, Semaphore)>,
    notes: RefCell<BufWriter<File>>,
}

struct Light {
    host: Rc<Host>,
    number: usize,
    name: WorkerId,
    data_dir: Uuid,
    dial: TcpDial,
    state: RefCell<State>,
    /// Wakes `start_due`.
    changed: Notify,
    /// For each controller: wakes its calls.
    has_ends: [Notify; 3],
    wants_grant: Notify,
}

#[derive(Default)]
struct State {
    /// With the newest grant.
    opened: Option<SessionOpened>,
    leader: usize,
    granted_at: UnixMs,
    permit_end: UnixMs,
    waiting: Vec<Stage>,
    ends: Vec<RunReport>,
    /// Runs with an acknowledged end. As on a real worker, they stay for a while, in case an order is repeated.
    closed: Vec<(RunId, UnixMs)>,
    revoked: HashMap<RunId, Epoch>,
}

pub fn run(arguments: &[String]) -> Result<()> {
    let [first, end, controllers, _, file] = arguments else { bail!("only the section `fleet` starts light workers") };
    let hard = rustix::process::getrlimit(rustix::process::Resource::Nofile).maximum;
    rustix::process::setrlimit(rustix::process::Resource::Nofile, rustix::process::Rlimit { current: hard, maximum: hard })?;
    let controllers = controllers.split(',').map(|address| (address.to_owned(), Semaphore::new(DIALS_MAX))).collect();
    let host = Rc::new(Host { controllers, notes: BufWriter::new(File::create(file)?).into() });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    tokio::task::LocalSet::new().block_on(&runtime, async {
        for number in first.parse::<usize>()?..end.parse()? {
            let name = WorkerId(format!("light-{number}"));
            let dial = TcpDial::new(Credentials::new(None, Name::Worker(name.clone()))?, watch::channel(None).1);
            let (state, changed, has_ends, wants_grant) = Default::default();
            let light = Light { host: host.clone(), number, name, data_dir: Uuid::new_v4(), dial, state, changed, has_ends, wants_grant };
            let light = Rc::new(light);
            (0..3).for_each(|index| drop(spawn_local(light.clone().stay_connected(index))));
            spawn_local(light.start_due());
        }
        loop {
            sleep(FLUSH_EVERY).await;
            host.notes.borrow_mut().flush()?;
        }
    })
}

impl Light {
    async fn stay_connected(self: Rc<Light>, index: usize) {
        let (address, turn) = &self.host.controllers[index];
        loop {
            let turn = turn.acquire().await;
            let Ok((calls, orders, output)) = Box::pin(self.connect(address)).await else {
                sleep(AGAIN).await;
                continue;
            };
            drop(turn);
            let mut tasks = tokio::task::JoinSet::new();
            tasks.spawn_local(self.clone().call(index, calls));
            tasks.spawn_local(self.clone().offer(index, Service::Orders, orders));
            tasks.spawn_local(self.clone().offer(index, Service::Output, output));
            tasks.join_next().await;
            let mut state = self.state.borrow_mut();
            if state.leader == index {
                state.granted_at = UnixMs(0);
                self.wants_grant.notify_waiters();
            }
        }
    }

    async fn connect(&self, address: &str) -> Result<(Connection, Connection, Connection)> {
        let connect = |service| self.connect_one(address, service);
        Ok((connect(Service::Controller).await?, connect(Service::Orders).await?, connect(Service::Output).await?))
    }

    async fn connect_one(&self, address: &str, service: Service) -> Result<Connection> {
        let mut connection = self.dial.connect(address, service).await?;
        if service != Service::Controller {
            connection.write_all(self.data_dir.as_bytes()).await?;
            connection.flush().await?;
        }
        Ok(connection)
    }

    /// As on a real worker, the heartbeats go on while an offer is made again.
    async fn offer(self: Rc<Light>, index: usize, service: Service, mut connection: Connection) -> Result<()> {
        loop {
            let _ = self.clone().serve(connection).await;
            sleep(AGAIN).await;
            connection = Box::pin(self.connect_one(&self.host.controllers[index].0, service)).await?;
        }
    }

    async fn call(self: Rc<Light>, index: usize, connection: Connection) -> Result<()> {
        let mut wire = transport::<_, Response<ControllerResponse>, _>(connection);
        let phase_ms = (self.number as i64 * GRID_MS - now().0).rem_euclid(1_000);
        let mut beat = tokio::time::interval_at(tokio::time::Instant::now() + Duration::from_millis(phase_ms as u64), HEARTBEAT);
        beat.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
        // One heartbeat and one report are under way at a time.
        let (mut asked_at, mut reported, mut id, mut beats) = (None, Vec::new(), 0, self.number as u32 / 40);
        loop {
            let is_beat = tokio::select! {
                biased;
                answer = wire.next() => {
                    self.answered(index, answer.context("closed")??.message?, &mut asked_at, &mut reported);
                    false
                }
                _ = beat.tick(), if asked_at.is_none() => {
                    beats += 1;
                    id == 0 || beats % (self.state.borrow().spared_beats(index) + 1) == 0
                }
                () = self.wants_grant.notified(), if asked_at.is_none() => true,
                () = self.has_ends[index].notified() => false,
            };
            asked_at = asked_at.or(is_beat.then(now));
            for message in is_beat.then(|| self.heartbeat()).into_iter().chain(self.report(index, &mut reported)) {
                id += 1;
                wire.feed(ClientMessage::Request(Request { context: tarpc::context::current(), id, message })).await?;
            }
            wire.flush().await?;
        }
    }

    fn heartbeat(&self) -> ControllerRequest {
        let (state, worker) = (self.state.borrow(), self.name.clone());
        let Some(SessionOpened { cluster, session, grant }) = &state.opened else {
            let (data_dir, address) = (self.data_dir, String::new());
            let caller = chrono_flow_agent::cluster::calls::Caller {
                worker,
                data_dir,
                address,
                labels: labels(self.number),
                slots: SLOTS,
                accounts: None,
            };
            return ControllerRequest::OpenSession { request: caller.open_session(Default::default(), now()) };
        };
        let heartbeat = Heartbeat {
            cluster: *cluster,
            ledger: grant.ledger,
            worker,
            session: *session,
            now: now(),
            slots: SLOTS,
            running: 0,
            waiting: state.waiting.len() as u32,
            is_draining: false,
            trouble: None,
            version: Some(NodeVersion::OWN),
            git_commit: None,
            findings: Vec::new(),
            secret_files: None,
            accounts: None,
            level: Some(chrono_flow_model::level::level_max()),
        };
        ControllerRequest::Heartbeat { heartbeat }
    }

    fn report(&self, index: usize, reported: &mut Vec<RunId>) -> Option<ControllerRequest> {
        let state = self.state.borrow();
        let opened = state.opened.as_ref().filter(|_| state.leader == index && reported.is_empty() && !state.ends.is_empty())?;
        let (cluster, ledger, session, runs) = (opened.cluster, opened.grant.ledger, opened.session, state.ends.clone());
        reported.extend(runs.iter().map(|end| end.run));
        let report = Report {
            cluster,
            ledger,
            worker: self.name.clone(),
            session,
            runs,
            usage: Vec::new(),
            values: Vec::new(),
            secrets: Vec::new(),
            images: Vec::new(),
        };
        Some(ControllerRequest::Report { report })
    }

    fn answered(&self, index: usize, answer: ControllerResponse, asked_at: &mut Option<UnixMs>, reported: &mut Vec<RunId>) {
        let state = &mut *self.state.borrow_mut();
        let grant = match answer {
            ControllerResponse::Report(ack) => {
                if ack.is_err() && state.leader == index {
                    state.leader = usize::MAX; // Until the next grant.
                }
                let acks = reported.drain(..).zip(ack.map(|ack| ack.closed_at).unwrap_or_default());
                let now = now();
                state.closed.retain(|(_, at)| now.since(*at) < 15_000);
                for (run, _) in acks.filter(|(_, closed_at)| closed_at.is_some()) {
                    state.ends.retain(|end| end.run != run);
                    state.closed.push((run, now));
                }
                return;
            }
            ControllerResponse::Heartbeat(Err(refusal @ Refusal::OtherSession { .. })) => {
                eprintln!("{}: {refusal}", self.name);
                std::process::exit(1)
            }
            ControllerResponse::Heartbeat(grant) => grant.ok(),
            ControllerResponse::OpenSession(opened) => opened.ok().map(|opened| state.opened.insert(opened).grant.clone()),
            ControllerResponse::CloseSession(_) => None,
        };
        if let (Some(asked_at), Some(grant), Some(opened)) = (asked_at.take(), grant, &mut state.opened)
            && grant.term >= opened.grant.term
        {
            if state.permit_end <= now() {
                self.changed.notify_one();
            }
            (state.leader, state.permit_end) = (index, state.permit_end.max(asked_at + grant.permit_ms as i64));
            (opened.grant, state.granted_at) = (grant, now());
        }
    }

    async fn serve(self: Rc<Light>, connection: Connection) -> Result<()> {
        let mut wire = transport::<_, ClientMessage<WorkerRequest>, _>(connection);
        loop {
            let ClientMessage::Request(Request { id, message, .. }) = wire.next().await.context("closed")?? else { continue };
            let answer = match message {
                WorkerRequest::Stage { order } => WorkerResponse::Stage(self.obey(order, State::stage)),
                WorkerRequest::Revoke { order } => WorkerResponse::Revoke(self.obey(order, State::revoke)),
                WorkerRequest::Health {} => WorkerResponse::Health(WorkerHealth { session: None, is_draining: false, trouble: None }),
                other => bail!("the bench causes no {other:?}"),
            };
            wire.send(Response { request_id: id, message: Ok(answer) }).await?;
        }
    }

    fn obey<T, A>(&self, order: Order<Vec<T>>, each: fn(&mut State, T) -> A) -> Result<Vec<A>, Refusal> {
        let mut state = self.state.borrow_mut();
        let seen = state.opened.as_ref().filter(|opened| opened.session == order.session).map_or(0, |opened| opened.grant.term);
        if order.term < seen {
            return Err(Refusal::OldTerm { seen, given: order.term });
        }
        if order.term > seen {
            self.wants_grant.notify_waiters();
            return Err(Refusal::Busy { what: "no grant of this term yet".into() });
        }
        self.changed.notify_one();
        Ok(order.body.into_iter().map(|one| each(&mut state, one)).collect())
    }

    async fn start_due(self: Rc<Light>) -> Result<()> {
        loop {
            let wait_ms = self.start_now(now())?.unwrap_or(60_000);
            let _ = tokio::time::timeout(Duration::from_millis(wait_ms as u64), self.changed.notified()).await;
        }
    }

    /// Returns the time until the next start.
    fn start_now(&self, now: UnixMs) -> Result<Option<i64>> {
        let state = &mut *self.state.borrow_mut();
        if now >= state.permit_end {
            return Ok(None);
        }
        for Stage { run, epoch, origin, .. } in state.waiting.extract_if(.., |stage| stage.start_at <= now) {
            self.host.notes.borrow_mut().write_all([origin.job.0, origin.scheduled_at.0, now.0].map(i64::to_le_bytes).as_flattened())?;
            let outcome = Outcome { started_at: Some(now), exit_code: Some(0), ..Outcome::unstarted(RunState::Succeeded, None, now) };
            state.ends.push(RunReport { run, epoch, event: RunEvent::Ended { outcome, output: Some(Vec::new()) } });
            self.has_ends.get(state.leader).into_iter().for_each(Notify::notify_one);
        }
        Ok(state.waiting.iter().map(|stage| stage.start_at.since(now)).min())
    }
}

impl State {
    fn spared_beats(&self, index: usize) -> u32 {
        let is_led = self.leader != index && now().since(self.granted_at) < 1_500;
        self.opened.as_ref().and_then(|opened| opened.grant.spared_beats).filter(|_| is_led).unwrap_or(0)
    }

    fn has_started(&self, run: RunId) -> bool {
        self.ends.iter().any(|end| end.run == run) || self.closed.iter().any(|(closed, _)| *closed == run)
    }

    fn stage(&mut self, stage: Stage) -> StageAck {
        let Stage { run, epoch, .. } = stage;
        if self.revoked.get(&run) >= Some(&epoch) {
            return StageAck { run, epoch, result: StageResult::Revoked };
        }
        if !self.has_started(run) && self.waiting.iter().all(|known| known.run != run) {
            self.waiting.push(stage);
        }
        StageAck { run, epoch, result: StageResult::Accepted }
    }

    fn revoke(&mut self, RunRef { run, epoch }: RunRef) -> RevokeAck {
        let not_started = !self.has_started(run);
        if not_started {
            self.waiting.retain(|known| (known.run, known.epoch) != (run, epoch));
            self.revoked.entry(run).and_modify(|known| *known = epoch.max(*known)).or_insert(epoch);
        }
        RevokeAck { run, epoch, not_started }
    }
}
