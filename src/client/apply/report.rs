//! Limits the messages about many documents to what a person can read.

use crate::screen::note;

/// The most messages of one kind that are shown.
const MESSAGES_MAX: usize = 20;

/// Counts messages of one kind. The default counts errors.
#[derive(Clone)]
pub struct Screenful {
    plural: &'static str,
    count: usize,
}

impl Default for Screenful {
    fn default() -> Screenful {
        Screenful::of("errors")
    }
}

impl Screenful {
    pub fn of(plural: &'static str) -> Screenful {
        Screenful { plural, count: 0 }
    }

    /// Counts a message. Returns whether to show it.
    pub fn admits(&mut self) -> bool {
        self.count += 1;
        self.count <= MESSAGES_MAX
    }

    /// Says how many were not shown.
    pub fn finish(&self) {
        if self.count > MESSAGES_MAX {
            note(format_args!("note: more {} that are not shown: {}", self.plural, self.count - MESSAGES_MAX));
        }
    }
}
