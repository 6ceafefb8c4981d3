//! The rules that can be removed, and the limits of a check.

use super::world::{Left, Tick};

/// Tests remove each rule separately. The names are those in docs/protocol.md.
#[derive(Clone, Debug)]
pub struct Rules {
    /// B1: a leader proposes nothing before it has applied an entry of its own term.
    pub own_term: bool,
    /// B1: a leader with a bad clock decides nothing.
    pub licence: bool,
    /// B2: a decision names the last entry that decided or changed something, and is refused if there was another one.
    pub compare_and_set: bool,
    /// B2: the ledger notes which parts of a decision are applied.
    pub parts_noted: bool,
    /// B3: a change takes effect at the watermark, not immediately.
    pub at_watermark: bool,
    /// B3: the watermark of its own job counts, which is ahead of the others while a decision is half done.
    pub own_watermark: bool,
    /// B3: a change is refused if the watermark is not far enough ahead.
    pub change_refused: bool,
    /// B3: far enough means now + look-ahead, not just now.
    pub margin: bool,
    /// B4: an instant with a fate is not decided again.
    pub one_fate: bool,
    /// B5: a pause is never refused.
    pub pause_always: bool,
    /// B10: at the limit of unrecorded runs, the watermark stands still.
    pub stands_still: bool,
    /// H2: a clock is good only after a majority of the controllers has confirmed it.
    pub confirmed: bool,
    /// H3: after a jump, a clock is not good until it is compared again.
    pub jump_noticed: bool,
    /// H4: a watermark that a wrong clock moved ahead is set back.
    pub rewind: bool,
    /// H4: existing jobs then wait until the time of the old watermark.
    pub floor: bool,
    /// H5: the runs after a forgiven clock have new ids.
    pub new_ids: bool,
    /// H5: the wait is lifted from now + look-ahead on, not from the watermark on.
    pub forgives_from_now: bool,
}

impl Rules {
    pub const ALL: Rules = Rules {
        own_term: true,
        licence: true,
        compare_and_set: true,
        parts_noted: true,
        at_watermark: true,
        own_watermark: true,
        change_refused: true,
        margin: true,
        one_fate: true,
        pause_always: true,
        stands_still: true,
        confirmed: true,
        jump_noticed: true,
        rewind: true,
        floor: true,
        new_ids: true,
        forgives_from_now: true,
    };
}

/// The limits of one check.
#[derive(Clone, Debug)]
pub struct Scope {
    pub end: Tick,
    /// The model follows each of these instants in turn.
    pub instants: &'static [Tick],
    pub left: Left,
    /// How far the clocks of possible leaders are ahead.
    pub clocks: &'static [Tick],
    /// Whether controllers compare their clocks. A single one can't.
    pub clocks_compared: bool,
    /// Whether a decision can have several parts.
    pub parts: bool,
    /// Maximum number of entries that are proposed but not applied.
    pub pipeline: usize,
}
