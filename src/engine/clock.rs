//! Judges whether this node's wall clock is good enough to decide by (PROTOCOL H). Pure: the caller passes readings of the clock and
//! samples of other clocks.
//!
//! Rules:
//! - A clock is good if it agrees with a majority of the configured controllers, itself included. Workers break ties (H2). A single
//!   controller is always right.
//! - A clock is unproved until a majority has been heard: after the start of the node, and after a jump (H3). Once it is good, it stays
//!   good until others contradict it.
//! - The offset to another controller may be wrong by half the round trip. A good clock gets the benefit of the doubt.
//! - A worker sends its time with each heartbeat. Because the message takes time, the worker's clock can only seem to be late.
//!
//! The driver takes the samples, and handles a bad clock.

use std::collections::{HashSet, VecDeque};

use foldhash::HashMap;

use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::time::{DAY_MS, SECOND_MS};
use chrono_flow_model::{NodeId, SessionId, UnixMs};

/// Only the newest samples of each source count.
const SAMPLES_MAX: usize = 8;
const SAMPLE_AGE_MS_MAX: i64 = 10_000;
/// With many workers, old samples are dropped less often: a millisecond later for this many.
const SWEPT_PER_MS: i64 = 10;
/// Larger offsets are cut to 100 years, so that calculations can't overflow.
const OFFSET_MS_MAX: i64 = 100 * 366 * DAY_MS;
/// How long a bad clock must stay within half the limit to be good again.
const REGAIN_MS: i64 = 10_000;
/// How long the clock must run steadily after a jump.
const STEADY_MS: i64 = 100;
/// How long an unproved clock waits for more votes if as many agree as disagree. Then it counts as bad.
const TIE_PATIENCE_MS: i64 = 3_000;
/// The longest transit time of a heartbeat that is not taken for a wrong clock.
const HEARTBEAT_DELAY_MS_MAX: i64 = 500;

/// One reading of both clocks of a node.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Reading {
    pub wall: UnixMs,
    pub boot_ms: i64,
}

impl Reading {
    /// How much the wall clock has gained on BOOTTIME since `earlier`.
    fn since(self, earlier: Reading) -> i64 {
        self.wall.since(earlier.wall) - (self.boot_ms - earlier.boot_ms)
    }
}

/// The node that a sample comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Source {
    Controller(NodeId),
    Worker(SessionId),
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    offset_ms: i64,
    rtt_ms: i64,
    at_boot_ms: i64,
}

pub struct ClockJudge {
    skew_ms_max: i64,
    /// The other voters. None until the configuration is known.
    others: Option<HashSet<NodeId>>,
    samples: HashMap<Source, VecDeque<Sample>>,
    /// When the old samples were last dropped.
    swept_boot_ms: i64,
    last: Option<Reading>,
    jump: Option<Jump>,
    state: ClockState,
}

/// The judgement about this clock.
#[derive(Clone, Copy, PartialEq, Debug)]
enum ClockState {
    /// Not compared with a majority since the node started or the clock jumped. The field says since when the votes have been tied or
    /// against it.
    Unproved {
        tied_since_boot_ms: Option<i64>,
    },
    Good,
    /// The majority has another time. The field says since when the clock has been well within the limit again.
    Outvoted {
        well_since_boot_ms: Option<i64>,
    },
}

impl ClockState {
    const NEW: ClockState = ClockState::Unproved { tied_since_boot_ms: None };
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Verdict {
    /// A majority of the configured controllers agrees, or the votes are tied and most workers agree.
    With,
    /// Too few votes.
    Open,
    /// More votes against than for this clock but no majority, or a tie that the workers don't break.
    Tied,
    /// A majority of the configured controllers disagrees.
    Against,
}

/// A jump of the wall clock. It suspends deciding.
#[derive(Clone, Copy)]
struct Jump {
    ms: i64,
    at_boot_ms: i64,
    is_steady: bool,
}

/// How many other clocks agree with this one.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
struct Votes {
    agree: usize,
    differ: usize,
}

impl Votes {
    fn count(&mut self, agrees: bool) {
        if agrees { self.agree += 1 } else { self.differ += 1 }
    }
}

impl ClockJudge {
    pub fn new(skew_ms_max: i64) -> ClockJudge {
        ClockJudge {
            skew_ms_max,
            others: None,
            samples: HashMap::default(),
            swept_boot_ms: 0,
            last: None,
            jump: None,
            state: ClockState::NEW,
        }
    }

