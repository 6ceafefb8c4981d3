//! Filters and cursors for lists of jobs and runs. The database and the ledger use the same ones. Pure.

use serde::{Deserialize, Serialize};

use crate::jobs::folder::lies_in;
use crate::rights::grant::covers;
use crate::text::alike::{folded, same};
use crate::{JobId, JobSpec, Run, RunId, RunState, UnixMs};

#[derive(Clone, PartialEq, Debug, Default)]
pub struct JobFilter {
    /// A text in the name. Case and Unicode form don't matter. A database ignores only the case of ASCII letters.
    pub name: Option<String>,
    pub is_enabled: Option<bool>,
    /// The labels that the job must have. None as the value accepts any value.
    pub labels: Vec<(String, Option<String>)>,
    /// Only jobs in this folder and below.
    pub folder: Option<String>,
    /// Only jobs in `Rights::folders`, because the user may not see others. Only the ledger can use this filter.
    pub within: Option<Vec<String>>,
}

impl JobFilter {
    /// Whether a job matches, apart from its labels.
    pub fn accepts(&self, name: &str, is_enabled: bool) -> bool {
        self.matcher()(name, is_enabled)
    }

    /// Like `accepts`, for many jobs.
    #[doc(hidden)]
    pub fn matcher(&self) -> impl Fn(&str, bool) -> bool {
        let text = self.name.as_deref().map(folded);
        move |name, is_enabled| {
            self.within.as_ref().is_none_or(|folders| folders.iter().any(|folder| covers(folder, name)))
                && self.folder.as_ref().is_none_or(|folder| lies_in(name, folder))
                && text.as_ref().is_none_or(|text| contains(name, text))
                && self.is_enabled.is_none_or(|wanted| wanted == is_enabled)
        }
    }

    /// Parses `name` or `name=value`.
    #[doc(hidden)]
    pub fn label(text: &str) -> (String, Option<String>) {
        text.split_once('=').map_or((text.to_owned(), None), |(name, value)| (name.to_owned(), Some(value.to_owned())))
    }

    pub fn accepts_labels(&self, spec: &JobSpec) -> bool {
        self.labels.iter().all(|(name, value)| {
            spec.labels.iter().any(|(own, given)| same(own, name) && value.as_ref().is_none_or(|wanted| same(given, wanted)))
        })
    }
}

/// `text` is folded. A search calls this for every job. Comparing the first byte alone rules out most positions quickly.
fn contains(name: &str, text: &str) -> bool {
    if !name.is_ascii() {
        return folded(name).contains(text);
    }
    let (name, text) = (name.as_bytes(), text.as_bytes());
    let Some(first) = text.first() else { return true };
    name.windows(text.len()).any(|part| part[0].eq_ignore_ascii_case(first) && part.eq_ignore_ascii_case(text))
}

#[derive(Clone, PartialEq, Debug, Default)]
pub struct RunFilter {
    pub job: Option<JobId>,
    /// Empty for all states.
    pub states: Vec<RunState>,
    /// Runs scheduled at or after this instant.
    pub since: Option<UnixMs>,
    /// Runs scheduled before this instant.
    pub until: Option<UnixMs>,
}

impl RunFilter {
    /// The lowest and the highest id of its jobs.
    #[doc(hidden)]
    pub fn jobs(&self) -> (i64, i64) {
        self.job.map_or((i64::MIN, i64::MAX), |job| (job.0, job.0))
    }

    #[doc(hidden)]
    pub fn state_names(&self) -> Vec<&'static str> {
        RunState::ALL.into_iter().filter(|state| self.states.is_empty() || self.states.contains(state)).map(RunState::name).collect()
    }
}

/// A position in the history. It is sorted by `scheduled_at`, then by attempt, then by id, all descending. The attempts of one fire share
/// their instant, and their ids have no order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct RunCursor {
    pub scheduled_at: UnixMs,
    pub attempt: u32,
    pub id: RunId,
}

impl RunCursor {
    /// Below all runs.
    #[doc(hidden)]
    pub const BOTTOM: RunCursor = RunCursor { scheduled_at: UnixMs(i64::MIN), attempt: 0, id: RunId(uuid::Uuid::nil()) };

    /// The position of a run. A newer run has a greater one.
    pub fn of(run: &Run) -> RunCursor {
        RunCursor { scheduled_at: run.scheduled_at, attempt: run.attempt, id: run.id }
    }

    /// The position at which a list begins: it has only runs below it.
    #[doc(hidden)]
    pub fn top(until: Option<UnixMs>, after: Option<RunCursor>) -> RunCursor {
        let below_all_of = |scheduled_at| RunCursor { scheduled_at, attempt: 0, id: RunId(uuid::Uuid::nil()) };
        let end = below_all_of(until.unwrap_or(UnixMs(i64::MAX)));
        after.map_or(end, |after| after.min(end))
    }
}
