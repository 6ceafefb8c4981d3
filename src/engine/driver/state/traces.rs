//! Sends traces of ended runs to a collector, if the operator has configured one. The leader sends the runs that end while it leads. Traces
//! are best effort: if the collector is too slow, runs are dropped, and the log says so.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use crate::engine::driver::volatile::timeline::Timeline;
use crate::model::Run;
use crate::notify::{self, Failure, Mailer};
use crate::os::lock::Locked;
use crate::os::shutdown::Shutdown;

/// Maximum number of runs that wait for the collector. If there are more, the oldest are dropped.
const WAITING_MAX: usize = 20_000;
const AT_ONCE_MAX: usize = 500;
/// How long runs are collected for one request, and the longest pause after a failure.
const GATHER: Duration = Duration::from_secs(1);
const REST_MAX: Duration = Duration::from_secs(60);

#[derive(Default)]
pub struct Traces(Option<Mutex<Waiting>>);

#[derive(Default)]
struct Waiting {
    runs: VecDeque<Run>,
    left_out: u64,
}

impl Traces {
    pub fn new(is_wanted: bool) -> Traces {
        Traces(is_wanted.then(Mutex::default))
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
        Some(self.0.as_ref()?.locked())
    }

    /// The oldest runs, and the number of runs dropped before them.
    fn take(&self) -> (Vec<Run>, u64) {
        let Some(mut waiting) = self.waiting() else { return Default::default() };
        let count = waiting.runs.len().min(AT_ONCE_MAX);
        (waiting.runs.drain(..count).collect(), std::mem::take(&mut waiting.left_out))
    }
}

pub async fn run(traces: Arc<Traces>, settings: notify::Settings, shutdown: Shutdown) {
    let Some(url) = settings.traces_url.as_ref().map(|url| format!("{}/v1/traces", url.trim_end_matches('/'))) else {
        return shutdown.requested().await;
    };
    // The address comes from the operator, so it may be private.
    let mailer = Mailer::new(notify::Settings { allows_private: true, ..settings });
    tokio::select! {
        () = send_all(&traces, &mailer, &url) => {}
        () = shutdown.requested() => {}
    }
}

async fn send_all(traces: &Traces, mailer: &Mailer, url: &str) {
    loop {
        tokio::time::sleep(GATHER).await;
        loop {
            let (runs, left_out) = traces.take();
            if left_out > 0 {
                log::warn!("traces of {left_out} runs are missing, because {url} is too slow");
            }
            if runs.is_empty() {
                break;
            }
            send(mailer, url, &runs).await;
        }
    }
}

/// Returns when the collector has accepted or refused these runs.
async fn send(mailer: &Mailer, url: &str, runs: &[Run]) {
    let (body, mut rest) = (notify::trace::request(runs).to_string(), GATHER);
    loop {
        match mailer.post_json(url, body.clone()).await {
            Ok(()) => return,
            Err(Failure::Refused(why)) => return log::warn!("the collector has refused traces of {} runs: {why}", runs.len()),
            Err(Failure::Away(why)) => {
                if rest == GATHER {
                    log::warn!("can't send traces to {url}: {why}");
                }
                tokio::time::sleep(rest).await;
                rest = (rest * 2).min(REST_MAX);
            }
        }
    }
}
