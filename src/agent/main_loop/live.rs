//! The main loop's data about a live run, and the log lines about runs.

use std::sync::Arc;

use tokio::sync::watch;

use crate::http_request::Report;
use crate::output::buffer::Output;
use crate::output::joblog::{JobLog, Lines};
use crate::output::mask::Mask;
use crate::output::spool::Spool;
use crate::runs::{Captured, Ended, Launch};
use chrono_flow_model::{ErrorDetail, RunState, Stream};

/// The main loop's data about a run that is starting or running.
pub struct LiveRun {
    pub launch: Arc<Launch>,
    pub late_us: i64,
    pub asked_at_us: i64,
    pub log: JobLog,
    pub is_start_said: bool,
    /// Set if the command has secrets.
    pub mask: Option<Mask>,
    /// Set for an HTTP job.
    pub report: Option<Report>,
    pub output: Output,
    pub lines: Option<Lines>,
    /// Set when somebody follows the output.
    pub readable: Option<watch::Sender<u64>>,
    /// An earlier process of the worker has crashed while it was reading the output.
    pub has_gap: bool,
    pub has_pipes: bool,
    /// The output of a kept run stays in its file until the processes are gone, because the next worker may need it.
    pub waits_for_processes: bool,
}

impl LiveRun {
    /// A run without secrets and pipes, which has started before this process.
    pub fn new(launch: Arc<Launch>, output: Output, log: &JobLog, now_us: i64) -> LiveRun {
        LiveRun {
            late_us: 0,
            asked_at_us: now_us,
            log: log.clone(),
            is_start_said: true,
            mask: None,
            report: None,
            output,
            lines: Lines::new(log, &launch.origin.job_name, launch.run, now_us),
            readable: None,
            launch,
            has_gap: false,
            has_pipes: false,
            waits_for_processes: true,
        }
    }

    /// Logs the start once. Output can arrive before the guardian's reply.
    pub fn say_started(&mut self, now_us: i64) {
        if !std::mem::replace(&mut self.is_start_said, true) {
            let late_ms = (self.late_us + now_us - self.asked_at_us) as f64 / 1000.0;
            let Launch { run, origin, .. } = &*self.launch;
            let (job_name, attempt) = (&origin.job_name, origin.attempt);
            self.log.event(job_name, *run, || format!("started (attempt {attempt}, {late_ms:.1} ms after its scheduled time)"));
        }
    }

    pub fn push(&mut self, spool: &mut Spool, now_us: i64, stream: Stream, bytes: &[u8]) {
        self.say_started(now_us);
        match &mut self.mask {
            None => self.keep(spool, now_us, stream, bytes),
            Some(mask) => {
                let shown = mask.push(stream, bytes);
                self.keep(spool, now_us, stream, &shown);
            }
        }
    }

    fn keep(&mut self, spool: &mut Spool, now_us: i64, stream: Stream, bytes: &[u8]) {
        self.output.push(spool, stream, bytes);
        self.show(now_us, stream, bytes);
    }

    /// Passes stored output on to the log and to readers.
    pub fn show(&mut self, now_us: i64, stream: Stream, bytes: &[u8]) {
        if let Some(report) = self.report.as_mut().filter(|_| stream == Stream::Stderr) {
            report.push(bytes);
        }
        if let Some(lines) = &mut self.lines {
            lines.push(now_us, stream, bytes);
        }
        if let Some(readable) = &self.readable {
            readable.send_replace(self.output.readable());
        }
    }

    pub fn finish(mut self, spool: &mut Spool, now_us: i64) -> Captured {
        if let Some(mut mask) = self.mask.take() {
            for stream in [Stream::Stdout, Stream::Stderr] {
                self.keep(spool, now_us, stream, &mask.finish(stream));
            }
        }
        if let Some(lines) = self.lines {
            lines.finish();
        }
        let captured = self.output.finish(spool);
        let is_truncated = captured.is_truncated || self.has_gap;
        Captured { is_truncated, error: self.report.and_then(Report::error).or(captured.error), ..captured }
    }
}

/// The log line for the end of a run.
pub fn end_line(ended: &Ended) -> String {
    let outcome = &ended.outcome;
    let mut text = outcome.state.name().to_owned();
    let mut add = |more: String| {
        text.push_str(", ");
        text.push_str(&more);
    };
    if let Some(code) =
        outcome.exit_code.filter(|_| outcome.state != RunState::Succeeded && !ErrorDetail::parse(outcome.error.as_deref()).is_of_request)
    {
        add(format!("exit code {code}"));
    }
    if let Some(signal) = outcome.signal {
        add(format!("signal {signal}"));
    }
    if let Some(reason) = outcome.reason {
        add(reason.name().into());
    }
    if let Some(started_at) = outcome.started_at {
        add(format!("{} ms, {} bytes of output", outcome.finished_at.since(started_at), outcome.output_bytes));
    }
    if let Some(error) = &outcome.error {
        add(error.clone());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ended_in_tests;
    use chrono_flow_model::{Outcome, Reason, UnixMs};

    #[test]
    fn the_end_of_a_run_is_logged_as_one_line_with_its_result() {
        let of = |outcome: Outcome| end_line(&Ended { outcome, ..Ended::clone(&ended_in_tests(0, 0)) });
        let unstarted = Outcome::unstarted(RunState::Cancelled, Some(Reason::Requested), UnixMs(5_000));
        assert_eq!(of(unstarted.clone()), "cancelled, requested");
        let ran = Outcome {
            state: RunState::Succeeded,
            reason: None,
            started_at: Some(UnixMs(4_000)),
            exit_code: Some(0),
            output_bytes: 7,
            ..unstarted
        };
        assert_eq!(of(ran.clone()), "succeeded, 1000 ms, 7 bytes of output");
        assert_eq!(
            of(Outcome { state: RunState::Failed, exit_code: Some(3), ..ran.clone() }),
            "failed, exit code 3, 1000 ms, 7 bytes of output"
        );
        let killed = Outcome { state: RunState::TimedOut, exit_code: None, signal: Some(9), error: Some("disk full".into()), ..ran };
        assert_eq!(of(killed), "timed_out, signal 9, 1000 ms, 7 bytes of output, disk full");
    }
}
