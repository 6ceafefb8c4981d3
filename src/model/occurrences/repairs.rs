//! The request and the answer of `POST /jobs/{id}/repairs`.

use jiff::tz::TimeZone;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::input::times::{self, Toward};
use crate::schedule::LocalClock;
use crate::{Date, JobId, OccurrenceResult, RunId, UnixMs};

use super::doubt::Doubt;

/// One request repairs at most this many occurrences.
pub const REPAIRS_MAX: usize = 1_000;

/// Selects the work to repair. With nothing named, it is the newest due time, or for a job without a schedule its newest occurrence.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(example = serde_json::json!({"dry_run": true}))]
pub struct RepairJob {
    /// Due times, or dates such as `2026-12-31`. A date means the undone occurrences of that day.
    #[serde(default)]
    pub when: Vec<String>,
    /// Runs. Each names the occurrence that it belongs to.
    #[serde(default)]
    pub run: Vec<RunId>,
    /// Keys of timers or deliveries. Each names the newest occurrence with that key.
    #[serde(default)]
    pub key: Vec<String>,
    /// Takes each undone occurrence, and leaves out those in doubt. Above 100, it needs `since`.
    #[serde(default)]
    pub all: bool,
    /// With `all`: only those that were due at or after this time.
    #[serde(default)]
    pub since: Option<UnixMs>,
    /// The name of a step. In work that is not done, it runs again with all steps after it.
    #[serde(default)]
    #[schemars(length(min = 1, max = crate::limits::NAME_CHARS_MAX))]
    pub from: Option<String>,
    /// Runs the job and all steps after it, even if the work is done.
    #[serde(default)]
    pub again: bool,
    /// Overrides the doubts about the occurrences that `when`, `run` or `key` name.
    #[serde(default)]
    pub force: bool,
    /// Only plans. Nothing starts.
    #[serde(default)]
    pub dry_run: bool,
}

impl RepairJob {
    pub fn names_work(&self) -> bool {
        !self.when.is_empty() || !self.run.is_empty() || !self.key.is_empty()
    }

    /// The field that does not go with the others, and why.
    pub fn misfit(&self) -> Option<(&'static str, String)> {
        let (field, cause) = if self.all && self.names_work() {
            ("all", "`all` does not go with `when`, `run` or `key`")
        } else if self.since.is_some() && !self.all {
            ("since", "`since` needs `all`")
        } else if self.force && !self.names_work() {
            ("force", "`force` needs the work to be named, by `when`, `run` or `key`")
        } else if self.again && self.all {
            ("again", "`again` does not go with `all`, which takes only work that is not done")
        } else if self.when.len() + self.run.len() + self.key.len() > REPAIRS_MAX {
            return Some(("when", format!("a request can name at most {REPAIRS_MAX} times, runs and keys")));
        } else {
            return None;
        };
        Some((field, cause.to_owned()))
    }
}

/// One entry of `when`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum When {
    Day(Date),
    Time(UnixMs),
}

impl When {
    /// A time without a zone is in that of the job. The error is a sentence.
    pub fn read(text: &str, clock: LocalClock, now: UnixMs) -> Result<When, String> {
        let today = clock.date(now);
        match text.trim() {
            "today" => return Ok(When::Day(today)),
            "yesterday" => return Ok(When::Day(Date(today.0 - 1))),
            _ => {}
        }
        if let Ok(date) = text.trim().parse() {
            return Ok(When::Day(date));
        }
        let present = times::present(now, TimeZone::get(clock.zone_name()).unwrap_or(TimeZone::UTC));
        times::instant(text, &present, Toward::Past).map(When::Time)
    }
}

/// The plan for each selected occurrence.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Repairs {
    /// The oldest comes first.
    pub occurrences: Vec<OccurrenceRepair>,
}

/// The plan for one occurrence.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct OccurrenceRepair {
    /// The root of the flow. If the caller may not see that, the job of the request.
    pub job_id: JobId,
    /// The name of that job.
    pub job_name: String,
    /// When the work was due.
    pub due_at: UnixMs,
    /// The day that the work is for, as in `CHRONO_FLOW_DATE`.
    pub date: Option<Date>,
    /// The key of its timer or delivery. null: it has none.
    pub key: Option<String>,
    /// A run that names exactly this occurrence in `run` of a request.
    pub run_id: RunId,
    /// The result before the repair.
    pub result: OccurrenceResult,
    /// Whether its repair starts, or why not.
    pub state: RepairState,
    /// The steps that run, as far as the caller may see them. Handlers are listed only if the repair is about them.
    pub run: Vec<String>,
    /// The steps whose work is kept, as far as the caller may see them.
    pub keep: Vec<String>,
    /// The flow that has the runs of the repair. Set if it has `started`, or is `open` in a flow.
    pub flow_id: Option<RunId>,
    /// The doubts. With `force`, those that were overridden.
    pub doubts: Vec<Doubt>,
    /// If it is `refused`: the cause.
    pub refusal: Option<RepairRefusal>,
}

/// Says whether a request starts the repair of one occurrence, or why not.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RepairState {
    /// Its repair can start, and has not.
    Planned,
    /// Its repair has started, or waits for its turn.
    Started,
    /// Nothing starts, because no work is left.
    Done,
    /// Nothing starts, because the work or a repair of it is still going on.
    Open,
    /// Nothing starts, because of a doubt.
    InDoubt,
    /// Nothing starts, and `force` does not change that.
    Refused,
}

/// The reason why an occurrence can't be repaired now.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RepairRefusal {
    /// One of the codes of errors.
    pub code: String,
    /// The cause and the remedy, for people.
    pub text: String,
}

impl Repairs {
    pub fn in_state(&self, state: RepairState) -> impl Iterator<Item = &OccurrenceRepair> {
        self.occurrences.iter().filter(move |it| it.state == state)
    }
}
