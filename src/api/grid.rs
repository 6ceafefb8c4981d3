//! Arranges the occurrences of a root as a grid, for its page and for `job history`. It judges nothing. Pure.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use chrono_flow_model::occurrences::occurrence::StepResult;
use chrono_flow_model::{Cause, JobFlow, JobId, Occurrence, OccurrenceResult, UnixMs, Verdict};

pub const COLUMNS_MAX: usize = 30;

/// An occurrence in a list with `steps=true`.
#[derive(Serialize, Deserialize)]
pub struct WithSteps {
    #[serde(flatten)]
    occurrence: Occurrence,
    steps: Vec<StepResult>,
}

impl From<Occurrence> for WithSteps {
    fn from(mut occurrence: Occurrence) -> WithSteps {
        WithSteps { steps: std::mem::take(&mut occurrence.steps), occurrence }
    }
}

impl From<WithSteps> for Occurrence {
    fn from(WithSteps { occurrence, steps }: WithSteps) -> Occurrence {
        Occurrence { steps, ..occurrence }
    }
}

/// The look of a result. Each has its own sign, so colour only repeats it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Mark {
    Done,
    MarkedDone,
    Idle,
    Running,
    Waiting,
    Failed,
    Incomplete,
    Missed,
    Excused,
    NotNeeded,
    Unknown,
}

impl Mark {
    pub fn of_flow(it: &Occurrence) -> Mark {
        Mark::of(it.verdict(), it.started_at)
    }

    pub fn of_step(step: &StepResult) -> Mark {
        Mark::of(step.verdict(), step.started_at)
    }

    fn of(verdict: Verdict, started_at: Option<UnixMs>) -> Mark {
        match (verdict.result, verdict.cause) {
            (OccurrenceResult::Open, _) if started_at.is_some() => Mark::Running,
            (OccurrenceResult::Open, _) => Mark::Waiting,
            (OccurrenceResult::Done, Some(Cause::MarkedDone)) => Mark::MarkedDone,
            (OccurrenceResult::Done, Some(Cause::Idle)) => Mark::Idle,
            (OccurrenceResult::Done, _) => Mark::Done,
            (OccurrenceResult::Failed, _) => Mark::Failed,
            (OccurrenceResult::Incomplete, _) => Mark::Incomplete,
            (OccurrenceResult::Missed, _) => Mark::Missed,
            (OccurrenceResult::Excused, Some(Cause::NotNeeded | Cause::Idle)) => Mark::NotNeeded,
            (OccurrenceResult::Excused, _) => Mark::Excused,
            (OccurrenceResult::Unknown, _) => Mark::Unknown,
        }
    }

    pub fn word(self) -> &'static str {
        match self {
            Mark::Done => "Done",
            Mark::MarkedDone => "Marked as done",
            Mark::Idle => "Idle",
            Mark::Running => "Running",
            Mark::Waiting => "Waiting",
            Mark::Failed => "Failed",
            Mark::Incomplete => "Incomplete",
            Mark::Missed => "Missed",
            Mark::Excused => "Excused",
            Mark::NotNeeded => "Not needed",
            Mark::Unknown => "Unknown",
        }
    }
}

/// Whether two neighbours in a list are shown as one, because both had nothing to do.
pub fn folds(newer: &Occurrence, older: &Occurrence) -> bool {
    let is_idle = |it: &Occurrence| it.cause == Some(Cause::Idle) && !it.is_manual;
    let cell = |step: &StepResult| (step.job_id, step.verdict());
    is_idle(newer) && is_idle(older) && newer.steps.iter().map(cell).eq(older.steps.iter().map(cell))
}

pub struct Grid {
    /// In the order of today's flow. Steps that have left it come last.
    pub rows: Vec<Row>,
    /// Oldest first.
    pub columns: Vec<Column>,
    /// The `until` that gives the occurrences for which there was no room.
    pub older: Option<UnixMs>,
}

pub struct Row {
    pub job: JobId,
    pub name: String,
    /// Its number in today's flow.
    pub step: Option<usize>,
    /// One for each column. None: the step was no part of that occurrence.
    pub cells: Vec<Option<StepResult>>,
}

pub struct Column {
    /// The newest, if there are several.
    pub occurrence: Occurrence,
    /// The number of due times: more than 1 if they were idle, or were skipped together.
    pub count: u64,
    pub first_due_at: UnixMs,
}

impl Grid {
    /// `occurrences` are those of the root of `flow`, newest first.
    pub fn new(flow: &JobFlow, occurrences: Vec<Occurrence>, columns_max: usize) -> Grid {
        let mut columns: Vec<Column> = Vec::new();
        let mut older = None;
        for it in occurrences {
            if let Some(column) = columns.last_mut().filter(|column| folds(&column.occurrence, &it)) {
                column.count += 1;
                column.first_due_at = it.due_at;
            } else if columns.len() < columns_max {
                columns.push(Column { count: it.count, first_due_at: it.first_due_at.unwrap_or(it.due_at), occurrence: it });
            } else {
                // The timers of one instant can fill a grid, and the next one must differ. Only lists have them all.
                let is_one_instant = columns.first().is_some_and(|newest| newest.occurrence.due_at == it.due_at);
                older = Some(if is_one_instant { it.due_at } else { it.due_at + 1 });
                break;
            }
        }
        columns.reverse();
        Grid { rows: take_rows(flow, &mut columns), columns, older }
    }

    /// The marks that a legend must explain.
    pub fn marks(&self) -> std::collections::BTreeSet<Mark> {
        let cells = self.rows.iter().flat_map(|row| row.cells.iter().flatten()).map(Mark::of_step);
        cells.chain(self.columns.iter().map(|column| Mark::of_flow(&column.occurrence))).collect()
    }

    /// Whether the days tell the columns apart. A few manual runs among scheduled ones don't count.
    pub fn is_daily(&self) -> bool {
        let all = self.columns.iter().map(|column| &column.occurrence);
        let days = Vec::from_iter(all.filter(|it| !it.is_manual).map(|it| it.date));
        2 * days.len() > self.columns.len() && days.windows(2).all(|pair| pair[0] != pair[1])
    }
}

fn take_rows(flow: &JobFlow, columns: &mut [Column]) -> Vec<Row> {
    let width = columns.len();
    let row = |job, name, step| Row { job, name, step, cells: vec![None; width] };
    let today = flow.steps.iter().enumerate().filter_map(|(number, step)| Some(row(step.job_id?, step.job_name.clone()?, Some(number))));
    let mut rows = Vec::from_iter(today);
    let mut places: HashMap<JobId, usize> = rows.iter().map(|row| row.job).zip(0..).collect();
    for (at, Column { occurrence, .. }) in columns.iter_mut().enumerate().rev() {
        let alone = occurrence.steps.is_empty().then(|| StepResult::of(occurrence));
        for step in occurrence.steps.drain(..).chain(alone) {
            let place = *places.entry(step.job_id).or_insert_with(|| {
                rows.push(row(step.job_id, step.job_name.clone(), None));
                rows.len() - 1
            });
            rows[place].cells[at] = Some(step);
        }
    }
    rows
}
