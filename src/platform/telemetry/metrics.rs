//! Counters and histograms of this process for `/metrics`. The code that does the work calls the functions here. Current values, such as
//! the length of a queue, are read at each request (`http/api/cluster/metrics.rs`).
//!
//! Labels have few values: states, reasons, routes. Only the leader counts runs, so the sum over all controllers is right.

use std::sync::LazyLock;
use std::time::Duration;

use prometheus::{
    Histogram, HistogramVec, IntCounter, IntCounterVec, register_histogram, register_histogram_vec, register_int_counter,
    register_int_counter_vec,
};

use chrono_flow_model::hooks::CallResult;
use chrono_flow_model::time::ms_to_secs_f64;
use chrono_flow_model::{Reason, RunState};

const START_DELAY_S: [f64; 13] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 15.0, 30.0, 60.0, 300.0];
const DURATION_S: [f64; 12] = [0.1, 0.5, 1.0, 5.0, 15.0, 60.0, 300.0, 900.0, 3_600.0, 14_400.0, 43_200.0, 86_400.0];
const WRITE_S: [f64; 11] = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 1.0, 5.0];
const ANSWER_S: [f64; 10] = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 1.0, 5.0, 30.0];

static RUNS: LazyLock<IntCounterVec> = LazyLock::new(|| {
    let help = "Runs that have ended, and scheduled runs that were skipped, by how and why. Counted by the leader.";
    let runs = register_int_counter_vec!("chrono_flow_runs_total", help, &["state", "reason"]).expect(UNIQUE);
    // Creates all counters at 0. Otherwise, the first failure would not appear as an increase.
    for state in RunState::ALL.into_iter().filter(|state| state.is_final()) {
        runs.with_label_values(&[state.name(), ""]);
    }
    for reason in [Reason::Overlap, Reason::Missed, Reason::NoWorker, Reason::QueueFull, Reason::Upstream, Reason::Lock, Reason::Needs] {
        runs.with_label_values(&[RunState::Skipped.name(), reason.name()]);
    }
    for reason in [Reason::Calendar, Reason::Superseded, Reason::Requested] {
        runs.with_label_values(&[RunState::Skipped.name(), reason.name()]);
    }
    for reason in [Reason::Drained, Reason::WorkerRestarted, Reason::WorkerLost, Reason::Quarantined] {
        runs.with_label_values(&[RunState::Lost.name(), reason.name()]);
    }
    runs
});

static MOVED: LazyLock<IntCounter> = LazyLock::new(|| {
    let help = "Scheduled runs that a calendar has moved, and that have ended. Counted by the leader.";
    register_int_counter!("chrono_flow_moved_runs_total", help).expect(UNIQUE)
});

static PARTS: LazyLock<IntCounterVec> = LazyLock::new(|| {
    let help = "Attempts of parts of fan-outs that have ended or were skipped, by how and why. Counted by the leader.";
    let parts = register_int_counter_vec!("chrono_flow_parts_total", help, &["state", "reason"]).expect(UNIQUE);
    for state in [RunState::Succeeded, RunState::Failed, RunState::TimedOut] {
        parts.with_label_values(&[state.name(), ""]);
    }
    for reason in [Reason::Halted, Reason::NoWorker, Reason::Drained, Reason::Lock, Reason::Overlap] {
        parts.with_label_values(&[RunState::Skipped.name(), reason.name()]);
    }
    parts
});

static FLOWS: LazyLock<IntCounterVec> = LazyLock::new(|| {
    let help = "Flows and fan-outs that have ended, by result. Counted by the leader.";
    let flows = register_int_counter_vec!("chrono_flow_flows_total", help, &["state"]).expect(UNIQUE);
    for state in [RunState::Succeeded, RunState::Failed, RunState::Cancelled] {
        flows.with_label_values(&[state.name()]);
    }
    flows
});

static FLOW_DURATION: LazyLock<Histogram> = LazyLock::new(|| {
    let help = "The time from the due time of a flow to its first end. Counted by the leader.";
    register_histogram!("chrono_flow_flow_duration_seconds", help, DURATION_S.to_vec()).expect(UNIQUE)
});

static START_DELAY: LazyLock<Histogram> = LazyLock::new(|| {
    let help = "How late commands start, after the time at which they were to start. Counted by the leader.";
    register_histogram!("chrono_flow_run_start_delay_seconds", help, START_DELAY_S.to_vec()).expect(UNIQUE)
});

