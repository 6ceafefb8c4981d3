//! Tests of the driver with a real log and a real database, but without a worker.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use chrono_flow_consensus::{self as consensus, NoPeers, NodeConfig};
use chrono_flow_driver::{self as driver, EngineConfig, EngineHandle, Machine, SharedLedger};
use chrono_flow_engine::core::{FATES_PER_ENTRY_MAX, Settings};
use chrono_flow_interface::{ClusterApi, EngineError, JobChange, JobsApi, Requester, RunsApi, WorkersApi};
use chrono_flow_ledger::{Closing, Command, Lane, OpenRun, Reply, Request, encode_entry};
use chrono_flow_model::runs::ending::sentence;
use chrono_flow_model::{
    CatchUp, Container, JobId, JobSpec, Outcome, OutputPart, Overlap, Reason, Run, RunId, RunState, SessionId, Stream, UnixMs, WorkerId,
    WorkerState,
};
use chrono_flow_platform::os::clock::Moment;
use chrono_flow_platform::os::shutdown::Shutdown;
use chrono_flow_rpc::codec;
use chrono_flow_rpc::link::{Connection, Dial};
use chrono_flow_rpc::services::wire::{
    Cancel, FRAME_BYTES_MAX, HeldRun, OpenSession, Order, OutputPage, PROTOCOL_VERSION, ReadOutput, Refusal, Report, RevokeAck, RunEvent,
    RunRef, RunReport, Stage, StageAck, StageResult, Worker, WorkerHealth,
};
use chrono_flow_store::sqlite::SqliteStore;
use chrono_flow_store::{HistoryReader, HistoryWriter, RecordBatch, Retention, RunFilter, RunRecord, Step};
use futures::{FutureExt, StreamExt};
use tarpc::context::Context;
use tarpc::server::{BaseChannel, Channel};

use super::world::{CLUSTER, DAY};

/// More than the recorder writes in one transaction.
const RUNS: u128 = 2_500;

/// The worker does not have the output of a run whose id ends with this number.
const LOST_OUTPUT: u128 = 0xdead_beef;

struct Nobody;

#[async_trait]
impl Dial for Nobody {
    async fn dial(&self, _address: &str) -> io::Result<Connection> {
        Err(io::ErrorKind::ConnectionRefused.into())
    }
}

/// The output of every run: one byte.
fn output() -> Vec<OutputPart> {
    vec![OutputPart { offset: 0, stream: Stream::Stdout, bytes: b"x".to_vec() }]
}

/// A worker that accepts all runs but starts none.
#[derive(Clone)]
struct Taker;

impl Worker for Taker {
    async fn stage(self, _: Context, order: Order<Vec<Stage>>) -> Result<Vec<StageAck>, Refusal> {
        let ack = |stage: &Stage| StageAck { run: stage.run, epoch: stage.epoch, result: StageResult::Accepted };
        Ok(order.body.iter().map(ack).collect())
    }
    async fn revoke(self, _: Context, order: Order<Vec<RunRef>>) -> Result<Vec<RevokeAck>, Refusal> {
        Ok(order.body.iter().map(|of| RevokeAck { run: of.run, epoch: of.epoch, not_started: true }).collect())
    }
    async fn cancel(self, _: Context, _: Order<Vec<Cancel>>) -> Result<(), Refusal> {
        Ok(())
    }
    async fn list(self, _: Context, _: Order<()>) -> Result<Vec<HeldRun>, Refusal> {
        Ok(Vec::new())
    }
    async fn read_output(self, _: Context, read: ReadOutput) -> Result<OutputPage, Refusal> {
        if read.run.0.as_u128() & 0xffff_ffff == LOST_OUTPUT {
            return Err(Refusal::UnknownRun(read.run));
        }
        Ok(OutputPage { parts: output(), next: 1, is_complete: true })
    }
    async fn health(self, _: Context) -> WorkerHealth {
        WorkerHealth { session: None, is_draining: false, trouble: None }
    }
}

