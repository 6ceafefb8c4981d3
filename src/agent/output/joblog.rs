//! Logs the runs of the worker: start, output lines (target `job`), end. A separate thread writes the log, so a slow reader delays no run.
//! If the thread is too slow, lines are dropped and counted.
//!
//! Output can contain anything. Invalid UTF-8 is replaced, control characters are escaped, and length and rate of the lines are limited.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use log::Level;

use chrono_flow_model::{RunId, Stream};

/// The log target of output lines.
pub const OUTPUT_TARGET: &str = "job";
/// Maximum number of lines that wait to be written.
const LINES_QUEUED_MAX: usize = 8 * 1024;
/// Maximum length of an output line. The rest is cut off.
const LINE_BYTES_MAX: usize = 1024;
/// The rate limit for output lines of one run: a burst, and then a number for each second.
const LINES_BURST: u32 = 200;
const LINES_PER_S: i64 = 50;

/// How many failed runs are logged as warnings in one second. Further ones are logged as `info`.
const FAILURES_PER_S: u32 = 20;

/// A handle to the log thread. Cheap to clone.
#[derive(Clone)]
pub struct JobLog {
    lines: SyncSender<Line>,
    dropped: Arc<AtomicU64>,
}

/// The name of a job, and the id of one of its runs.
pub type Of = (String, RunId);

struct Line {
    of: Option<Of>,
    kind: Kind,
    text: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Event,
    Warning,
    Failure,
    Output,
}

impl JobLog {
    /// Starts the thread. It ends with the last handle.
    pub fn start() -> std::io::Result<(JobLog, JoinHandle<()>)> {
        let (lines, waiting) = sync_channel(LINES_QUEUED_MAX);
        let dropped = Arc::new(AtomicU64::new(0));
        let log = JobLog { lines, dropped: dropped.clone() };
        let thread = std::thread::Builder::new().name("job-log".into()).spawn(move || write(&waiting, &dropped))?;
        Ok((log, thread))
    }

    /// Logs an event of a run. The text must not contain values of its environment.
    pub fn event(&self, job: &str, run: RunId, text: impl FnOnce() -> String) {
        if log::log_enabled!(log::Level::Info) {
            self.push(Some((job.to_owned(), run)), Kind::Event, text());
        }
    }

    /// Logs the failure of a run.
    pub fn failure(&self, job: &str, run: RunId, text: String) {
        self.push(Some((job.to_owned(), run)), Kind::Failure, text);
    }

    /// Logs a problem of one run or of all runs.
    pub fn warn(&self, of: Option<Of>, text: String) {
        self.push(of, Kind::Warning, text);
    }

