//! A trouble of the cluster, with advice.

use std::collections::BTreeMap;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::UnixMs;
use super::codes::troubles::{Audience, TroubleCode};
use crate::text::lists::first_of;
use crate::text::sentence;
use crate::time::DAY_MS;

/// For people, more troubles with one code become one.
pub const SINGLES_MAX: usize = 5;
/// The same for programs. Those that were written against a release find a trouble among 100 by its subject.
pub const LISTED_MAX: usize = 100;
/// A sentence has at most this many names.
const NAMED_MAX: usize = 10;
/// A certificate, a token or an invitation is a trouble for at most this time before its end.
pub const ENDS_SOON_MS: i64 = 14 * DAY_MS;

/// A problem of the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
pub struct Trouble {
    /// The code of the problem, for programs. It never changes.
    pub code: &'static str,
    /// The worker, controller or part with the problem.
    pub subject: Option<String>,
    /// If more than 100 have the same problem: all of them. `subject` is then null.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subjects: Vec<String>,
    /// When the problem began, or when this controller noticed it.
    pub since: UnixMs,
    /// Why this controller is not ready: `leader`, `clock`, `deciding`, or `worker` without `--role`. null: it is ready in spite of this.
    pub blocks: Option<&'static str>,
    /// The problem, in a sentence.
    pub summary: String,
    /// The consequences for jobs and users.
    pub impact: String,
    /// The steps that can help.
    pub action: String,
    /// The command in `action`. Pages show it as code.
    #[doc(hidden)]
    #[serde(skip)]
    pub command: Option<String>,
    /// The subject in notifications, if `subject` depends on the controller that is asked.
    #[doc(hidden)]
    #[serde(skip)]
    pub alarm_subject: Option<String>,
    #[doc(hidden)]
    #[serde(skip)]
    pub of_jobs: Option<Arc<OfJobs>>,
}

/// The jobs that a trouble concerns. A team sees it with the names of its own jobs, and with no other names.
#[derive(PartialEq, Eq, Debug)]
pub struct OfJobs {
    /// The summary up to the names.
    pub lead: String,
    pub impact: String,
    pub jobs: Vec<String>,
}

/// A problem that only a node itself can see. It tells the controllers. A format: add variants only at the end.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Finding {
    DiskLow,
    CertificateEnds { whose: String, at: UnixMs },
    SecretReadable { path: String },
    DatabaseInPlainText { why: String },
}

/// Creates a trouble. Makes a sentence of its summary.
pub fn trouble(code: TroubleCode, summary: &str) -> Trouble {
    Trouble {
        code: code.name(),
        subject: None,
        subjects: Vec::new(),
        since: UnixMs(0),
        blocks: None,
        summary: sentence(summary),
        impact: String::new(),
        action: String::new(),
        command: None,
        alarm_subject: None,
        of_jobs: None,
    }
}

/// The first names, and the number of the others.
pub fn some_names(names: &[impl AsRef<str>]) -> String {
    first_of(names.iter().map(AsRef::as_ref), NAMED_MAX)
}

/// The sentence for a group: that of its first member, and the names of the others.
pub fn and_others(first: &str, others: &[impl AsRef<str>]) -> String {
    format!("{}. The same for {} more: {}", first.trim_end_matches('.'), others.len(), some_names(others))
}

/// The advice for a group. That of its first member may name this one.
pub fn for_each(advice: &str) -> String {
    format!("For each of them: {advice}")
}

/// Puts the items with one code together if there are more than `singles_max`, in the place of the first. The others stay alone.
pub fn groups<T>(all: Vec<T>, code: impl Fn(&T) -> &str, singles_max: usize) -> Vec<Vec<T>> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    all.iter().for_each(|item| *counts.entry(code(item).to_owned()).or_default() += 1);
    let mut list: Vec<Vec<T>> = Vec::new();
    for item in all {
        match list.iter_mut().find(|group| code(&group[0]) == code(&item)).filter(|_| counts[code(&item)] > singles_max) {
            Some(group) => group.push(item),
            None => list.push(vec![item]),
        }
    }
    list
}

