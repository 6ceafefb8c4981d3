//! The main loop: waits for the next event, passes it to `Turns`, and does what that returns.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use foldhash::HashMap;
use futures::future::BoxFuture;
use tokio::runtime::{self, RuntimeFlavor};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinHandle;

use crate::notify::Mailer;
use crate::occurrences::{deadlines, needs, recall};
use chrono_flow_consensus::{Applied, Handle, ProposeError};
use chrono_flow_ledger::{Lane, Reply};
use chrono_flow_model::SessionId;
use chrono_flow_model::testing::failpoint;
use chrono_flow_platform::os::clock::Clock;
use chrono_flow_platform::os::memory::give_back_memory;
use chrono_flow_platform::os::shutdown::Shutdown;
use chrono_flow_rpc::link::Dial;
use chrono_flow_store::released::Store;

use super::backfills::release;
use super::monitor::{late_runs, notifications, pulse, trouble_alerts, troubles};
use super::orders::delivery::LinkEvent;
use super::orders::link::{LinkConfig, WorkerLink};
use super::recorder::{balance, begin, coverage, history, retention, settings, successes, tasks, timers};
use super::state::job_health::JobHealth;
use super::state::machine::SharedLedger;
use super::state::members::Members;
use super::state::outputs::{Connections, Outputs, Spools};
use super::state::peers::{Peers, Pulses, secret_keys};
use super::state::queue::{PROPOSALS_WAITING_MAX, Proposer, Request};
use super::state::quorum::Quorum;
use super::state::shared::{EngineConfig, EngineHandle, EngineState, OPENINGS_MAX, Reads, TroubleFacts};
use super::state::traces::{self, Traces};
use super::turns::{Todo, Turns};
use super::volatile::VolatileState;
use super::volatile::clocks::reading;

/// How many results of worker links may wait for the loop. Further links wait until there is room.
const LINK_EVENTS_MAX: usize = 8_192;

/// The parts of the program that the engine uses.
pub struct Surroundings {
    pub store: Arc<dyn Store>,
    pub consensus: Handle<Vec<Reply>>,
    pub shared: Arc<SharedLedger>,
    pub spools: Arc<dyn Spools>,
    pub peers: Arc<dyn Peers>,
    pub clock: Clock,
    /// False in a simulation, where the speed of a thread must not change the history.
    pub has_threads: bool,
}

/// An engine that is built but not started.
pub struct Parts {
    pub handle: EngineHandle,
    pub turns: Turns,
    /// The requests for `turns`.
    pub inbox: mpsc::Receiver<Request>,
    /// Tasks that talk to the database and to the other controllers. They end at shutdown.
    pub background: Vec<BoxFuture<'static, ()>>,
}

