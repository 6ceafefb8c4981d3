//! Histories in which all features meet, judged by the oracle of the four promises (PROTOCOL K).
//!
//! - `jobs` writes random jobs, and `users` makes random calls, each by a `user`. `coverage` counts which of them have met.
//! - `applications` sets timers and calls hooks, and `races` does so by a plan. `requests` answers HTTP jobs, and checks their retries.
//! - `repairs` calls `repair`, and pastes the `advice` that users get. `bad_nights` does such things by a plan.
//! - `observer` notes what users can know. `ending` lets all work end, and looks at the results. `verdict` reports findings.
//! - `parameters` has rules, values, and its own check of them.
//! - `policies` limits the folder, and checks each assignment. `containers` gives workers a back end, and jobs an image.

mod advice;
mod applications;
pub mod bad_nights;
mod containers;
mod coverage;
mod ending;
mod jobs;
mod observer;
mod parameters;
mod policies;
pub mod races;
mod repairs;
pub mod requests;
mod user;
mod users;
mod verdict;

use std::panic::catch_unwind;

use chrono_flow_test_support::promises::Story;

use crate::calendars;
use crate::faults::{Trouble, kinds};
use crate::random::{Random, seeds};
use crate::shrink::Storm;
use crate::sim::Sim;
use crate::violation::Check;

use coverage::Coverage;
pub use observer::Observer;

/// Midnight comes after 20 s.
const START_MS: u64 = calendars::START_MS + 15_000;
const STORM_MS: u64 = 32_000;
/// Other seeds have one controller, which is much faster.
const CLUSTER_EVERY: u64 = 7;
/// Histories from this seed on have workers of each stay. The lower seeds keep their rare meetings.
const STAYS_FROM: u64 = 100_000;
/// Histories from this seed on have timers, hooks, and HTTP jobs with all fields.
const TIMERS_FROM: u64 = 400_000;
/// Every fourth history from this seed on has repeats of the work that is left.
const REST_FROM: u64 = 600_000;
/// In each million of seeds, histories from this one on have `repair`, `undoes`, and users who paste advice.
const REPAIRS_FROM: u64 = 700_000;
/// `Retry-After` with a slow clock, a failure behind many missed times, and repeats: of timers with parts, and of an idle root alone.
/// In the last, the leader's clock jumps past a deadline.
const RARE_MEETINGS: [u64; 5] = [400_159, 400_089, 400_111, 400_124, 910_000_000];
/// These need a second controller to cut off, or to compare clocks with.
const OF_CLUSTERS: [Trouble; 6] = {
    use Trouble::*;
    [CutsOneWay, HearsOnlyTheOldLeader, ControllersClock, StartsByAnotherTime, SetsClockWhileAsking, WipesController]
};

/// Whether a history has deadlines, final steps, idle runs and `same_worker`. The seeds in between keep their rare meetings.
fn is_steered(seed: u64) -> bool {
    (30..58).contains(&seed) || seed >= 2 * STAYS_FROM
}

fn has_timers(seed: u64) -> bool {
    seed >= TIMERS_FROM
}

fn repeats_rest(seed: u64) -> bool {
    seed >= REST_FROM && seed.is_multiple_of(4)
}

/// The large seeds among the rare histories keep their meetings.
fn has_repairs(seed: u64) -> bool {
    seed % 1_000_000 >= REPAIRS_FROM
}

pub fn live(seed: u64) -> Coverage {
    judge(seed, Storm::of_environment())
}

pub fn live_with(seed: u64, focus: Trouble) -> Coverage {
    judge(seed, Storm::with(Some(focus)))
}

fn judge(seed: u64, storm: Storm) -> Coverage {
    let (story, coverage) = history(seed, storm);
    verdict::check_promises(seed, &story);
    coverage
}

fn history(seed: u64, storm: Storm) -> (Story, Coverage) {
    let mut given = Storm { is_single: !seed.is_multiple_of(CLUSTER_EVERY), ..storm };
    given.kinds.retain(|kind| !given.is_single || !OF_CLUSTERS.contains(kind));
    // Some faults happen only as the focus.
    let focus = given.focus.or(seed.is_multiple_of(2).then(|| Random(seed).pick(&Vec::from_iter(kinds()))));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
    runtime.block_on(async {
        let mut sim = Sim::new(seed, &Storm { focus, calendars_every: 1, ..given });
        sim.now_ms = START_MS;
        sim.troubles_at_ms = START_MS + 5_000;
        sim.witness.calendars = None;
        let observer = sim.observer.insert(Observer::default());
        observer.has_stays = seed >= STAYS_FROM;
        observer.reads_advice = has_repairs(seed);
        sim.workers.iter_mut().filter(|_| seed >= containers::FROM_SEED).for_each(containers::equip);
        sim.run_until(sim.now_ms + STORM_MS).await;
        sim.end_story().await
    })
}