    /// Sets the other voters. Together with this node, they form the majority.
    pub fn set_others(&mut self, others: impl IntoIterator<Item = NodeId>) {
        let others: HashSet<NodeId> = others.into_iter().collect();
        if self.others.as_ref() != Some(&others) {
            self.samples.retain(|source, _| !matches!(source, Source::Controller(id) if !others.contains(id)));
            self.others = Some(others);
        }
    }

    /// Forgets the samples of closed sessions.
    pub fn retain_workers(&mut self, is_open: impl Fn(SessionId) -> bool) {
        self.samples.retain(|source, _| !matches!(source, Source::Worker(id) if !is_open(*id)));
    }

    #[doc(hidden)]
    pub fn forget_worker(&mut self, session: SessionId) {
        self.samples.remove(&Source::Worker(session));
    }

    /// Adds a sample: how far another clock is ahead of this node's wall clock, and the round trip of the request (0 for a heartbeat).
    pub fn sample(&mut self, source: Source, offset_ms: i64, rtt_ms: i64, boot_ms: i64) {
        if self.jump.is_some_and(|jump| boot_ms <= jump.at_boot_ms) {
            return; // Taken before the jump.
        }
        let samples = self.samples.entry(source).or_default();
        // Other nodes can send any value.
        let offset_ms = offset_ms.clamp(-OFFSET_MS_MAX, OFFSET_MS_MAX);
        samples.push_back(Sample { offset_ms, rtt_ms, at_boot_ms: boot_ms });
        while samples.len() > SAMPLES_MAX {
            samples.pop_front();
        }
    }

    /// Takes a reading. Returns the jump of the wall clock since the last reading, if there was one. A jump suspends deciding until the
    /// clock runs steadily and the other controllers have been asked again (PROTOCOL H3).
    pub fn observe(&mut self, reading: Reading) -> Option<i64> {
        let jump_ms = self.observe_jump(reading);
        if reading.boot_ms - self.swept_boot_ms >= self.samples.len() as i64 / SWEPT_PER_MS {
            self.swept_boot_ms = reading.boot_ms;
            self.samples.retain(|_, samples| {
                samples.retain(|sample| reading.boot_ms - sample.at_boot_ms <= SAMPLE_AGE_MS_MAX);
                !samples.is_empty()
            });
        }
        self.judge(reading.boot_ms);
        self.jump = self.jump.filter(|jump| !jump.is_steady || self.is_unproved());
        jump_ms
    }

    /// Whether the wall clock has jumped since the last reading.
    pub fn has_jumped(&self, reading: Reading) -> bool {
        self.last.is_some_and(|last| self.is_jump(reading.since(last)))
    }

    fn is_jump(&self, ms: i64) -> bool {
        ms.abs() > self.skew_ms_max / 2
    }

    fn observe_jump(&mut self, reading: Reading) -> Option<i64> {
        let Some(last) = self.last else {
            self.last = Some(reading);
            return None;
        };
        let elapsed_ms = reading.boot_ms - last.boot_ms;
        let jump_ms = reading.since(last);
        if self.is_jump(jump_ms) && !mutation::is(Mutation::JumpNotNoticed) {
            self.last = Some(reading);
            self.jump = Some(Jump { ms: jump_ms, at_boot_ms: reading.boot_ms, is_steady: false });
            self.samples.clear(); // Taken before the jump.
            if !self.is_outvoted() {
                self.state = ClockState::NEW;
            }
            return Some(jump_ms);
        }
        if elapsed_ms >= STEADY_MS {
            self.last = Some(reading);
            if let Some(jump) = &mut self.jump {
                jump.is_steady = true;
            }
        }
        None
    }

