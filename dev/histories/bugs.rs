//! Shows that the comparison works: it must notice deliberate bugs in today's ledger.

use chrono_flow_model::testing::mutation::{self, Mutation};

use crate::history;
use crate::release::Release;
use crate::tally::Tally;

/// One or two bugs for each part of the ledger.
const BUGS: &[Mutation] = &[
    Mutation::AnySuccessRecovers,
    Mutation::AnyTimerRecovers,
    Mutation::BackfillOverlaps,
    Mutation::CalendarLeavesTimers,
    Mutation::DeadlineIgnoresOpen,
    Mutation::FinalStepTooEarly,
    Mutation::ForgetsRequests,
    Mutation::LeavesFailureToRetry,
    Mutation::MembersOverlap,
    Mutation::PartsAreFree,
    Mutation::ReleasesBeforeRetry,
    Mutation::RepairsTwice,
    Mutation::RetriesPaused,
    Mutation::SilenceFreesLock,
    Mutation::SnapshotWithoutTimers,
    Mutation::UnstartedRepairReplaces,
];

const SEEDS_MAX: u64 = 200;

#[test]
#[ignore = "needs the last release in the history of the repository"]
fn the_comparison_notices_deliberate_bugs() {
    let mut release = Release::start();
    let mut unnoticed = Vec::new();
    for &bug in BUGS {
        mutation::switch(&[bug]);
        match first_seed_with_a_difference(&mut release) {
            Some(seed) => println!("seed {seed} shows {bug:?}"),
            None => unnoticed.push(bug),
        }
    }
    assert!(unnoticed.is_empty(), "no history shows these bugs: {unnoticed:?}");
}

fn first_seed_with_a_difference(release: &mut Release) -> Option<u64> {
    let mut tally = Tally::default();
    for seed in 1..=SEEDS_MAX {
        let history = history::generate(seed, release.level, &mut tally);
        if release.first_difference(&history).is_some() {
            return Some(seed);
        }
    }
    None
}
