//! Simplifies a failing history: the same seed with fewer kinds of faults, and for a shorter time. Removing a fault does not change the
//! others, except for a small shift in time.

use std::any::Any;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::{Duration, Instant};

use crate::checks::Outcome;
use crate::faults::{Trouble, kinds};
use crate::suite::live_in;
use crate::violation::Check;

/// How long faults occur.
const STORM_MS: u64 = 90_000;
/// These have no factor in common with the other choices by seed.
const FLOWS_EVERY: u64 = 7;
pub const CALENDARS_EVERY: u64 = 11;
/// Shorter times to try.
const SHORTER_MS: [u64; 6] = [10_000, 20_000, 30_000, 40_000, 55_000, 70_000];
/// How long to simplify. Nextest stops a test after 180 s.
const PATIENCE: Duration = Duration::from_secs(110);
/// Two panics without a check are the same if the first words of their messages are equal. Words with digits are ignored.
const WORDS_COMPARED: usize = 8;

/// The time and the kinds of faults.
#[derive(Clone, PartialEq, Debug)]
pub struct Storm {
    pub ms: u64,
    pub kinds: BTreeSet<Trouble>,
    /// A kind that occurs more often than the others.
    pub focus: Option<Trouble>,
    /// The seeds that are multiples of this have flows and locks. 0: none.
    pub flows_every: u64,
    /// The same for calendars and backfills. These histories have only their own flows.
    pub calendars_every: u64,
    /// The cluster has only one controller.
    pub is_single: bool,
}

impl Storm {
    pub fn with(focus: Option<Trouble>) -> Storm {
        Storm { ms: STORM_MS, kinds: kinds(), focus, flows_every: 0, calendars_every: 0, is_single: false }
    }

    /// Reads CHRONO_FLOW_TROUBLES, CHRONO_FLOW_STORM_MS, CHRONO_FLOW_FOCUS, CHRONO_FLOW_SIM_FLOWS and CHRONO_FLOW_SIM_CALENDARS.
    pub fn of_environment() -> Storm {
        let var = |name: &str| std::env::var(name).ok();
        let mut storm = Storm::with(var("CHRONO_FLOW_FOCUS").map(|name| named(&name)));
        if let Some(names) = var("CHRONO_FLOW_TROUBLES") {
            storm.kinds = names.split(',').filter(|name| !name.is_empty()).map(named).collect();
        }
        if let Some(ms) = var("CHRONO_FLOW_STORM_MS") {
            storm.ms = ms.parse().expect("CHRONO_FLOW_STORM_MS must be a number");
        }
        let every = |name: &str, default| var(name).map_or(default, |it| it.parse().unwrap_or_else(|_| panic!("{name} must be a number")));
        storm.flows_every = every("CHRONO_FLOW_SIM_FLOWS", FLOWS_EVERY);
        storm.calendars_every = every("CHRONO_FLOW_SIM_CALENDARS", CALENDARS_EVERY);
        storm
    }

    /// The command to repeat it.
    fn command(&self, seed: u64) -> String {
        let kinds: Vec<String> = self.kinds.iter().map(|kind| format!("{kind:?}")).collect();
        let focus = self.focus.map_or(String::new(), |focus| format!("CHRONO_FLOW_FOCUS={focus:?} "));
        let jobs = std::env::var("CHRONO_FLOW_SIM_JOBS").map_or(String::new(), |jobs| format!("CHRONO_FLOW_SIM_JOBS={jobs} "));
        format!(
            "{jobs}CHRONO_FLOW_SIM_FLOWS={} CHRONO_FLOW_SIM_CALENDARS={} \
             CHRONO_FLOW_SEED={seed} CHRONO_FLOW_STORM_MS={} CHRONO_FLOW_TROUBLES={} {focus}\
             cargo test --test sim suite::whatever -- --nocapture",
            self.flows_every,
            self.calendars_every,
            self.ms,
            kinds.join(",")
        )
    }
}

fn named(name: &str) -> Trouble {
    kinds().into_iter().find(|kind| format!("{kind:?}") == name).unwrap_or_else(|| panic!("there is no trouble {name}"))
}

/// Runs a history. With CHRONO_FLOW_SHRINK, simplifies a failing one.
pub fn live(seed: u64, storm: &Storm) -> Outcome {
    if std::env::var_os("CHRONO_FLOW_SHRINK").is_none() {
        return live_in(seed, storm);
    }
    let how = |storm: &Storm| catch_unwind(AssertUnwindSafe(|| live_in(seed, storm)));
    let failure = match how(storm) {
        Ok(outcome) => return outcome,
        Err(failure) => failure,
    };
    let cause = |failure: &Box<dyn Any + Send>| (Check::of_panic(failure.as_ref()), words(failure));
    println!("seed {seed} fails; looking for what it needs");
    let until = Instant::now() + PATIENCE;
    smallest(storm.clone(), |less| {
        let fails = Instant::now() < until && how(less).is_err_and(|other| cause(&other) == cause(&failure));
        if fails {
            println!("enough: {}", less.command(seed));
        }
        fails
    });
    resume_unwind(failure)
}

fn words(failure: &Box<dyn Any + Send>) -> Vec<String> {
    let text = failure.downcast_ref::<String>().cloned().or_else(|| failure.downcast_ref::<&str>().map(|text| (*text).to_owned()));
    let text = text.unwrap_or_default();
    let words = text.split_whitespace().filter(|word| !word.contains(|c: char| c.is_ascii_digit()));
    words.take(WORDS_COMPARED).map(str::to_owned).collect()
}

/// Simplifies a history: first the time, then the kinds of faults, many at once and then fewer.
fn smallest(mut storm: Storm, mut fails: impl FnMut(&Storm) -> bool) -> Storm {
    for ms in SHORTER_MS.into_iter().filter(|ms| *ms < storm.ms).collect::<Vec<_>>() {
        let shorter = Storm { ms, ..storm.clone() };
        if fails(&shorter) {
            storm = shorter;
            break;
        }
    }
    let mut count = storm.kinds.len() / 2;
    while count > 0 {
        for some in storm.kinds.iter().copied().collect::<Vec<_>>().chunks(count) {
            let mut fewer = storm.clone();
            fewer.kinds.retain(|kind| !some.contains(kind));
            if fails(&fewer) {
                storm = fewer;
            }
        }
        count = (count / 2).min(storm.kinds.len());
    }
    storm
}

#[test]
fn unnecessary_faults_are_removed_from_a_failing_history() {
    let needed = [Trouble::Delays, Trouble::DrainsWorker];
    let fails = |storm: &Storm| storm.ms >= 25_000 && needed.iter().all(|kind| storm.kinds.contains(kind));
    let found = smallest(Storm::with(None), fails);
    assert_eq!(found, Storm { ms: 30_000, kinds: needed.into(), ..Storm::with(None) });
    assert!(found.command(7).contains("CHRONO_FLOW_SEED=7 CHRONO_FLOW_STORM_MS=30000 CHRONO_FLOW_TROUBLES=Delays,DrainsWorker cargo"));
    assert_eq!(named("DrainsWorker"), Trouble::DrainsWorker);
}