    /// PROTOCOL H2: a majority makes a clock good. It turns bad above the limit, and good again after a while below half the limit.
    fn judge(&mut self, boot_ms: i64) {
        if mutation::is(Mutation::ClockNotCompared) {
            self.state = ClockState::Good;
            return;
        }
        self.state = match self.state {
            ClockState::Unproved { tied_since_boot_ms } => {
                let tied_since = tied_since_boot_ms.unwrap_or(boot_ms);
                match self.verdict(self.skew_ms_max, |sample| sample.offset_ms.abs()) {
                    Verdict::With => ClockState::Good,
                    Verdict::Open if mutation::is(Mutation::UnprovedIsGood) => ClockState::Good,
                    Verdict::Open => ClockState::NEW,
                    Verdict::Tied if boot_ms - tied_since < TIE_PATIENCE_MS => {
                        ClockState::Unproved { tied_since_boot_ms: Some(tied_since) }
                    }
                    Verdict::Tied | Verdict::Against => ClockState::Outvoted { well_since_boot_ms: None },
                }
            }
            ClockState::Good => match self.verdict(self.skew_ms_max, |sample| sample.offset_ms.abs() - sample.rtt_ms / 2) {
                Verdict::With | Verdict::Open => ClockState::Good,
                Verdict::Tied | Verdict::Against => ClockState::Outvoted { well_since_boot_ms: None },
            },
            ClockState::Outvoted { well_since_boot_ms } => match self.verdict(self.skew_ms_max / 2, |sample| sample.offset_ms.abs()) {
                Verdict::With if well_since_boot_ms.is_some_and(|since| boot_ms - since >= REGAIN_MS) => ClockState::Good,
                Verdict::With => ClockState::Outvoted { well_since_boot_ms: well_since_boot_ms.or(Some(boot_ms)) },
                _ => ClockState::Outvoted { well_since_boot_ms: None },
            },
        };
    }

    /// Counts the votes of all nodes that were heard.
    fn verdict(&self, limit_ms: i64, distance_ms: impl Fn(Sample) -> i64) -> Verdict {
        let Some(others) = &self.others else { return Verdict::Open };
        let majority = others.len().div_ceil(2) + 1;
        let mut controllers = Votes { agree: 1, differ: 0 };
        for id in others {
            if let Some(best) = self.best(*id) {
                controllers.count(distance_ms(best) <= limit_ms);
            }
        }
        if controllers.agree >= majority {
            return Verdict::With;
        }
        if controllers.differ >= majority {
            return Verdict::Against;
        }
        if controllers.differ > controllers.agree {
            return Verdict::Tied;
        }
        if controllers.agree > controllers.differ {
            return Verdict::Open;
        }
        let mut workers = Votes::default();
        for source in self.samples.keys() {
            if let Source::Worker(session) = source {
                workers.count(!self.is_off(*session, limit_ms));
            }
        }
        if workers.agree > workers.differ { Verdict::With } else { Verdict::Tied }
    }

    /// The sample with the shortest round trip. Of several, the newest.
    fn best(&self, id: NodeId) -> Option<Sample> {
        self.samples.get(&Source::Controller(id))?.iter().rev().min_by_key(|sample| sample.rtt_ms).copied()
    }

    /// How far a worker's clock is ahead of this one. Negative values include the transit time of the heartbeat.
    pub fn offset_of(&self, worker: SessionId) -> Option<i64> {
        self.samples.get(&Source::Worker(worker))?.iter().map(|sample| sample.offset_ms).max()
    }

    fn is_off(&self, worker: SessionId, limit_ms: i64) -> bool {
        self.offset_of(worker).is_some_and(|offset_ms| offset_ms > limit_ms || offset_ms < -limit_ms - HEARTBEAT_DELAY_MS_MAX)
    }

    /// Whether a worker's clock differs from this one by more than the limit.
    pub fn is_worker_off(&self, worker: SessionId) -> bool {
        self.is_off(worker, self.skew_ms_max)
    }

    pub fn is_good(&self) -> bool {
        self.jump.is_none() && self.state == ClockState::Good
    }

    /// The majority has another time, so another controller should lead (PROTOCOL H1).
    pub fn is_outvoted(&self) -> bool {
        matches!(self.state, ClockState::Outvoted { .. })
    }

    /// Not compared with a majority since the node started or the clock jumped.
    pub fn is_unproved(&self) -> bool {
        matches!(self.state, ClockState::Unproved { .. })
    }

