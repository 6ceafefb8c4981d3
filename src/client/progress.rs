//! A line that shows the progress of long work. It appears only if standard error is a terminal, and vanishes when the work ends.

use std::sync::LazyLock;
use std::time::Duration;

use indicatif::{MultiProgress, ProgressBar, ProgressFinish, ProgressStyle};

use crate::model::text::visible;

const REDRAW_EVERY: Duration = Duration::from_millis(100);

/// indicatif draws nothing if standard error is not a terminal.
static LINES: LazyLock<MultiProgress> = LazyLock::new(MultiProgress::new);

pub struct Progress(ProgressBar);

impl Progress {
    /// For work with a known number of steps.
    pub fn counting(total: usize, what: &str) -> Progress {
        Progress::new(ProgressBar::new(total as u64), "{bar:20} {pos} of {len} {wide_msg}", what)
    }

    /// For a wait without a known end.
    pub fn waiting(what: &str) -> Progress {
        Progress::new(ProgressBar::new_spinner(), "{spinner} {elapsed} {wide_msg}", what)
    }

    fn new(bar: ProgressBar, template: &str, what: &str) -> Progress {
        let style = ProgressStyle::with_template(template).expect("the templates are valid");
        let bar = LINES.add(bar.with_style(style).with_message(visible(what).to_string()).with_finish(ProgressFinish::AndClear));
        if !LINES.is_hidden() {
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

/// Hides the progress while `print` writes whole lines to the terminal.
pub fn aside<T>(print: impl FnOnce() -> T) -> T {
    LINES.suspend(print)
}