    fn push(&self, of: Option<Of>, kind: Kind, text: String) {
        if self.lines.try_send(Line { of, kind, text }).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn write(lines: &Receiver<Line>, dropped: &AtomicU64) {
    let (mut second, mut failures) = (Instant::now(), 0);
    while let Ok(Line { of, kind, text }) = lines.recv() {
        if kind == Kind::Failure {
            if second.elapsed() >= Duration::from_secs(1) {
                (second, failures) = (Instant::now(), 0);
            }
            failures += 1;
        }
        let is_warning = kind == Kind::Warning || kind == Kind::Failure && failures <= FAILURES_PER_S;
        let level = if is_warning { Level::Warn } else { Level::Info };
        let target = if kind == Kind::Output { OUTPUT_TARGET } else { module_path!() };
        match of {
            Some((job, run)) => log::log!(target: target, level, job = job.as_str(), run:% = run; "{text}"),
            None => log::log!(target: target, level, "{text}"),
        }
        match dropped.swap(0, Ordering::Relaxed) {
            0 => {}
            count => log::warn!("{count} lines about runs are missing, because the log is too slow"),
        }
    }
}

/// Splits the output of a run into log lines.
pub struct Lines {
    log: JobLog,
    of: Of,
    /// The incomplete line of each stream.
    partial: [Partial; 2],
    /// How many lines may be written now, and when that was last calculated.
    allowance: u32,
    reckoned_us: i64,
    left_out_bytes: u64,
}

#[derive(Default)]
struct Partial {
    bytes: Vec<u8>,
    is_cut: bool,
}

impl Lines {
    /// None if output lines are not logged.
    pub fn new(log: &JobLog, job_name: &str, run: RunId, now_us: i64) -> Option<Lines> {
        log::log_enabled!(target: OUTPUT_TARGET, log::Level::Info).then(|| Lines {
            log: log.clone(),
            of: (job_name.to_owned(), run),
            partial: Default::default(),
            allowance: LINES_BURST,
            reckoned_us: now_us,
            left_out_bytes: 0,
        })
    }

    pub fn push(&mut self, now_us: i64, stream: Stream, mut bytes: &[u8]) {
        let index = usize::from(stream == Stream::Stderr);
        while !bytes.is_empty() {
            if !self.may_write(now_us) {
                self.left_out_bytes += (bytes.len() + self.partial[index].bytes.len()) as u64;
                self.partial[index] = Partial::default();
                return;
            }
            let end = bytes.iter().position(|byte| *byte == b'\n');
            let (line, rest) = end.map_or((bytes, &bytes[bytes.len()..]), |end| (&bytes[..end], &bytes[end + 1..]));
            let partial = &mut self.partial[index];
            let room = LINE_BYTES_MAX - partial.bytes.len();
            partial.bytes.extend_from_slice(&line[..line.len().min(room)]);
            partial.is_cut |= line.len() > room;
            // Searching for the end of a very long line takes time, so it counts for several lines.
            self.allowance = self.allowance.saturating_sub((line.len() / LINE_BYTES_MAX) as u32);
            if end.is_some() {
                self.end_line(index);
            }
            bytes = rest;
        }
    }

    /// Whether the rate limit allows another line. Logs how many lines were dropped before it.
    fn may_write(&mut self, now_us: i64) -> bool {
        let earned = (now_us - self.reckoned_us) * LINES_PER_S / 1_000_000;
        if earned > 0 {
            self.reckoned_us = now_us;
            self.allowance = self.allowance.saturating_add(u32::try_from(earned).unwrap_or(u32::MAX)).min(LINES_BURST);
        }
        if self.allowance > 0 && self.left_out_bytes > 0 {
            self.say_left_out();
        }
        self.allowance > 0
    }

    fn say_left_out(&mut self) {
        let bytes = std::mem::take(&mut self.left_out_bytes);
        self.push_line(format!("[{bytes} bytes of output are missing in the log]"));
    }

    fn push_line(&self, text: String) {
        self.log.push(Some(self.of.clone()), Kind::Output, text);
    }

    fn end_line(&mut self, index: usize) {
        let partial = std::mem::take(&mut self.partial[index]);
        let mut text = String::new();
        append_escaped(&mut text, &partial.bytes);
        if partial.is_cut {
            text.push_str(" [cut]");
        }
        self.allowance = self.allowance.saturating_sub(1);
        self.push_line(text);
    }

    /// The output is complete. Logs the last line even if it has no line end.
    pub fn finish(mut self) {
        for index in [0, 1] {
            if !self.partial[index].bytes.is_empty() {
                self.end_line(index);
            }
        }
        if self.left_out_bytes > 0 {
            self.say_left_out();
        }
    }
}

/// Appends output, and escapes characters that break the line or control a terminal.
fn append_escaped(text: &mut String, bytes: &[u8]) {
    let bytes = bytes.strip_suffix(b"\r").unwrap_or(bytes);
    for character in String::from_utf8_lossy(bytes).chars() {
        if character == '\t' || !character.is_control() { text.push(character) } else { text.extend(character.escape_default()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(bytes: &[u8]) -> String {
        let mut text = String::new();
        append_escaped(&mut text, bytes);
        text
    }

    fn lines() -> (Lines, Receiver<Line>) {
        let (sender, receiver) = sync_channel(10_000);
        let log = JobLog { lines: sender, dropped: Arc::default() };
        let lines = Lines {
            log,
            of: (String::new(), RunId(uuid::Uuid::nil())),
            partial: Default::default(),
            allowance: LINES_BURST,
            reckoned_us: 0,
            left_out_bytes: 0,
        };
        (lines, receiver)
    }

    fn written(receiver: &Receiver<Line>) -> Vec<String> {
        let text = |line: Line| {
            assert_eq!(line.kind, Kind::Output);
            line.text
        };
        receiver.try_iter().map(text).collect()
    }

    #[test]
    fn untrusted_text_cannot_break_a_line_or_control_a_terminal() {
        assert_eq!(text(b"caf\xc3\xa9\ttab\r"), "café\ttab");
        assert_eq!(text(b"\x1b[31mred\x07 \xff\xfe \x00"), "\\u{1b}[31mred\\u{7} \u{fffd}\u{fffd} \\u{0}");
    }

    #[test]
    fn lines_are_joined_from_pieces_by_stream_and_bounded() {
        let (mut lines, receiver) = lines();
        lines.push(0, Stream::Stdout, b"one\ntw");
        lines.push(0, Stream::Stderr, b"err\n");
        lines.push(0, Stream::Stdout, b"o\n");
        lines.push(0, Stream::Stdout, &[b'x'; 5000]);
        lines.push(0, Stream::Stdout, b"\nlast");
        lines.finish();
        let written = written(&receiver);
        assert_eq!(written[..3], ["one", "err", "two"]);
        assert_eq!(written[3].len(), LINE_BYTES_MAX + " [cut]".len());
        assert_eq!(written[4], "last");
    }

    #[test]
    fn the_log_rate_is_limited_and_dropped_output_is_counted() {
        let (mut lines, receiver) = lines();
        for _ in 0..1000 {
            lines.push(0, Stream::Stdout, b"line\n");
        }
        assert_eq!(written(&receiver).len(), LINES_BURST as usize);
        lines.push(1_000_000, Stream::Stdout, b"later\n");
        assert_eq!(written(&receiver), ["[4000 bytes of output are missing in the log]", "later"]);
    }
}