    /// Why the clock is not good, as a message for people.
    pub fn trouble(&self) -> Option<String> {
        if let ClockState::Outvoted { well_since_boot_ms: Some(_) } = self.state {
            return Some(format!(
                "the clock of this controller was wrong. It counts again after {} s of the right time",
                REGAIN_MS / SECOND_MS
            ));
        }
        if self.is_outvoted() {
            let others = self.others.iter().flatten();
            let offsets = others.filter_map(|id| Some(format!("{} ms from controller {id}", -self.best(*id)?.offset_ms)));
            let mut offsets: Vec<String> = offsets.collect();
            offsets.sort();
            let limit_ms = self.skew_ms_max;
            return Some(format!("the clock of this controller is wrong: it differs by {} (allowed: {limit_ms} ms)", offsets.join(", ")));
        }
        if let Some(jump) = self.jump {
            return Some(format!("the clock of this controller jumped by {} ms", jump.ms));
        }
        self.is_unproved().then(|| "the clock of this controller is not compared with a majority of the controllers yet".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(wall: i64, boot_ms: i64) -> Reading {
        Reading { wall: UnixMs(wall), boot_ms }
    }

    #[test]
    fn extreme_clock_offsets_count_as_wrong_and_do_not_overflow() {
        for offset_ms in [i64::MIN, i64::MIN + 1, i64::MAX] {
            let mut judge = ClockJudge::new(500);
            judge.set_others([2, 3]);
            for id in [2, 3] {
                judge.sample(Source::Controller(id), offset_ms, 0, 0);
            }
            judge.sample(Source::Worker(SessionId(1)), offset_ms, 0, 0);
            judge.observe(reading(1_000, 0));
            assert!(judge.is_outvoted() && judge.is_worker_off(SessionId(1)) && judge.trouble().is_some());
        }
    }

    #[test]
    fn a_clock_that_is_right_again_is_not_called_wrong() {
        let mut judge = ClockJudge::new(500);
        judge.set_others([2, 3]);
        let mut trouble = |offset_ms, boot_ms| {
            [2, 3].into_iter().for_each(|id| judge.sample(Source::Controller(id), offset_ms, 0, boot_ms));
            judge.observe(reading(boot_ms, boot_ms));
            judge.trouble().unwrap_or_default()
        };
        assert!(trouble(3_000, 0).contains("is wrong: it differs by -3000 ms"));
        assert!(trouble(0, 1_000).ends_with("was wrong. It counts again after 10 s of the right time"));
        assert_eq!(trouble(0, 11_000), "");
    }

    #[test]
    fn a_clock_jump_suspends_scheduling_until_the_clock_is_steady() {
        let mut judge = ClockJudge::new(500);
        judge.set_others([]);
        assert_eq!(judge.observe(reading(1_000_000, 0)), None);
        assert_eq!(judge.observe(reading(1_001_100, 1_000)), None, "slewing is no jump");
        assert_eq!(judge.observe(reading(4_602_200, 2_100)), Some(3_600_000));
        assert!(!judge.is_good());
        assert_eq!(judge.observe(reading(4_602_210, 2_110)), None);
        assert!(!judge.is_good(), "too soon to tell");
        assert!(!judge.has_jumped(reading(4_602_250, 2_150)) && judge.has_jumped(reading(1_002_250, 2_150)), "nor has it been observed");
        assert_eq!(judge.observe(reading(4_602_310, 2_210)), None);
        assert!(judge.is_good());
        assert_eq!(judge.observe(reading(1_002_310, 2_210)), Some(-3_600_000), "back again");
        assert!(!judge.is_good());
    }

    const LIMIT: i64 = 500;

    /// Judges a clock in a cluster with these other controllers by fresh samples (source, offset, round trip).
    fn judged(others: &[NodeId], samples: &[(Source, i64, i64)]) -> bool {
        let mut judge = ClockJudge::new(LIMIT);
        judge.set_others(others.iter().copied());
        for (source, offset_ms, rtt_ms) in samples {
            judge.sample(*source, *offset_ms, *rtt_ms, 0);
        }
        judge.observe(reading(1_000_000, 0));
        judge.is_good()
    }

    #[test]
    fn a_majority_of_the_configured_controllers_decides_and_workers_break_ties() {
        let node = Source::Controller;
        let worker = |id| Source::Worker(SessionId(id));
        for (is_good, others, samples) in [
            (true, &[][..], &[(worker(1), 9_000, 0), (worker(2), 9_000, 0)][..]),
            (true, &[2, 3], &[(node(2), 500, 0), (node(3), 9_000, 0)]),
            (true, &[2, 3], &[(node(2), -500, 0)]),
            (false, &[2, 3], &[(node(2), 501, 0), (node(3), -501, 0)]),
            (true, &[2, 3], &[(node(2), 9_000, 0), (node(2), 20, 1), (node(2), 700, 2), (node(3), 9_000, 0), (node(3), 1, 0)]),
            // No other controller answers. Workers can't replace them.
            (false, &[2, 3], &[]),
            (false, &[2, 3], &[(worker(1), 0, 0), (worker(2), 0, 0)]),
            // One of two others answers, and disagrees.
            (false, &[2, 3], &[(node(2), 9_000, 0)]),
            (true, &[2, 3], &[(node(2), 9_000, 0), (worker(1), -400, 0)]),
            (false, &[2, 3], &[(node(2), 9_000, 0), (worker(1), 9_000, 0)]),
            (false, &[2, 3], &[(node(2), 9_000, 0), (node(3), 9_000, 0), (worker(1), 0, 0), (worker(2), 0, 0)]),
            // A cluster of two that disagree.
            (false, &[2], &[]),
            (false, &[2], &[(node(2), 9_000, 0)]),
            (true, &[2], &[(node(2), 9_000, 0), (worker(1), 0, 0), (worker(2), 0, 0), (worker(3), 9_000, 0)]),
            (false, &[2], &[(node(2), 9_000, 0), (worker(1), 9_000, 0), (worker(2), 0, 0)]),
            // A cluster of five.
            (true, &[2, 3, 4, 5], &[(node(2), 9_000, 0), (node(3), 9_000, 0), (node(4), 0, 0), (node(5), 0, 0)]),
            (false, &[2, 3, 4, 5], &[(node(2), 9_000, 0), (node(3), 9_000, 0), (node(4), 9_000, 0), (node(5), 0, 0)]),
            (false, &[2, 3, 4, 5], &[(node(2), 9_000, 0), (node(3), 9_000, 0), (node(4), 0, 0)]),
            // A cluster of five with too few votes.
            (false, &[2, 3, 4, 5], &[(node(2), 9_000, 0), (node(3), 0, 0)]),
            (false, &[2, 3, 4, 5], &[(node(2), 0, 0)]),
            // Clocks of nodes that are not voters don't count.
            (true, &[2], &[(node(2), 0, 0), (node(7), 9_000, 0), (node(8), 9_000, 0)]),
            (false, &[2], &[(node(7), 0, 0), (node(8), 0, 0)]),
        ] {
            assert_eq!(judged(others, samples), is_good, "{others:?} {samples:?}");
        }
    }

    #[test]
    fn a_clock_is_not_trusted_until_a_majority_confirms_it() {
        let mut judge = ClockJudge::new(LIMIT);
        judge.observe(reading(1_000_000, 0));
        assert!(!judge.is_good(), "the other controllers are not known yet");
        judge.set_others([2, 3]);
        judge.observe(reading(1_060_000, 60_000));
        assert!(!judge.is_good() && judge.is_unproved() && !judge.is_outvoted(), "however long nobody answers");
        assert!(judge.trouble().unwrap().contains("is not compared"));
        // The wrong clock answers first. That is not a majority yet.
        judge.sample(Source::Controller(3), 3_600_000, 0, 60_100);
        judge.observe(reading(1_060_100, 60_100));
        assert!(!judge.is_good(), "one against one");
        judge.sample(Source::Controller(2), 10, 0, 60_200);
        judge.observe(reading(1_060_200, 60_200));
        assert!(judge.is_good(), "at once");
        judge.observe(reading(1_160_200, 160_200));
        assert!(judge.is_good(), "though nobody is heard any more");

        let mut judge = ClockJudge::new(LIMIT);
        judge.set_others([2, 3]);
        for s in 0..=3 {
            assert!(!judge.is_good() && !judge.is_outvoted());
            judge.sample(Source::Controller(3), 3_600_000, 0, s * 1_000);
            judge.observe(reading(1_000_000 + s * 1_000, s * 1_000));
        }
        assert!(judge.is_outvoted(), "nobody else speaks");

        let mut judge = ClockJudge::new(LIMIT);
        judge.set_others([2, 3]);
        judge.sample(Source::Controller(3), 3_600_000, 0, 0);
        judge.sample(Source::Controller(2), 3_600_000, 0, 0);
        judge.observe(reading(1_000_000, 0));
        assert!(judge.is_outvoted(), "both say so");
    }

    #[test]
    fn round_trip_uncertainty_counts_against_a_new_clock_and_for_a_trusted_one() {
        let mut judge = ClockJudge::new(LIMIT);
        judge.set_others([2]);
        judge.sample(Source::Controller(2), 501, 2, 0);
        judge.observe(reading(1_000_000, 0));
        assert!(!judge.is_good(), "it may be off by 502 ms");
        judge.sample(Source::Controller(2), 500, 1, 10);
        judge.observe(reading(1_000_010, 10));
        assert!(judge.is_good());
        judge.sample(Source::Controller(2), 501, 0, 20);
        judge.observe(reading(1_000_020, 20));
        assert!(!judge.is_good());

        let mut judge = ClockJudge::new(LIMIT);
        judge.set_others([2]);
        judge.sample(Source::Controller(2), 0, 10, 0);
        judge.observe(reading(1_000_000, 0));
        judge.sample(Source::Controller(2), 501, 2, 20);
        judge.observe(reading(1_000_020, 20));
        assert!(judge.is_good(), "it may be off by no more than 500 ms");
    }

    #[test]
    fn a_good_clock_turns_bad_above_the_limit_and_good_again_after_a_while_below_half_of_it() {
        let mut judge = ClockJudge::new(LIMIT);
        judge.set_others([2, 3]);
        let mut good_at = |from_s: i64, offset_ms: i64| -> Vec<bool> {
            let second = |s: i64| {
                judge.sample(Source::Controller(2), offset_ms, 0, s * 1000);
                judge.sample(Source::Controller(3), offset_ms, 0, s * 1000);
                judge.observe(reading(1_000_000 + s * 1000, s * 1000));
                judge.is_good()
            };
            (from_s..from_s + 25).map(second).collect()
        };
        assert!(good_at(0, 499).iter().all(|good| *good));
        assert!(good_at(25, 501)[8..].iter().all(|good| !*good), "as soon as the old samples are gone");
        assert!(good_at(50, 300).iter().all(|good| !*good), "not before half the limit");
        let again = good_at(75, 250);
        let regained = again.iter().position(|good| *good).expect("regained");
        assert!((10..=18).contains(&regained), "after {regained} s");
        assert_eq!(judge.trouble(), None);
    }

    #[test]
    fn old_samples_and_samples_from_before_a_jump_are_dropped() {
        let mut judge = ClockJudge::new(LIMIT);
        judge.set_others([2, 3]);
        judge.observe(reading(1_000_000, 0));
        judge.sample(Source::Controller(2), 0, 0, 100);
        judge.sample(Source::Controller(3), 0, 0, 100);
        assert!(judge.observe(reading(1_601_000, 1_000)).is_some());
        judge.sample(Source::Controller(2), 0, 0, 1_000); // Requested before the jump.
        judge.observe(reading(1_602_000, 2_000));
        assert!(!judge.is_good(), "steady, and nobody was asked since");
        for id in [2, 3] {
            judge.sample(Source::Controller(id), -600_000, 0, 2_100);
        }
        judge.observe(reading(1_602_200, 2_200));
        assert!(judge.is_outvoted() && judge.trouble().unwrap().contains("600000 ms from controller 2"));

        let mut judge = ClockJudge::new(LIMIT);
        judge.set_others([2, 3]);
        judge.sample(Source::Controller(2), 0, 0, 0);
        judge.observe(reading(1_000_000, 0));
        assert!(judge.is_good());
        judge.observe(reading(1_601_000, 1_000));
        judge.observe(reading(1_661_000, 61_000));
        assert!(!judge.is_good() && judge.trouble().unwrap().contains("jumped"), "nobody could be asked, however long ago");
        judge.sample(Source::Controller(2), 0, 0, 61_100);
        judge.observe(reading(1_661_100, 61_100));
        assert!(judge.is_good() && judge.trouble().is_none());
    }

    #[test]
    fn a_bad_clock_stays_bad_without_new_samples() {
        let mut judge = ClockJudge::new(LIMIT);
        judge.set_others([2, 3]);
        judge.sample(Source::Controller(2), 9_000, 0, 0);
        judge.sample(Source::Controller(3), 9_000, 0, 0);
        for s in 0..60 {
            judge.observe(reading(1_000_000 + s * 1_000, s * 1_000));
            assert!(judge.is_outvoted(), "after {s} s");
        }
    }

    #[test]
    fn a_worker_clock_is_wrong_only_if_network_delay_cannot_explain_its_offset() {
        let mut judge = ClockJudge::new(LIMIT);
        let worker = SessionId(1);
        assert!(!judge.is_worker_off(worker));
        for (offset_ms, is_off) in [(-2_000, true), (-900, false), (-3_000, false), (501, true)] {
            judge.sample(Source::Worker(worker), offset_ms, 0, 0);
            assert_eq!(judge.is_worker_off(worker), is_off, "{offset_ms}");
        }
        assert_eq!(judge.offset_of(worker), Some(501));
    }
}