/// Connects to such a worker at every address except one, which refuses as long as the test wants.
#[derive(Clone, Default)]
struct Takers {
    is_away: Arc<AtomicBool>,
    refusals: Arc<AtomicUsize>,
}

#[async_trait]
impl Dial for Takers {
    async fn dial(&self, address: &str) -> io::Result<Connection> {
        if address == "away:1" && self.is_away.load(Ordering::SeqCst) {
            self.refusals.fetch_add(1, Ordering::SeqCst);
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        let (ours, theirs) = tokio::io::duplex(64 * 1024);
        let channel = BaseChannel::with_defaults(codec::serving(theirs, FRAME_BYTES_MAX));
        tokio::spawn(channel.execute(Taker.serve()).for_each_concurrent(None, |call| call));
        Ok(Box::new(ours))
    }
}

struct Controller {
    store: Arc<SqliteStore>,
    node: consensus::Handle<Vec<Reply>>,
    shared: Arc<SharedLedger>,
    engine: EngineHandle,
    shutdown: Shutdown,
    _dir: tempfile::TempDir,
}

impl Controller {
    async fn start() -> Controller {
        Controller::start_with(Nobody).await
    }

    async fn start_with(workers: impl Dial) -> Controller {
        let dir = tempfile::tempdir().unwrap();
        let store = Arc::new(SqliteStore::open(&dir.path().join("db")).unwrap());
        let (machine, shared) = Machine::new();
        let members = BTreeMap::from([(1, "here".to_owned())]);
        let node = consensus::start(NodeConfig::new(1, dir.path().join("raft"), CLUSTER, members), machine, NoPeers).unwrap();
        let config = EngineConfig {
            settings: Settings {
                lookahead_ms: 2_000,
                skew_ms_max: 500,
                unrecorded_max: 1_000_000,
                jobs_bytes_max: 512 << 20,
                fates_max: FATES_PER_ENTRY_MAX,
            },
            has_metrics_reserves: true,
            history_days: 30,
            history_runs: 1_000_000,
            history: Default::default(),
            notify: Default::default(),
        };
        let shutdown = Shutdown::default();
        let (engine, _) = driver::start(
            config,
            store.clone(),
            node.clone(),
            shared.clone(),
            Arc::new(workers),
            Arc::new(driver::NobodyElse),
            shutdown.clone(),
        );
        until("the ledger does not begin", || shared.ledger().has_begun()).await;
        Controller { store, node, shared, engine, shutdown, _dir: dir }
    }

    async fn create(&self, spec: JobSpec) -> JobId {
        self.engine.change(JobChange::Create(spec), Requester::default()).await.unwrap().job.expect("it was made").id
    }