/// Makes one trouble of many with the same code. So the list is short, and has every code.
pub fn grouped(all: Vec<Trouble>, singles_max: usize) -> Vec<Trouble> {
    let as_one = |mut group: Vec<Trouble>| {
        let subjects = Vec::from_iter(group.iter().map(|trouble| trouble.subject.clone().unwrap_or_default()));
        let (since, first) = (group.iter().map(|trouble| trouble.since).min().unwrap_or_default(), group.swap_remove(0));
        if group.is_empty() {
            return first;
        }
        let summary = sentence(&and_others(&first.summary, &subjects[1..]));
        Trouble { subject: None, summary, action: for_each(&first.action), subjects, since, ..first }
    };
    groups(all, |trouble| trouble.code, singles_max).into_iter().map(as_one).collect()
}

impl Trouble {
    #[doc(hidden)]
    pub fn is(&self, code: TroubleCode) -> bool {
        self.code == code.name()
    }
    /// None if the engine of another program has made up the code.
    #[doc(hidden)]
    pub fn known_code(&self) -> Option<TroubleCode> {
        TroubleCode::from_name(self.code)
    }
    #[doc(hidden)]
    pub fn audience(&self) -> Audience {
        self.known_code().map_or(Audience::AllTeams, TroubleCode::audience)
    }
    /// Whether no new run can start through this controller.
    #[doc(hidden)]
    pub fn stops_runs(&self) -> bool {
        self.blocks.is_some() || self.known_code().is_some_and(TroubleCode::stops_runs_while_ready)
    }
    #[doc(hidden)]
    pub fn about(self, subject: impl ToString) -> Trouble {
        Trouble { subject: Some(subject.to_string()), ..self }
    }
    /// Names the trouble in notifications, on every controller alike.
    #[doc(hidden)]
    pub fn alarm(&self) -> String {
        let subject = self.alarm_subject.as_ref().or(self.subject.as_ref());
        subject.map_or_else(|| self.code.to_owned(), |subject| format!("{} {subject}", self.code))
    }
    /// Names the jobs whose teams see the trouble. Its impact must name no job yet.
    #[doc(hidden)]
    pub fn concerns(self, lead: &str, jobs: impl IntoIterator<Item = String>) -> Trouble {
        debug_assert_eq!(self.audience(), Audience::TeamsOfJobs, "{}", self.code);
        let mut jobs = Vec::from_iter(jobs);
        jobs.sort();
        jobs.dedup();
        Trouble { of_jobs: Some(Arc::new(OfJobs { lead: lead.to_owned(), impact: self.impact.clone(), jobs })), ..self }
    }
    /// The part that concerns the jobs of a team. None if there is none.
    #[doc(hidden)]
    pub fn for_team(mut self, is_own: impl Fn(&str) -> bool) -> Option<Trouble> {
        let all = self.of_jobs.take()?;
        let own = Vec::from_iter(all.jobs.iter().filter(|job| is_own(job)).map(|job| format!("`{job}`")));
        let summary = sentence(&format!("{}: {}", all.lead, some_names(&own)));
        (!own.is_empty()).then(|| Trouble { summary, impact: all.impact.clone(), ..self })
    }
    #[doc(hidden)]
    pub fn blocks(self, part: &'static str) -> Trouble {
        Trouble { blocks: Some(part), ..self }
    }
    #[doc(hidden)]
    pub fn means(self, impact: &str) -> Trouble {
        Trouble { impact: impact.to_owned(), ..self }
    }
    #[doc(hidden)]
    pub fn advise(self, action: &str) -> Trouble {
        Trouble { action: action.to_owned(), ..self }
    }
    /// Advice that leads to a command of the client. It is also for terminals, so the command has no backticks.
    #[doc(hidden)]
    pub fn advise_command(self, action: &str, arguments: &str) -> Trouble {
        let command = format!("chrono-flow {arguments}");
        Trouble { action: format!("{action}: {command}"), command: Some(command), ..self }
    }
}
