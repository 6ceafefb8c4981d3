//! Today's ledger and that of the last release apply the same random histories, at each level of that release. After each entry, they must
//! have the same replies, the same effects and the same snapshot. Otherwise a cluster with both versions would split.
//!
//! - `history` makes the entries from `actions`, which choose by `dice` and know the `world` around the ledger.
//! - `replay` applies them, here and in the process of the `release`. `difference` describes a step with two results.
//! - `tally` shows that the histories have all features, and `bugs` that the comparison notices a changed rule.
//!
//! | variable | meaning |
//! |---|---|
//! | `CHRONO_FLOW_SEEDS` | The number of histories at each level. |
//! | `CHRONO_FLOW_SEED` | Only this seed, or the first of `CHRONO_FLOW_SEEDS`. |
//! | `CHRONO_FLOW_LEVEL` | Only this level. |
//! | `CHRONO_FLOW_RELEASE` | Another commit than that of the last release. |

mod actions;
mod bugs;
mod dice;
mod difference;
mod history;
#[allow(dead_code, reason = "other suites use the rest")]
#[path = "../support/random.rs"]
mod random;
mod release;
mod replay;
mod tally;
mod world;

use std::sync::Mutex;
use std::thread;

use release::Release;
use tally::Tally;

const SEEDS_DEFAULT: u64 = 2_000;

fn variable(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

#[derive(Clone, Copy)]
struct Case {
    seed: u64,
    level: u32,
}

/// Prints how to repeat a case if it panics.
struct OnPanic(Case);

impl Drop for OnPanic {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("repeat with CHRONO_FLOW_SEED={} CHRONO_FLOW_LEVEL={}", self.0.seed, self.0.level);
        }
    }
}

#[test]
#[ignore = "needs the last release in the history of the repository"]
fn the_ledger_and_the_last_release_agree_on_every_history() {
    let last_level = Release::start().level;
    let only_level = variable("CHRONO_FLOW_LEVEL").map(|level| level as u32);
    let levels = only_level.map_or(1..=last_level, |level| level..=level);
    assert!(*levels.end() <= last_level, "the release has only the levels up to {last_level}");
    let seeds = Vec::from_iter(random::seeds(variable("CHRONO_FLOW_SEEDS").unwrap_or(SEEDS_DEFAULT)));

    // The threads take the cases from the end, so the first seed goes last into the list.
    let mut cases = Vec::new();
    for &seed in seeds.iter().rev() {
        cases.extend(levels.clone().map(|level| Case { seed, level }));
    }
    let tally = compare_in_parallel(cases);

    // With fewer histories, rare features can be missing.
    if only_level.is_none() && seeds.len() as u64 >= SEEDS_DEFAULT {
        let gaps = tally.gaps(last_level);
        assert!(gaps.is_empty(), "no history has these. Add them to dev/histories/actions: {gaps:#?}");
    }
}

fn compare_in_parallel(cases: Vec<Case>) -> Tally {
    let cases = Mutex::new(cases);
    let mut tally = Tally::default();
    thread::scope(|scope| {
        let cores = thread::available_parallelism().unwrap().get();
        let threads = Vec::from_iter((0..cores).map(|_| scope.spawn(|| compare(&cases))));
        for thread in threads {
            tally.merge(thread.join().expect("a history has failed"));
        }
    });
    tally
}

/// Takes cases from the list until it is empty.
fn compare(cases: &Mutex<Vec<Case>>) -> Tally {
    let mut release = Release::start();
    let mut tally = Tally::default();
    loop {
        let Some(case) = cases.lock().unwrap().pop() else { return tally };
        let _on_panic = OnPanic(case);
        let history = history::generate(case.seed, case.level, &mut tally);
        if let Some(difference) = release.first_difference(&history) {
            // The other threads stop too, so that one report is the last thing in the output.
            cases.lock().unwrap().clear();
            panic!("{difference}");
        }
    }
}