#[test]
fn the_four_promises_hold_where_all_features_meet() {
    const SEEDS: u64 = 60;
    let mut coverage = Coverage::default();
    let mut failed = Vec::new();
    let is_whole = seeds(SEEDS).count() >= SEEDS as usize;
    let later = (policies::FROM_SEED..).take(16).chain((TIMERS_FROM..).take(20)).chain((containers::FROM_SEED..).take(10));
    let later = later.chain((REST_FROM..).step_by(4).take(6)).chain((REPAIRS_FROM..).take(16));
    for seed in seeds(SEEDS).chain(later.chain(RARE_MEETINGS).filter(|_| is_whole)) {
        match catch_unwind(|| live(seed)) {
            Ok(more) => coverage.flows.extend(more.flows),
            Err(panic) => failed.push((seed, Check::of_panic(panic.as_ref()))),
        }
    }
    let missing = coverage.missing();
    println!("{}\nNever used: {missing:?}", coverage.report());
    assert!(failed.is_empty(), "repeat each with CHRONO_FLOW_SEED: {failed:?}");
    assert!(!is_whole || missing.is_empty(), "add these to the workload, or give a reason: {missing:?}");
}

#[test]
fn the_four_promises_hold_with_permanent_and_temporary_workers() {
    assert_eq!(Vec::from_iter((STAYS_FROM..STAYS_FROM + 20).filter(|seed| catch_unwind(|| live(*seed)).is_err())), [0; 0]);
}

#[test]
fn one_seed_gives_one_story() {
    // The second has timers, their repeats, and containers. The third has repairs.
    for seed in [3, 3_967_049_159, REPAIRS_FROM + 1] {
        let story = || format!("{:?}", history(seed, Storm::of_environment()).0);
        assert!(story() == story(), "seed {seed}");
    }
}

/// Each of these has a meeting that only one history in hundreds has.
#[test]
fn rare_histories_keep_the_promises() {
    const SEEDS: &[u64] = &[
        318, 342, 559, 614, 618, 619, 773, 1078, 1150, 1199, 1219, 1231, 1401, 1502, 1558, 1667, 1703, 1709, 1771, 1927, 2000, 2002, 2314,
        2335, 2680, 2696, 2736, 2842, 2883, 10092, 10231, 20677, 21034, 21126, 21360, 21643, 21719, 22035, 22262, 23652, 23807, 23980,
        25108, 26510, 26642, 26766, 27866, 28644, 29720, 30548, 30732, 30754, 32933, 35964, 36635, 37018, 37225, 39880, 40409, 43780,
        44232, 46254, 47954, 55195, 55985, 56963, 89474, 90204, 90270, 90375, 91116, 91939, 201033, 201094, 400044, 700123, 700141, 700145,
        700155, 700190, 700207, 700305, 700410, 700606, 702006, 702205, 704327, 704499, 704995, 706080, 706452, 706502, 706534, 706815,
        706863, 707085, 707201, 707850, 708019, 708606, 708627, 7300093, 7300332, 29134926, 367380855, 367380862, 3579355049,
    ];
    assert_eq!(Vec::from_iter(SEEDS.iter().filter(|seed| catch_unwind(|| live(**seed)).is_err())), [&0; 0]);
}

#[test]
fn rare_histories_with_lost_ledgers_keep_the_promises() {
    const SEEDS: &[u64] = &[50002, 50161, 50263, 50322, 50339, 50399, 51165, 51166, 51196, 51204, 51311, 51448, 51686];
    let live = |seed: u64| judge(seed, Storm { focus: Some(Trouble::LosesLedger), ..Storm::of_environment() });
    assert_eq!(Vec::from_iter(SEEDS.iter().filter(|seed| catch_unwind(|| live(**seed)).is_err())), [&0; 0]);
}