static DURATION: LazyLock<Histogram> = LazyLock::new(|| {
    let help = "How long commands run. Counted by the leader.";
    register_histogram!("chrono_flow_run_duration_seconds", help, DURATION_S.to_vec()).expect(UNIQUE)
});

static LOG_WRITE: LazyLock<Histogram> = LazyLock::new(|| {
    let help = "How long it takes to write to the Raft log, fsync included.";
    register_histogram!("chrono_flow_raft_log_write_seconds", help, WRITE_S.to_vec()).expect(UNIQUE)
});

static DATABASE_WRITE: LazyLock<HistogramVec> = LazyLock::new(|| {
    let help = "How long a transaction of the recorder takes, by lane: changes of jobs, runs, or timers.";
    register_histogram_vec!("chrono_flow_database_write_seconds", help, &["lane"], WRITE_S.to_vec()).expect(UNIQUE)
});

static REQUESTS: LazyLock<IntCounterVec> = LazyLock::new(|| {
    let help = "Requests to the API and the pages, by route and status.";
    register_int_counter_vec!("chrono_flow_http_requests_total", help, &["method", "route", "status"]).expect(UNIQUE)
});

static REQUEST_TIME: LazyLock<Histogram> = LazyLock::new(|| {
    let help = "How long requests take until their answer begins.";
    register_histogram!("chrono_flow_http_request_duration_seconds", help, ANSWER_S.to_vec()).expect(UNIQUE)
});

static HOOK_CALLS: LazyLock<IntCounterVec> = LazyLock::new(|| {
    let calls = register_int_counter_vec!("chrono_flow_hook_calls_total", "Calls to hooks, by result.", &["result"]).expect(UNIQUE);
    for result in CallResult::ALL {
        calls.with_label_values(&[result.name()]);
    }
    calls
});

/// The proof for `expect`: registration fails only for invalid or duplicate names.
const UNIQUE: &str = "each name is valid, and registered once";

/// Registers all metrics, so that they begin with 0.
pub fn start() {
    LazyLock::force(&RUNS);
    LazyLock::force(&MOVED);
    LazyLock::force(&PARTS);
    LazyLock::force(&FLOWS);
    LazyLock::force(&REQUESTS);
    LazyLock::force(&HOOK_CALLS);
    LazyLock::force(&DATABASE_WRITE);
    [&START_DELAY, &DURATION, &FLOW_DURATION, &LOG_WRITE, &REQUEST_TIME].into_iter().for_each(|times| drop(LazyLock::force(times).clone()));
}

/// Counts skipped fires, or one run that has ended.
pub fn run_ended(state: RunState, reason: Option<Reason>, count: u64) {
    RUNS.with_label_values(&[state.name(), reason.map_or("", Reason::name)]).inc_by(count);
}

pub fn moved_run_ended() {
    MOVED.inc();
}

pub fn part_ended(state: RunState, reason: Option<Reason>) {
    PARTS.with_label_values(&[state.name(), reason.map_or("", Reason::name)]).inc();
}

/// A resumed flow has no duration, nor has one of a backfill.
pub fn flow_ended(state: RunState, duration_ms: Option<i64>) {
    FLOWS.with_label_values(&[state.name()]).inc();
    duration_ms.into_iter().for_each(|duration_ms| FLOW_DURATION.observe(seconds(duration_ms)));
}

/// Records a finished command: its delay and its duration in milliseconds.
pub fn command_ended(delay_ms: Option<i64>, duration_ms: i64) {
    delay_ms.into_iter().for_each(|delay_ms| START_DELAY.observe(seconds(delay_ms)));
    DURATION.observe(seconds(duration_ms));
}

pub fn hook_called(result: CallResult) {
    HOOK_CALLS.with_label_values(&[result.name()]).inc();
}

pub fn log_written(took: Duration) {
    LOG_WRITE.observe(took.as_secs_f64());
}

pub fn database_written(lane: &str, took: Duration) {
    DATABASE_WRITE.with_label_values(&[lane]).observe(took.as_secs_f64());
}

/// `method` and `route` must come from this program, not from the request, so that the number of labels is limited.
pub fn request_answered(method: &str, route: &str, status: u16, took: Duration) {
    REQUESTS.with_label_values(&[method, route, &status.to_string()]).inc();
    REQUEST_TIME.observe(took.as_secs_f64());
}

fn seconds(ms: i64) -> f64 {
    ms_to_secs_f64(ms.max(0))
}