pub fn assemble(config: EngineConfig, surroundings: Surroundings, shutdown: Shutdown) -> Parts {
    let Surroundings { store, consensus, shared, spools, peers, clock, has_threads } = surroundings;
    let (requests, inbox) = mpsc::channel(PROPOSALS_WAITING_MAX);
    let volatile = Arc::new(VolatileState::new(config.settings.skew_ms_max));
    let cluster = consensus.identity().cluster_id;
    // The index is built from this ledger, so the changes up to it are not needed.
    let first = shared.take();
    let turns = Turns::new(cluster, config.settings, first.ledger, first.status, volatile.clone(), reading(&clock));
    let inner = Arc::new(EngineState {
        cluster,
        store: store.into_writer(),
        consensus: consensus.clone(),
        outputs: Outputs::new(spools, shared.clone(), volatile.clone(), cluster),
        shared,
        volatile,
        proposer: Proposer(requests),
        quorum: Quorum::default(),
        openings: Semaphore::new(OPENINGS_MAX),
        members: Members::new(consensus),
        peers,
        pulses: Pulses::default(),
        clock,
        has_threads,
        reads: Reads::default(),
        mailer: Mailer::new(config.notify.clone()),
        settings: config.settings,
        has_metrics_reserves: config.has_metrics_reserves,
        trouble_facts: TroubleFacts::default(),
        job_health: Arc::new(JobHealth::new(Traces::new(config.notify.traces_url.as_deref()))),
    });
    let handle = EngineHandle { inner: inner.clone() };
    let background: Vec<BoxFuture<'static, ()>> = vec![
        Box::pin(begin::run(handle.clone(), shutdown.clone())),
        Box::pin(inner.quorum.clone().run(inner.consensus.clone(), inner.shared.clone(), shutdown.clone())),
        Box::pin(pulse::run(inner.clone(), shutdown.clone())),
        Box::pin(tasks::run(inner.clone(), Lane::Changes, shutdown.clone())),
        Box::pin(tasks::run(inner.clone(), Lane::Runs, shutdown.clone())),
        Box::pin(timers::lane::run(inner.clone(), shutdown.clone())),
        Box::pin(history::bring_late_outputs(inner.clone(), shutdown.clone())),
        Box::pin(settings::run(inner.clone(), shutdown.clone())),
        Box::pin(successes::run(inner.clone(), shutdown.clone())),
        Box::pin(coverage::run(inner.clone(), shutdown.clone())),
        Box::pin(needs::run(inner.clone(), shutdown.clone())),
        Box::pin(recall::run(inner.clone(), shutdown.clone())),
        Box::pin(deadlines::run(inner.clone(), shutdown.clone())),
        Box::pin(release::run(inner.clone(), shutdown.clone())),
        Box::pin(retention::run(inner, config, shutdown)),
    ];
    Parts { handle, turns, inbox, background }
}

/// Starts the loop and the background tasks. They end at shutdown.
pub fn start(
    config: EngineConfig,
    store: Arc<dyn Store>,
    consensus: Handle<Vec<Reply>>,
    shared: Arc<SharedLedger>,
    workers: Arc<dyn Dial>,
    peers: Arc<dyn Peers>,
    shutdown: Shutdown,
) -> (EngineHandle, Vec<JoinHandle<()>>) {
    let clock = Clock::default();
    let (events, from_links) = mpsc::channel(LINK_EVENTS_MAX);
    let for_links = shared.clone();
    let with_secret = peers.clone();
    let links = LinkConfig {
        cluster: consensus.identity().cluster_id,
        skew_ms: config.settings.skew_ms_max,
        workers: workers.clone(),
        secret_keys: Arc::new(move || secret_keys(with_secret.secret().as_deref())),
        events,
        clock: clock.clone(),
        count_sessions: Arc::new(move || for_links.current().sessions_len()),
    };
    let spools = Arc::new(Connections::new(workers, shared.clone()));
    let surroundings = Surroundings {
        store,
        consensus: consensus.clone(),
        shared: shared.clone(),
        spools,
        peers,
        clock: clock.clone(),
        has_threads: true,
    };
    let Parts { handle, turns, inbox, background } = assemble(config, surroundings, shutdown.clone());
    let engine_loop = EngineLoop {
        turns,
        shared,
        consensus,
        clock,
        in_flight: None,
        links: HashMap::default(),
        link_config: links,
        job_health: handle.inner.job_health.clone(),
        volatile: handle.inner.volatile.clone(),
    };
    let mut tasks = vec![tokio::spawn(engine_loop.run(inbox, from_links, shutdown.clone()))];
    tasks.extend(background.into_iter().map(tokio::spawn));
    tasks.push(tokio::spawn(troubles::watch(handle.inner.clone(), shutdown.clone())));
    tasks.push(tokio::spawn(balance::run(handle.inner.clone(), shutdown.clone())));
    tasks.push(tokio::spawn(notifications::run(handle.inner.clone(), shutdown.clone())));
    tasks.push(tokio::spawn(trouble_alerts::run(handle.inner.clone(), shutdown.clone())));
    tasks.push(tokio::spawn(traces::run(handle.inner.job_health.traces.clone(), shutdown.clone())));
    tasks.push(tokio::spawn(late_runs::run(handle.inner.clone(), shutdown)));
    (handle, tasks)
}

