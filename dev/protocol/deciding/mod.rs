//! Deciding (PROTOCOL B1 to B5, B10, H2 to H5): a job is created, edited, paused and resumed while leaders decide ahead.
//!
//! The model follows one instant of the job's schedule. Decisions are complete or in parts, and several can be proposed at the same time.
//! Proposals are lost, leaders change, their clocks differ, and a clock is set. `taking_back` has the run after its decision.

mod leader;
mod ledger;
mod rules;
mod steps;
mod world;

use crate::check;
use rules::{Rules, Scope};
use steps::{Deciding, NOT_INTO_PAST, ONE_FATE, PAUSE_WORKS, SOON};
use world::{Left, SKEW};

const NOTHING: Left = Left { edits: 0, takeovers: 0, drops: 0, clock_sets: 0, fills: 0, forgives: 0 };

/// Leaders change, proposals are lost, and decisions have several parts.
const CLUSTER: Scope = Scope {
    end: 3,
    instants: &[3],
    left: Left { edits: 2, takeovers: 1, drops: 1, ..NOTHING },
    clocks: &[-SKEW, SKEW],
    clocks_compared: true,
    parts: true,
    pipeline: 2,
};

/// The job is edited repeatedly, also while deciding has stopped.
const EDITS: Scope =
    Scope { end: 5, instants: &[2, 4], left: Left { edits: 3, fills: 1, ..NOTHING }, clocks: &[0], parts: false, ..CLUSTER };

/// One of the clocks is wrong, and the other controllers say so.
const WRONG_CLOCK: Scope = Scope {
    end: 3,
    instants: &[3],
    left: Left { edits: 1, takeovers: 1, clock_sets: 1, ..NOTHING },
    clocks: &[0, 5],
    pipeline: 1,
    ..CLUSTER
};

/// A single controller whose clock is set forward and back.
const CLOCK_SET: Scope = Scope {
    end: 5,
    instants: &[2, 4, 7],
    left: Left { edits: 1, clock_sets: 2, ..NOTHING },
    clocks: &[0],
    clocks_compared: false,
    pipeline: 1,
    ..CLUSTER
};

/// The same, and an admin lifts the wait.
const FORGIVEN: Scope = Scope { instants: &[2, 4], left: Left { forgives: 1, ..CLOCK_SET.left }, parts: false, ..CLOCK_SET };

fn holds(scope: Scope, states_min: usize) {
    check::holds(Deciding { rules: Rules::ALL, scope }, states_min);
}

fn breaks(promise: &'static str, scope: Scope, without: fn(&mut Rules)) {
    let mut rules = Rules::ALL;
    without(&mut rules);
    check::breaks(Deciding { rules, scope }, promise);
}

#[test]
fn cluster_holds() {
    holds(CLUSTER, 450_000);
}

#[test]
fn edits_hold() {
    holds(EDITS, 200_000);
}

#[test]
fn wrong_clock_holds() {
    holds(WRONG_CLOCK, 20_000);
}

#[test]
fn clock_set_holds() {
    holds(CLOCK_SET, 350_000);
}

/// The decisions of a leader that begins too early are refused, so the rule only avoids useless ones.
#[test]
fn no_promise_depends_on_the_own_term() {
    let rules = Rules { own_term: false, ..Rules::ALL };
    let left = Left { edits: 1, takeovers: 1, ..NOTHING };
    check::holds(Deciding { rules, scope: Scope { end: 4, left, ..CLUSTER } }, 450_000);
}

#[test]
fn without_licence() {
    breaks(SOON, WRONG_CLOCK, |rules| rules.licence = false);
}

#[test]
fn without_compare_and_set() {
    breaks(ONE_FATE, CLUSTER, |rules| rules.compare_and_set = false);
}

#[test]
fn without_parts_noted() {
    breaks(ONE_FATE, CLUSTER, |rules| rules.parts_noted = false);
}

#[test]
fn without_at_watermark() {
    breaks(ONE_FATE, CLUSTER, |rules| rules.at_watermark = false);
}

#[test]
fn without_own_watermark() {
    breaks(ONE_FATE, CLUSTER, |rules| rules.own_watermark = false);
}

#[test]
fn without_change_refused() {
    breaks(NOT_INTO_PAST, CLUSTER, |rules| rules.change_refused = false);
}

#[test]
fn without_margin() {
    breaks(NOT_INTO_PAST, CLUSTER, |rules| rules.margin = false);
}

#[test]
fn without_one_fate() {
    breaks(ONE_FATE, EDITS, |rules| rules.one_fate = false);
}

#[test]
fn without_pause_always() {
    breaks(PAUSE_WORKS, EDITS, |rules| rules.pause_always = false);
}

#[test]
fn without_stands_still() {
    breaks(ONE_FATE, EDITS, |rules| rules.stands_still = false);
}

#[test]
fn without_confirmed() {
    breaks(SOON, WRONG_CLOCK, |rules| rules.confirmed = false);
}

#[test]
fn without_jump_noticed() {
    breaks(SOON, WRONG_CLOCK, |rules| rules.jump_noticed = false);
}

#[test]
fn without_rewind() {
    breaks(SOON, CLOCK_SET, |rules| rules.rewind = false);
}

#[test]
fn without_floor() {
    breaks(ONE_FATE, CLOCK_SET, |rules| rules.floor = false);
}

#[test]
fn forgiven_holds() {
    holds(FORGIVEN, 10_000);
}

#[test]
fn without_new_ids() {
    breaks(ONE_FATE, FORGIVEN, |rules| rules.new_ids = false);
}

#[test]
fn without_forgives_from_now() {
    breaks(NOT_INTO_PAST, FORGIVEN, |rules| rules.forgives_from_now = false);
}
