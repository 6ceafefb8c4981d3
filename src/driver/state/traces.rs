//! Sends traces of ended runs to a collector, if the operator has configured one. The leader sends the runs that end while it leads. Traces
//! are best effort: if the collector is too slow, runs are dropped, and the log says so.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use crate::notify::trace::{self, Collector};
use crate::volatile::timeline::Timeline;
use chrono_flow_model::Run;
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_platform::os::shutdown::Shutdown;

/// Maximum number of runs that wait for the collector. If there are more, the oldest are dropped.
const WAITING_MAX: usize = 20_000;
const AT_ONCE_MAX: usize = 500;
/// One request has the runs of this period.
const GATHER: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct Traces(Option<(trace::Settings, Mutex<Waiting>)>);

#[derive(Default)]
struct Waiting {
    runs: VecDeque<Run>,
    left_out: u64,
}

impl Traces {
    /// `url` is `--traces-url`.
    pub fn new(url: Option<&str>) -> Traces {
        Traces(trace::configured(url).map(|settings| (settings, Mutex::default())))
    }

    pub fn add(&self, run: &Run, timeline: &Timeline) {
        let Some(mut waiting) = self.waiting() else { return };
        waiting.runs.push_back(timeline.complete(run.clone()));
        if waiting.runs.len() > WAITING_MAX {
            waiting.runs.pop_front();
            waiting.left_out += 1;
        }
    }

    fn waiting(&self) -> Option<MutexGuard<'_, Waiting>> {
        // No code that can panic runs under this lock.
        Some(self.0.as_ref()?.1.locked())
    }

    /// The oldest runs, and the number of runs dropped before them.
    fn take(&self) -> (Vec<Run>, u64) {
        let Some(mut waiting) = self.waiting() else { return Default::default() };
        let count = waiting.runs.len().min(AT_ONCE_MAX);
        (waiting.runs.drain(..count).collect(), std::mem::take(&mut waiting.left_out))
    }
}

pub async fn run(traces: Arc<Traces>, shutdown: Shutdown) {
    let Some((settings, _)) = &traces.0 else { return shutdown.requested().await };
    tokio::select! {
        () = send_all(&traces, Collector::new(settings)) => {}
        () = shutdown.requested() => {}
    }
}

async fn send_all(traces: &Traces, mut collector: Collector<'_>) {
    loop {
        tokio::time::sleep(GATHER).await;
        loop {
            let (runs, left_out) = traces.take();
            if left_out > 0 {
                log::warn!("traces of {left_out} runs are missing, because the collector is too slow");
            }
            if runs.is_empty() {
                break;
            }
            collector.send(&runs).await;
        }
    }
}