struct EngineLoop {
    turns: Turns,
    shared: Arc<SharedLedger>,
    consensus: Handle<Vec<Reply>>,
    clock: Clock,
    in_flight: Option<BoxFuture<'static, Landed>>,
    links: HashMap<SessionId, WorkerLink>,
    link_config: LinkConfig,
    job_health: Arc<JobHealth>,
    volatile: Arc<VolatileState>,
}

type Landed = Result<Applied<Vec<Reply>>, ProposeError>;

/// Waits for the result of the proposal in flight. Never returns if there is none.
async fn landed(in_flight: &mut Option<BoxFuture<'static, Landed>>) -> Landed {
    match in_flight {
        Some(result) => result.await,
        None => std::future::pending().await,
    }
}

impl EngineLoop {
    async fn run(mut self, mut inbox: mpsc::Receiver<Request>, mut from_links: mpsc::Receiver<LinkEvent>, shutdown: Shutdown) {
        loop {
            let wake = Duration::from_millis(self.turns.wake_in_ms(reading(&self.clock)).max(0) as u64);
            tokio::select! {
                () = self.shared.changed() => self.on_changed(),
                result = landed(&mut self.in_flight) => {
                    self.in_flight = None;
                    // Handlers must see the applied state before they get the replies.
                    self.on_changed();
                    self.turns.landed(result, reading(&self.clock));
                }
                // While a proposal is in flight, a request can only wait.
                Some(request) = inbox.recv(), if self.turns.has_room() && self.in_flight.is_none() => self.turns.request(request),
                Some(event) = from_links.recv() => self.turns.link_event(event),
                () = tokio::time::sleep(wake) => {}
                () = shutdown.requested() => break,
            }
            while self.turns.has_room()
                && let Ok(request) = inbox.try_recv()
            {
                self.turns.request(request);
            }
            while let Ok(event) = from_links.try_recv() {
                self.turns.link_event(event);
            }
            failpoint::stall();
            self.volatile.turns.fetch_add(1, Ordering::Relaxed);
            let todo = self.turns.turn(reading(&self.clock));
            self.act(todo);
        }
        self.turns.stop();
    }

    fn on_changed(&mut self) {
        let update = self.shared.take();
        self.job_health.look(self.turns.ledger(), &update, &self.volatile.timeline);
        for ended in update.ledger.sessions_changed_since(self.turns.ledger()).filter(|id| update.ledger.session(*id).is_none()) {
            self.links.remove(&ended);
        }
        // The index of millions of jobs takes seconds.
        let is_slow = update.must_rebuild && runtime::Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread;
        let absorb = || self.turns.changed(update, reading(&self.clock));
        if !is_slow {
            return absorb();
        }
        tokio::task::block_in_place(|| {
            absorb();
            give_back_memory();
        });
    }

    fn act(&mut self, todo: Todo) {
        if let Some(to) = todo.hand_over {
            let consensus = self.consensus.clone();
            tokio::spawn(async move {
                if let Err(error) = consensus.transfer_leadership(Some(to)).await {
                    log::warn!("can't transfer the leadership: {error}");
                }
            });
        }
        if let Some(entry) = todo.entry {
            let consensus = self.consensus.clone();
            self.in_flight = Some(Box::pin(async move { consensus.propose(entry).await }));
        }
        if todo.must_relink {
            self.links.clear();
        }
        for batch in todo.orders {
            let start = || WorkerLink::start(batch.session.clone(), self.link_config.clone());
            let link = self.links.entry(batch.session.id).or_insert_with(start);
            if let Err(unsent) = link.send(batch) {
                self.turns.unsent(&unsent);
            }
        }
    }
}
