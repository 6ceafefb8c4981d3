//! The runs of one job in a period.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use crate::charts::{RESULTS, last_day};
use crate::pages::occurrences::{as_state, recount};
use crate::time::Clock;
use chrono_flow_model::fates::{start_of, step_of};
use chrono_flow_model::variants::variants;
use chrono_flow_model::{Fates, Occurrence, OccurrenceResult, Run, RunId, RunState, Trigger, UnixMs};
use strum::VariantArray;

#[derive(Clone, Copy, PartialEq, Default, VariantArray)]
pub enum Period {
    Day,
    #[default]
    Week,
    Month,
}

impl Period {
    pub const ALL: [Period; Period::VARIANTS.len()] = variants();

    pub fn of_days(text: &str) -> Option<Period> {
        Period::ALL.into_iter().find(|period| text.parse() == Ok(period.days()))
    }

    pub fn days(self) -> i64 {
        match self {
            Period::Day => 1,
            Period::Week => 7,
            Period::Month => 30,
        }
    }

    pub fn name(self) -> String {
        if self == Period::Day { "24 hours".to_owned() } else { format!("{} days", self.days()) }
    }

    /// The first instant, and the end of the present step. A period of several days begins at midnight.
    pub fn bounds(self, clock: &Clock) -> (UnixMs, UnixMs) {
        let (first, end) = last_day(clock.now());
        (if self == Period::Day { start_of(first) } else { clock.day(self.days() - 1) }, start_of(end))
    }
}

#[derive(Default)]
pub struct History {
    pub period: Period,
    /// The counts of the scheduled runs by step. None while the database is down.
    pub counted: Option<Vec<(i32, Fates)>>,
    /// The steps whose skips are all on purpose.
    pub intended: BTreeSet<i32>,
    /// Runs that were due and have no record.
    pub unexplained: usize,
    pub has_more_unexplained: bool,
    /// All runs but those of backfills, newest first. If there is a sample, only the newest ones without success.
    pub runs: Vec<Run>,
    /// The older runs of the period are missing, and there is no sample.
    pub is_cut: bool,
    /// Stands for the runs if they are too many to read.
    pub sample: Option<Sample>,
    /// For a root: from this time on, its runs and counts stand for their flows.
    pub flows_since: Option<UnixMs>,
}

/// The last runs of each part of a period.
pub struct Sample {
    pub runs: Vec<Run>,
    /// The maximum number of runs from one part.
    pub each: u32,
    pub part_ms: i64,
}

impl History {
    /// Gives each success of a root the result and the duration of its flow. `flows` are newest first.
    pub fn add_flows(&mut self, flows: &[Occurrence]) {
        self.flows_since = flows.last().map(|oldest| oldest.due_at);
        let by_time: HashMap<UnixMs, &Occurrence> = flows.iter().map(|flow| (flow.due_at, flow)).collect();
        let mut succeeded = HashSet::new();
        let sampled = self.sample.iter_mut().flat_map(|sample| &mut sample.runs);
        for run in self.runs.iter_mut().chain(sampled).filter(|run| run.state == RunState::Succeeded) {
            let Some(flow) = by_time.get(&run.scheduled_at) else { continue };
            succeeded.insert(flow.due_at);
            run.state = as_state(flow);
            run.error = flow.cause.map(|_| flow.text.clone());
            run.exit_code.take_if(|_| flow.result != OccurrenceResult::Done);
            // The time until a repair is no part of the duration.
            let took_ms = flow.started_at.zip(flow.finished_at).map(|(start, end)| end.since(start));
            run.finished_at = run.started_at.zip(took_ms).map(|(start, ms)| start + ms);
        }
        for flow in flows.iter().filter(|it| it.result != OccurrenceResult::Done && (it.step.is_some() || succeeded.contains(&it.due_at))) {
            recount(self.counted.as_deref_mut().unwrap_or_default(), flow);
        }
    }

