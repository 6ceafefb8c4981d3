//! The state: a job, one instant of its schedule, the ledger, and the leader with its clock.

/// An instant or a duration. Only their order matters, so a few values are enough.
pub type Tick = i8;

/// How early fires are decided.
pub const LOOKAHEAD: Tick = 2;
/// How much a good clock may differ from the true time.
pub const SKEW: Tick = 1;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct World {
    pub now: Tick,
    /// The instant that the model follows. The results apply to all others.
    pub instant: Tick,
    pub ledger: Ledger,
    /// Entries in the log that are not applied, in order.
    pub log: Vec<Entry>,
    pub leader: Leader,
    /// The ledger has reached its limit of unrecorded runs.
    pub is_full: bool,
    pub left: Left,
    pub seen: Seen,
}

/// How often each event can still happen. Limits the number of states.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Left {
    pub edits: u8,
    pub takeovers: u8,
    /// How many proposals are lost without a change of the leader.
    pub drops: u8,
    /// How often the leader's clock is set.
    pub clock_sets: u8,
    /// How often the limit of unrecorded runs is reached.
    pub fills: u8,
    /// How often an admin lifts the wait after a wrong clock.
    pub forgives: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Leader {
    /// How far its clock is ahead of the true time, and whether it counts as good.
    pub clock_ahead: Tick,
    pub is_good: bool,
    /// Entries in the log that it has not applied and ignores. Only without `own_term`.
    pub unseen: usize,
    /// A decision of which it has proposed a part. Only used if the ledger does not note it.
    pub half: Option<Half>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Ledger {
    /// All fires up to here are decided.
    pub watermark: Tick,
    pub half: Option<Half>,
    /// The job may have fired up to here because of a wrong clock.
    pub floor: Option<Tick>,
    /// The job's current revision, if the job exists.
    pub job: Option<Revision>,
    /// The revision in force at the instant.
    pub in_force: Option<Revision>,
    /// How many fates the instant has, and the revision of the last one.
    pub fates: u8,
    pub decided_by: Option<Revision>,
    /// Instants after this one are decided again. Only without `one_fate`.
    pub again_from: Option<Tick>,
}

/// A decision of which only some parts are applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Half {
    pub to: Tick,
    /// The instant up to which the job is decided: `to` if its id comes early, the watermark if it comes late, or in between if it is the
    /// last one of its part.
    pub job_to: Tick,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Revision {
    pub number: u8,
    /// Enabled, and not paused or deleted.
    pub is_enabled: bool,
    /// Whether the schedule includes the instant.
    pub has_instant: bool,
    /// Whether the change was requested after the instant, by the true time.
    pub is_late: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Entry {
    Decide {
        after: After,
        to: Tick,
        /// Before `to`, or followed by another part.
        job_to: Tick,
        is_last: bool,
        /// The revision by which the job fires at the instant, if it does.
        fire: Option<Revision>,
    },
    Change {
        /// The leader's time.
        at: Tick,
        /// The watermark must have reached this instant.
        beyond: Tick,
        revision: Revision,
    },
    Rewind {
        after: After,
        to: Tick,
    },
    Forgive {
        /// The job fires again after this instant.
        from: Tick,
        /// Whether the admin has asked after the instant, by the true time.
        is_late: bool,
    },
}

/// The last entry that decided anything or changed a job, as the proposer expected it. It counts entries that are not applied yet, so that
/// equivalent states are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum After {
    Coming(u8),
    /// Another entry came in between, or the expected one was refused or lost.
    Missed,
}

/// The facts that the promises are about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Seen {
    pub pause_refused: bool,
    /// A change takes effect much later than look-ahead and good clocks explain.
    pub waits_for_wrong_clock: bool,
}

impl Leader {
    pub fn new(clock_ahead: Tick) -> Leader {
        Leader { clock_ahead, is_good: is_good(clock_ahead), unseen: 0, half: None }
    }
}

/// Whether the other controllers accept such a clock.
pub fn is_good(clock_ahead: Tick) -> bool {
    clock_ahead.abs() <= SKEW
}

impl Revision {
    pub fn fires(self) -> bool {
        self.is_enabled && self.has_instant
    }
}

impl Ledger {
    /// The instant up to which the job is decided.
    pub fn decided_up_to(&self) -> Tick {
        let decided = self.half.map_or(self.watermark, |half| half.job_to);
        self.floor.map_or(decided, |floor| floor.max(decided))
    }
}
