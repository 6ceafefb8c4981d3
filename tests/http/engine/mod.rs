//! A simulated engine: it has a ledger for the jobs, and the runs, output and troubles that a test sets.
//!
//! `calls` answers the server. `absent` has the topics that it does not simulate.

mod absent;
mod calls;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use chrono_flow_interface::{EngineError, LiveOutput, Requester};
use chrono_flow_ledger::{Begin, Command, Import, Ledger, Reply, Request};
use chrono_flow_model::settings::{LOCK, TOKEN};
use chrono_flow_model::{ClusterId, JobId, OutputPart, Run, RunId, RunState, Stream, Token, Trigger, Trouble, UnixMs, WorkerId};
use chrono_flow_store::HistoryReader;
use tokio::sync::Notify;
use uuid::Uuid;

pub const CLUSTER: ClusterId = ClusterId(Uuid::from_u128(7));
pub const NOW: UnixMs = UnixMs::from_secs(1_790_000_000);

#[derive(Default)]
pub struct State {
    ledger: Ledger,
    /// The error of the next calls that need the leader.
    pub trouble: Option<EngineError>,
    pub troubles: Vec<Trouble>,
    pub live: BTreeMap<RunId, Run>,
    /// The output of live runs, and whether it is complete.
    pub output: BTreeMap<RunId, (Vec<OutputPart>, bool)>,
    /// There is no leader, so reads may be outdated.
    pub is_behind: bool,
    pub pending: u32,
    /// The requests about workers and members, and the resulting members.
    pub wishes: Vec<String>,
    pub member_trouble: Option<EngineError>,
    /// How many readers are waiting for output.
    pub waiting: usize,
    /// How far the time has advanced.
    pub later_ms: i64,
}

impl State {
    pub fn declare_lock(&mut self, name: &str) {
        let request = named(&Requester::default());
        self.apply(Command::Put { request, kind: LOCK.name.into(), key: name.into(), value: Some("{}".into()) });
    }

    pub fn token(&self, id: &str) -> Option<Token> {
        self.ledger.token(id)
    }

    /// Stores a token without checks.
    pub fn put_token(&mut self, id: &str, token: &Token) {
        let value = Some(serde_json::to_string(token).unwrap().into());
        self.apply(Command::Put { request: named(&Requester::default()), kind: TOKEN.name.into(), key: id.into(), value });
    }

    fn apply(&mut self, command: Command) -> Reply {
        self.ledger.apply(self.ledger.applied() + 1, vec![command], &mut Vec::new()).remove(0)
    }
}

pub struct TestEngine {
    state: Mutex<State>,
    store: Arc<dyn HistoryReader>,
    printed: Notify,
}

impl TestEngine {
    pub fn new(store: Arc<dyn HistoryReader>) -> TestEngine {
        let begin = Some(Begin { next_job: 1, watermark: NOW });
        let import = Import { after: JobId(0), up_to: JobId(0), jobs: Vec::new(), begin };
        let mut state = State::default();
        state.apply(Command::Found { cluster: CLUSTER, number: 1 });
        state.apply(Command::Import(import));
        TestEngine { state: Mutex::new(state), store, printed: Notify::new() }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Adds output to a live run. `is_end` completes it.
    pub fn print(&self, run: RunId, stream: Stream, text: &str, is_end: bool) {
        {
            let mut state = self.state();
            let (parts, is_complete) = state.output.entry(run).or_default();
            let offset = parts.last().map_or(0, OutputPart::end);
            if !text.is_empty() {
                parts.push(OutputPart { offset, stream, bytes: text.as_bytes().to_vec() });
            }
            *is_complete = is_end;
            if is_end && let Some(run) = state.live.get_mut(&run) {
                (run.state, run.exit_code, run.finished_at) = (RunState::Succeeded, Some(0), Some(NOW + 5));
            }
        }
        self.printed.notify_waiters();
    }

    fn page(&self, run: RunId, from: u64, bytes_max: u32) -> Option<LiveOutput> {
        let state = self.state();
        let live = state.live.get(&run)?;
        let none = (Vec::new(), live.state.is_final());
        let (parts, is_complete) = state.output.get(&run).unwrap_or(&none);
        let mut page = Vec::new();
        let mut room = bytes_max as usize;
        for part in parts.iter().filter(|part| part.end() > from) {
            if room == 0 {
                break;
            }
            room = room.saturating_sub(part.bytes.len());
            page.push(part.clone());
        }
        let next = page.last().map_or(from, OutputPart::end);
        let is_last = parts.last().is_none_or(|last| last.end() <= next);
        Some(LiveOutput { parts: page, next, is_complete: *is_complete && is_last })
    }
}

/// Counts a waiting reader until it has its page or is dropped.
struct Waiting<'a>(&'a TestEngine);

impl Waiting<'_> {
    fn new(engine: &TestEngine) -> Waiting<'_> {
        engine.state().waiting += 1;
        Waiting(engine)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.state().waiting -= 1;
    }
}

/// A run with this state. `number` is also its instant, in seconds after `NOW`.
pub fn run(number: u128, job: i64, state: RunState) -> Run {
    let at = NOW.plus_secs(number as i64);
    let has_started = !matches!(state, RunState::Queued | RunState::Staged | RunState::Skipped);
    Run {
        moved_from: None,
        backfill_id: None,
        key: None,
        id: RunId::at(at, number),
        job_id: JobId(job),
        job_name: "job".into(),
        job_revision: 1,
        trigger: Trigger::Schedule,
        retry_of: None,
        scheduled_at: at,
        attempt: 1,
        state,
        reason: None,
        worker_id: has_started.then(|| WorkerId("worker-1".into())),
        decided_at: None,
        staged_at: None,
        waits_for: None,
        cpu_ms: None,
        memory_peak_bytes: None,
        secrets: Vec::new(),
        image_digest: None,
        rolls_back: false,
        started_at: has_started.then_some(at),
        finished_at: state.is_final().then_some(at + 1),
        exit_code: (state == RunState::Succeeded).then_some(0),
        signal: None,
        error: None,
        output_bytes: 0,
        output_truncated: false,
        output_missing: None,
        skipped_from: None,
        skipped_count: None,
        flow: None,
        parameters: Default::default(),
    }
}

fn named(asker: &Requester) -> Request {
    match &asker.key {
        Some(key) => Request { id: Uuid::new_v5(&CLUSTER.0, key.as_bytes()), is_named: true },
        None => Request { id: Uuid::new_v4(), is_named: false },
    }
}

fn refuse<T>(why: &str) -> Result<T, EngineError> {
    Err(EngineError::Conflict(why.into()))
}
