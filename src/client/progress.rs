//! A line that shows the progress of long work. It appears only if standard error is a terminal, and vanishes when the work ends.
//!
//! The line never mixes with other text: notes go through [`aside`], and the output of a run through [`beside`].

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender, TryRecvError};
use std::sync::{LazyLock, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressFinish, ProgressStyle};

use chrono_flow_model::text::{visible, without_terminal_codes};
use chrono_flow_platform::os::lock::Locked;

const REDRAW_EVERY: Duration = Duration::from_millis(100);
/// A [`Watch`] shows nothing if the wait is shorter than this.
const FIRST_LOOK: Duration = Duration::from_millis(500);
const LOOK_AGAIN: Duration = Duration::from_secs(1);
const WAITING: &str = "{spinner} {elapsed} {wide_msg}";

/// indicatif draws nothing if standard error is not a terminal.
static LINES: LazyLock<MultiProgress> =
    LazyLock::new(|| if shares_terminal() { MultiProgress::with_draw_target(ProgressDrawTarget::hidden()) } else { MultiProgress::new() });

static CURSOR: Mutex<Cursor> = Mutex::new(Cursor { is_mid_line: false, watched: None });

struct Cursor {
    /// The output of a run has begun a line, and has not ended it. A progress line would overwrite it.
    is_mid_line: bool,
    /// The line of the newest [`Watch`] that has something to say, with its number.
    watched: Option<(u64, Progress)>,
}

/// Whether another program may write to the terminal: the reader of a pipe, or the shell while this one runs in the background.
fn shares_terminal() -> bool {
    let out = io::stdout().as_fd().try_clone_to_owned().and_then(|out| File::from(out).metadata());
    // SAFETY: both calls only return a number.
    let (foreground, own) = unsafe { (libc::tcgetpgrp(libc::STDERR_FILENO), libc::getpgrp()) };
    out.is_ok_and(|out| out.file_type().is_fifo() || out.file_type().is_socket()) || foreground > 0 && foreground != own
}

pub fn is_shown() -> bool {
    !LINES.is_hidden()
}

/// Shows no progress from now on.
pub fn turn_off() {
    LINES.set_draw_target(ProgressDrawTarget::hidden());
}

pub struct Progress(ProgressBar);

impl Progress {
    /// For work with a known number of steps.
    pub fn counting(total: usize, what: &str) -> Progress {
        Progress::new(ProgressBar::new(total as u64), "{bar:20} {pos} of {len} {wide_msg}", what)
    }

    /// For a wait without a known end.
    pub fn waiting(what: &str) -> Progress {
        Progress::new(ProgressBar::new_spinner(), WAITING, what)
    }

    fn new(bar: ProgressBar, template: &str, what: &str) -> Progress {
        let style = ProgressStyle::with_template(template).expect("the templates are valid");
        let bar = LINES.add(bar.with_style(style).with_message(visible(what).to_string()).with_finish(ProgressFinish::AndClear));
        if is_shown() {
            bar.enable_steady_tick(REDRAW_EVERY);
        }
        Progress(bar)
    }

    /// Says what the work does now, or what it waits for.
    pub fn say(&self, what: &str) {
        self.0.set_message(visible(what).to_string());
    }

    pub fn advance(&self) {
        self.0.inc(1);
    }
}

/// Describes a wait while the caller is blocked, until it is dropped. All watches share one line.
pub struct Watch {
    number: u64,
    /// The thread ends when this is gone. Nobody joins it, because it may wait for a server.
    alive: Option<SyncSender<()>>,
}

impl Watch {
    /// Calls `describe` in a thread every second, with the time since the start. Never calls it if progress is not shown.
    pub fn start(mut describe: impl FnMut(Duration) -> Option<String> + Send + 'static) -> Option<Watch> {
        static STARTED: AtomicU64 = AtomicU64::new(0);
        if !is_shown() {
            return None;
        }
        let (number, since) = (STARTED.fetch_add(1, Ordering::Relaxed), Instant::now());
        let (alive, dropped) = mpsc::sync_channel(0);
        let look = move || {
            let mut pause = FIRST_LOOK;
            while dropped.recv_timeout(std::mem::replace(&mut pause, LOOK_AGAIN)) == Err(RecvTimeoutError::Timeout) {
                let Some(what) = describe(since.elapsed()) else { continue };
                let mut cursor = CURSOR.locked();
                if dropped.try_recv() == Err(TryRecvError::Empty) {
                    cursor.show(number, since, &what);
                }
            }
        };
        thread::Builder::new().spawn(look).ok().map(|_| Watch { number, alive: Some(alive) })
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.alive = None;
        CURSOR.locked().watched.take_if(|(number, _)| *number == self.number);
    }
}

impl Cursor {
    fn show(&mut self, number: u64, since: Instant, what: &str) {
        match &self.watched {
            Some((shown, line)) if *shown == number => line.say(what),
            Some((shown, _)) if *shown > number => {}
            _ if self.is_mid_line => {}
            _ => {
                self.watched = None;
                self.watched = Some((number, Progress::new(ProgressBar::new_spinner().with_elapsed(since.elapsed()), WAITING, what)));
            }
        }
    }
}

/// Hides the progress while `print` writes whole lines. They begin in a new line, even after output that has not ended its own.
pub fn aside<T>(print: impl FnOnce() -> T) -> T {
    let mut cursor = CURSOR.locked();
    if std::mem::take(&mut cursor.is_mid_line) {
        let _ = writeln!(io::stderr());
    }
    drop(cursor);
    LINES.suspend(print)
}

/// Hides the progress while `print` writes these bytes of a run to where standard error goes. It stays hidden until a line ends.
pub fn beside<T>(bytes: &[u8], print: impl FnOnce() -> T) -> T {
    let mut cursor = CURSOR.locked();
    let last_line = bytes.rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    // A change of colour does not move the cursor.
    let has_text = !without_terminal_codes(&String::from_utf8_lossy(last_line)).is_empty();
    cursor.is_mid_line = has_text || cursor.is_mid_line && last_line.len() == bytes.len();
    if cursor.is_mid_line {
        cursor.watched = None;
    }
    LINES.suspend(print)
}