    /// The counts know no repairs. A step that has one is counted by its occurrences, if all are at hand.
    pub fn add_repairs(&mut self, occurrences: &[Occurrence]) {
        let ended = || occurrences.iter().filter(|it| !it.is_manual && it.result != OccurrenceResult::Open);
        let by_time = BTreeMap::from_iter(ended().filter(|it| it.is_repaired).map(|it| (it.due_at, it)));
        let mut shown = HashSet::new();
        // One run stands for each repaired time.
        self.runs.retain_mut(|run| {
            let Some(it) = by_time.get(&run.scheduled_at).filter(|_| run.skipped_count.is_none()) else { return true };
            if run.id != it.run_id {
                let error = it.cause.map(|_| it.text.clone());
                *run = Run { id: it.run_id, state: as_state(it), reason: None, exit_code: None, retry_of: None, error, ..run.clone() };
            }
            shown.insert(it.due_at)
        });
        let repaired = BTreeSet::from_iter(by_time.into_keys().map(step_of));
        for (step, fates) in self.counted.iter_mut().flatten().filter(|(step, _)| repaired.contains(step)) {
            let mut anew = Fates { due: fates.due, ..Fates::default() };
            ended().filter(|it| step_of(it.due_at) == *step && it.count == 1).for_each(|it| anew.count(as_state(it), false, 1));
            if anew.recorded() == fates.recorded() {
                *fates = anew;
            }
        }
    }

    /// The counts in which a run that has recovered has succeeded.
    fn settled(&self) -> impl Iterator<Item = (i32, Fates)> {
        self.counted.iter().flatten().map(|(step, fates)| (*step, fates.after_retries()))
    }

    pub(super) fn total(&self) -> Fates {
        sum(self.settled().map(|(_, fates)| fates))
    }

    pub(super) fn recovered(&self) -> i64 {
        self.counted.iter().flatten().map(|(_, fates)| fates.recovered).sum()
    }

    pub(super) fn by_hand(&self) -> usize {
        self.runs.iter().filter(|run| run.trigger == Trigger::Manual || run.trigger.is_timer()).count()
    }

    /// The results by step. They come from the runs if all are known, because the counts lack manual runs.
    pub(super) fn steps(&self) -> BTreeMap<i32, Fates> {
        if self.sample.is_some() {
            return self.settled().collect();
        }
        let mut steps: BTreeMap<i32, Fates> = BTreeMap::new();
        for run in self.last_attempts().filter(|run| run.state.is_final() && run.skipped_count.unwrap_or(1) == 1) {
            steps.entry(step_of(run.scheduled_at)).or_default().count(run.state, false, 1);
        }
        // The counts may outlive their runs, and one row can stand for the skipped runs of many steps.
        for (step, counted) in self.settled() {
            let fates = steps.entry(step).or_insert(counted);
            fates.skipped = fates.skipped.max(counted.skipped);
        }
        steps
    }

    /// The runs that get a mark of their own, newest first. The counts tell whether a failure has recovered, if its retry is not known.
    pub(super) fn marked<'a>(&'a self, steps: &'a BTreeMap<i32, Fates>) -> impl Iterator<Item = &'a Run> {
        let is_counted = |run: &Run| {
            let fates = steps.get(&step_of(run.scheduled_at));
            RESULTS.iter().any(|(state, count)| *state == run.state && fates.is_some_and(|fates| count(fates) > 0))
        };
        let stands_out = |run: &&Run| !matches!(run.state, RunState::Succeeded | RunState::Staged | RunState::Queued);
        self.last_attempts().filter(stands_out).filter(move |run| self.sample.is_none() || !run.state.is_final() || is_counted(run))
    }

    /// Leaves out the attempts that a later one has replaced. Only the last attempt that has started decides how a run ended.
    fn last_attempts(&self) -> impl Iterator<Item = &Run> {
        let retried: HashSet<RunId> = self.runs.iter().filter(|run| run.started_at.is_some()).filter_map(|run| run.retry_of).collect();
        self.runs.iter().filter(move |run| !retried.contains(&run.id))
    }
}

pub(super) fn sum(all: impl Iterator<Item = Fates>) -> Fates {
    all.fold(Fates::default(), |mut total, fates| {
        total += fates;
        total
    })
}