    async fn stop(self) {
        self.shutdown.request();
        self.node.stop().await;
    }
}

fn spec(name: &str, is_enabled: bool) -> JobSpec {
    let mut spec = JobSpec::new(name, "* * * * * *", "true");
    (spec.is_enabled, spec.overlap, spec.catch_up) = (is_enabled, Overlap::Allow, CatchUp::None);
    spec
}

async fn until(what: &str, is_so: impl Fn() -> bool) {
    let waited = async {
        while !is_so() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), waited).await.expect(what);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_entry_that_ends_more_runs_than_one_transaction_takes_is_recorded_all_the_same() {
    let controller = Controller::start().await;
    let ids: Vec<RunId> = (0..RUNS).map(|n| RunId::at(DAY, n)).collect();
    let job = controller.create(spec("often", false)).await;
    let request = |run: &RunId| Request { id: run.0, is_named: false };
    let asked = ids.iter().map(|run| Command::Trigger { at: DAY, request: request(run), job, run: *run, session: None });
    let ended = ids.iter().map(|run| Command::Cancel { at: DAY, run: *run, reason: Reason::Requested });
    let commands: Vec<Command> = asked.chain(ended).collect();
    controller.node.propose(encode_entry(&commands)).await.unwrap();
    until("the ledger never gets rid of them", || controller.engine.unrecorded() == 0).await;
    for id in ids {
        assert!(controller.store.run(id).await.unwrap().is_some(), "run {id} is not in the store");
    }
    controller.stop().await;
}

/// The request of a worker whose clock is ahead.
fn request(previous: Option<SessionId>, ahead_ms: i64) -> OpenSession {
    OpenSession {
        cluster: Some(CLUSTER),
        ledger: 0,
        protocol_version: PROTOCOL_VERSION,
        worker: WorkerId("w".into()),
        data_dir: uuid::Uuid::from_u128(1),
        address: "nowhere:1".into(),
        labels: BTreeMap::new(),
        slots: 4,
        now: Moment::now().wall + ahead_ms,
        previous,
        not_started: Vec::new(),
        adopted: Vec::new(),
        to_report: Vec::new(),
        journal_is_whole: true,
        strangers: Vec::new(),
        keeping: None,
        accounts: None,
    }
}

async fn first_session(controller: &Controller, ahead_ms: i64) -> SessionId {
    loop {
        match controller.engine.open_session(request(None, ahead_ms)).await {
            Ok(opened) => return opened.session,
            Err(refusal) => assert!(matches!(refusal, Refusal::NotLeader { .. }), "{refusal}"), // The loop does not know it yet.
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_with_a_wrong_clock_gets_no_work_from_the_start_of_its_session() {
    for (ahead_ms, state) in [(0, WorkerState::Ready), (3_000, WorkerState::BadClock), (-3_600_000, WorkerState::BadClock)] {
        let controller = Controller::start().await;
        first_session(&controller, ahead_ms).await;
        let states: Vec<WorkerState> = controller.engine.workers().iter().map(|worker| worker.state).collect();
        assert_eq!(states, [state], "{ahead_ms} ms ahead");
        controller.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_that_may_have_started_within_the_clock_limit_are_lost_with_the_journal() {
    let controller = Controller::start_with(Takers::default()).await;
    let session = first_session(&controller, 0).await;
    controller.create(spec("each second", true)).await;
    let held_by = |session: SessionId| -> Vec<(RunId, UnixMs)> {
        let ledger = controller.shared.ledger();
        let is_its = |run: &&Arc<OpenRun>| run.assigned.as_ref().is_some_and(|assigned| assigned.session == session);
        ledger.open_runs().filter(is_its).map(|run| (run.id, run.scheduled_at)).collect()
    };
    // Fires are decided two seconds ahead.
    until("nothing is decided", || held_by(session).len() > 1).await;
    let held = held_by(session);
    let lacking = OpenSession { journal_is_whole: false, ..request(Some(session), 0) };
    let opened = controller.engine.open_session(lacking).await.unwrap().session;
    let ledger = controller.shared.ledger();
    let at = ledger.session(opened).expect("it is open").opened_at;
    // If an attempt is lost, the next one is a new run.
    for (run, instant) in held {
        assert_eq!(ledger.open_run(run).is_none(), instant <= at + 3 * 500, "due at {instant}, opened at {at}");
    }
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_after_a_refusal_go_to_a_worker_that_answers() {
    let workers = Takers::default();
    workers.is_away.store(true, Ordering::SeqCst);
    let controller = Controller::start_with(workers.clone()).await;
    first_session(&controller, 0).await;
    let open = |name: &str, address: &str, slots, data_dir| OpenSession {
        worker: WorkerId(name.into()),
        address: address.into(),
        slots,
        data_dir: uuid::Uuid::from_u128(data_dir),
        ..request(None, 0)
    };
    // The unreachable worker has so many slots that it always has less work for each slot than the other.
    let away = controller.engine.open_session(open("big", "away:1", 10_000, 2)).await.unwrap().session;
    let job = controller.create(spec("by hand", false)).await;
    let trigger = async || {
        let run = controller.engine.trigger(job, BTreeMap::new(), Requester::default()).await.unwrap().run.id;
        // If the loop does not know the job yet, the run is assigned by the next entry.
        let assigned = || controller.shared.ledger().open_run(run).and_then(|run| run.assigned.clone());
        until("nobody gets it", || assigned().is_some()).await;
        assigned().expect("it was given to somebody").session
    };
    trigger().await;
    assert_eq!(trigger().await, away, "nothing is known of it yet");
    until("nobody is refused", || workers.refusals.load(Ordering::SeqCst) > 1).await;
    for _ in 0..5 {
        assert_ne!(trigger().await, away);
    }
    workers.is_away.store(false, Ordering::SeqCst);
    let patience = Instant::now() + Duration::from_secs(30);
    while trigger().await != away {
        assert!(Instant::now() < patience, "it answers, and gets nothing");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_missed_a_reply_is_told_its_newest_session() {
    let controller = Controller::start().await;
    let open = |previous| controller.engine.open_session(request(previous, 0));
    let first = first_session(&controller, 0).await;
    assert_eq!(open(None).await.unwrap_err(), Refusal::NewerSession { newest: first });
    let both = tokio::join!(open(Some(first)), open(Some(first)));
    let (Ok(opened), Err(refusal)) = (if both.0.is_ok() { both } else { (both.1, both.0) }) else { panic!("one of the two is opened") };
    assert_eq!(refusal, Refusal::NewerSession { newest: opened.session });
    assert!(controller.shared.ledger().session(opened.session).is_some());
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fires_are_decided_however_many_requests_come() {
    let controller = Controller::start().await;
    let by_hand = controller.create(spec("by hand", false)).await;
    let callers: Vec<_> = (0..64)
        .map(|_| {
            let engine = controller.engine.clone();
            tokio::spawn(async move {
                while !matches!(engine.trigger(by_hand, BTreeMap::new(), Requester::default()).await, Err(EngineError::NoSuchJob)) {}
            })
        })
        .collect();
    until("nothing is triggered", || controller.shared.ledger().open_runs().count() > 100).await;
    let fires = controller.create(spec("each second", true)).await;
    until("nothing is decided", || controller.shared.ledger().open_runs_of(fires).next().is_some()).await;
    assert!(callers.iter().all(|caller| !caller.is_finished()), "nobody asks any more");
    callers.iter().for_each(|caller| caller.abort());
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn manual_runs_are_refused_while_too_many_wait_for_a_worker() {
    let controller = Controller::start().await;
    let (job, at) = (controller.create(spec("by hand", false)).await, Moment::now().wall);
    let trigger = |run: RunId| Command::Trigger { at, request: Request { id: run.0, is_named: false }, job, run, session: None };
    let commands: Vec<Command> = (0..10_000).map(|n| trigger(RunId::at(at, n))).collect();
    controller.node.propose(encode_entry(&commands)).await.unwrap();
    // The loop may not have seen the entry yet.
    let patience = Instant::now() + Duration::from_secs(30);
    while !matches!(controller.engine.trigger(job, BTreeMap::new(), Requester::default()).await, Err(EngineError::Busy(_))) {
        assert!(Instant::now() < patience, "there is no limit");
    }
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_container_shows_its_newest_wait_and_its_digest_is_recorded() {
    let controller = Controller::start().await;
    until("the level does not rise", || controller.shared.ledger().level() >= 7).await;
    let container = Some(Box::new(Container { image: "debian".into(), ..Container::default() }));
    let job = controller.create(JobSpec { container, ..spec("boxed", false) }).await;
    let session = first_session(&controller, 0).await;
    let at = Moment::now().wall;
    let run = RunId::at(at, 1);
    let trigger = Command::Trigger { at, request: Request { id: run.0, is_named: false }, job, run, session: Some(session) };
    controller.node.propose(encode_entry(&[trigger])).await.unwrap();
    until("the run is not opened", || controller.shared.ledger().open_run(run).is_some()).await;

    let digest = format!("sha256:{}", "a".repeat(64));
    let report = async |event| {
        let (usage, values, secrets) = Default::default();
        let runs = vec![RunReport { run, epoch: 1, event }];
        let images = vec![(run, digest.clone()), (run, "no digest".into())];
        let report = Report { cluster: CLUSTER, ledger: 0, worker: WorkerId("w".into()), session, runs, usage, values, secrets, images };
        controller.engine.report(report).await.unwrap();
        controller.engine.live_run(run).map(|run| sentence(&run))
    };
    let hangs = |why: &str| RunEvent::Hangs { why: why.into() };
    let has_trouble = |code| controller.engine.cluster().troubles.iter().any(|trouble| trouble.code == code);
    report(hangs("1 of 9 MB")).await;
    assert_eq!(report(hangs("5 of 9 MB")).await.unwrap(), "It waits to start on w: 5 of 9 MB.");
    assert_eq!(report(RunEvent::Started { at }).await.unwrap(), "It is running on w.");
    assert_eq!(report(hangs("Docker is silent")).await.unwrap(), "It is running on w: Docker is silent.");
    assert!(has_trouble("container_unknown") && !has_trouble("process_unkillable"));
    let unknown = controller.engine.cluster().troubles.into_iter().find(|trouble| trouble.code == "container_unknown").unwrap();
    assert!(unknown.impact.contains("boxed") && unknown.clone().for_team(|job| job == "boxed").is_some());
    assert!(unknown.for_team(|_| false).is_none());
    report(RunEvent::Started { at }).await;
    assert!(!has_trouble("container_unknown"));

    let outcome = Outcome { started_at: Some(at), ..Outcome::unstarted(RunState::Succeeded, None, at) };
    report(RunEvent::Ended { outcome, output: Some(Vec::new()) }).await;
    until("the run is not recorded", || controller.shared.ledger().run(run).is_none()).await;
    let stored = controller.store.run(run).await.unwrap().unwrap();
    assert_eq!((stored.image_digest, stored.parameters.len()), (Some(digest), 0));
    controller.stop().await;
}

/// Records a run while its worker can't be reached. Returns the worker's session, too.
async fn record_without_output(run: RunId) -> (Controller, Option<SessionId>) {
    let workers = Takers::default();
    workers.is_away.store(true, Ordering::SeqCst);
    let controller = Controller::start_with(workers.clone()).await;
    let (job, at) = (controller.create(spec("by hand", false)).await, Moment::now().wall);
    let first = first_session(&controller, 0).await;
    let away = OpenSession { address: "away:1".into(), ..request(Some(first), 0) };
    let session = Some(controller.engine.open_session(away).await.unwrap().session);
    let trigger = Command::Trigger { at, request: Request { id: run.0, is_named: false }, job, run, session };
    controller.node.propose(encode_entry(&[trigger])).await.unwrap();
    until("the run is not opened", || controller.shared.ledger().open_run(run).is_some()).await;
    let epoch = controller.shared.ledger().open_run(run).expect("it is open").epoch;
    let outcome = Outcome { started_at: Some(at), output_bytes: 1, ..Outcome::unstarted(RunState::Succeeded, None, at) };
    controller.node.propose(encode_entry(&[Command::Close { at, runs: vec![Closing { run, epoch, outcome }] }])).await.unwrap();

    until("the run is not recorded", || controller.shared.ledger().missing_outputs().count() == 1).await;
    (controller, session)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_says_why_its_output_is_missing_and_gets_it_when_the_worker_is_back() {
    let run = RunId::at(Moment::now().wall, 1);
    let (controller, session) = record_without_output(run).await;
    let why = controller.store.run(run).await.unwrap().unwrap().output_missing.expect("the row has a reason");
    assert!(why.contains("worker w"), "{why}");

    controller.engine.open_session(request(session, 0)).await.unwrap();
    until("the output is not fetched", || controller.shared.ledger().missing_outputs().count() == 0).await;
    assert_eq!(controller.store.run(run).await.unwrap().unwrap().output_missing, None);
    assert_eq!(controller.store.output(run, 0, 1_024).await.unwrap().parts, output());
    controller.stop().await;
}

/// As long as the ledger waits for an output, its worker can't delete any later one.
#[tokio::test(flavor = "multi_thread")]
async fn the_ledger_stops_waiting_for_output_that_the_worker_has_lost() {
    let run = RunId::at(Moment::now().wall, LOST_OUTPUT);
    let (controller, session) = record_without_output(run).await;
    controller.engine.open_session(request(session, 0)).await.unwrap();
    until("the ledger still waits", || controller.shared.ledger().missing_outputs().count() == 0).await;
    assert_eq!(controller.store.run(run).await.unwrap().unwrap().output_missing.as_deref(), Some("its worker no longer has it"));
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ledger_stops_waiting_for_the_output_of_a_deleted_run() {
    let now = Moment::now().wall;
    let (controller, session) = record_without_output(RunId::at(now, 1)).await;
    let everything = Retention { older_than: Some(now + 3_600_000), runs_max: None, batch_max: 10 };
    assert_eq!(controller.store.prune_runs(everything).await.unwrap(), 1);
    controller.engine.open_session(request(session, 0)).await.unwrap();
    until("the ledger still waits", || controller.shared.ledger().missing_outputs().count() == 0).await;
    controller.stop().await;
}

/// The backup has the run as lost. Its true outcome came later, and still waits for its output.
#[tokio::test(flavor = "multi_thread")]
async fn the_older_row_of_a_restored_backup_does_not_return_to_the_ledger() {
    let id = RunId::at(Moment::now().wall, 1);
    let (controller, session) = record_without_output(id).await;
    let ledger = controller.shared.ledger();
    let at = ledger.recorded_up_to(Lane::Runs);
    let run = Run { state: RunState::Lost, output_bytes: 0, output_missing: None, ..controller.store.run(id).await.unwrap().unwrap() };
    let batch = RecordBatch { runs: vec![RunRecord::new(at + 1, run)], ..RecordBatch::default() };
    controller.store.record_runs(Step { ledger: ledger.number(), from: at, to: at }, batch).await.unwrap();
    controller.engine.open_session(request(session, 0)).await.unwrap();
    until("the ledger still waits", || controller.shared.ledger().missing_outputs().count() == 0).await;
    let ledger = controller.shared.ledger();
    assert_eq!((ledger.unrecorded_len(), ledger.recorded_up_to(Lane::Runs)), (0, at), "the ledger has taken the row");
    controller.stop().await;
}

/// Whether `read` waits while no blocking thread is free. If it does not, it works on the thread that polls it.
fn needs_a_blocking_thread(read: impl Future) -> bool {
    let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).build().unwrap();
    let (release, released) = std::sync::mpsc::channel::<()>();
    runtime.spawn_blocking(move || released.recv());
    let waits = {
        let _entered = runtime.enter();
        read.now_or_never().is_none()
    };
    drop(release);
    runtime.shutdown_background();
    waits
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_do_not_scan_many_unrecorded_runs_on_the_threads_of_the_scheduler() {
    let controller = Controller::start().await;
    let job = controller.create(spec("often", false)).await;
    controller.store.close().await.unwrap();
    let ended = |n: u128| {
        let run = RunId::at(DAY, n);
        let request = Request { id: run.0, is_named: false };
        [Command::Trigger { at: DAY, request, job, run, session: None }, Command::Cancel { at: DAY, run, reason: Reason::Requested }]
    };
    for entry in 0..3 {
        let commands: Vec<Command> = (entry * RUNS..(entry + 1) * RUNS).flat_map(ended).collect();
        controller.node.propose(encode_entry(&commands)).await.unwrap();
    }
    until("the runs do not wait for the database", || u128::from(controller.shared.ledger().unrecorded_len()) == 3 * RUNS).await;

    assert!(needs_a_blocking_thread(controller.engine.live_last_runs(&[job])), "the list of jobs");
    assert!(needs_a_blocking_thread(controller.engine.live_runs(&RunFilter::default(), None, 10)), "the list of runs");
    assert_eq!(controller.engine.live_last_runs(&[job]).await.len(), 1);
    controller.stop().await;
}
