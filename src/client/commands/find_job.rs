//! Finds a job by its id or its name.

use crate::api::{Api, ApiResponse, Ask};
use crate::failure::Failure;
use chrono_flow_api::parameters::{LAST_OCCURRENCE, LIMIT};
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::summaries::{FolderSummary, JobSummary, OccurrenceSummary};
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::{ErrorCode, form};

/// How many jobs are compared with a name that was not found.
const COMPARED_JOBS_MAX: u32 = 1_000;

/// A job that was found by the user's input.
pub struct Found {
    pub job: JobSummary,
    pub answer: ApiResponse,
}

impl Found {
    /// Finds a job. Digits are an id, or a name if there is no such id. `name:…` is always a name.
    pub fn look_up(api: &Api, typed: &str) -> Result<Found, Failure> {
        Found::look_up_or_suggest(api, typed, "job list")
    }

    /// Like `look_up`. If the name is that of a folder, the error suggests this command.
    pub fn look_up_or_suggest(api: &Api, typed: &str, for_folder: &str) -> Result<Found, Failure> {
        let by_name = |name: &str| match api.get(format!("/jobs/by-name/{}", encode(name))) {
            Err(Failure::Refused(mut problem)) if problem.is(ErrorCode::NoSuchJob) && !is_digits(name) => {
                problem.nearest = nearest_name(api, name);
                problem.for_folder = is_folder(api, name).then(|| format!("{for_folder} {}", operand(name)));
                Err(Failure::Refused(problem))
            }
            outcome => outcome,
        };
        let answer = match typed.strip_prefix("name:") {
            Some("") => Err(Failure::Usage("the name after `name:` is missing".to_owned())),
            Some(name) => by_name(name),
            None if typed.is_empty() => Err(Failure::Usage("the name or id of the job is empty".to_owned())),
            None if is_digits(typed) => match api.get(format!("/jobs/{typed}")) {
                Err(failure) if failure.is(ErrorCode::NoSuchJob) => by_name(typed),
                outcome => outcome,
            },
            None => by_name(typed),
        }?;
        Ok(Found { job: answer.read()?, answer })
    }

    /// The path of the job in the API.
    pub fn path(&self) -> String {
        format!("/jobs/{}", self.job.id)
    }

    /// Makes a request fail if somebody else has changed the job since it was read.
    pub fn guard(&self, ask: Ask) -> Ask {
        match self.answer.header("etag") {
            Some(tag) => ask.header("if-match", tag),
            None => ask,
        }
    }

    pub fn shown(&self) -> String {
        format!("job {} `{}`", self.job.id, self.job.spec.name)
    }

    /// An older server refuses this.
    pub fn last_occurrence(&self, api: &Api) -> Result<Option<OccurrenceSummary>, Failure> {
        Ok(api.get(format!("{}?{LAST_OCCURRENCE}=true", self.path()))?.read::<JobSummary>()?.last_occurrence)
    }
}

/// The job that the user may have meant: one with this name in a folder, or one with a similar name.
fn nearest_name(api: &Api, typed: &str) -> Option<String> {
    let jobs: Vec<JobSummary> = api.get(format!("/jobs?{LIMIT}={COMPARED_JOBS_MAX}")).ok()?.read().ok()?;
    let names: Vec<&str> = jobs.iter().map(|job| job.spec.name.as_str()).collect();
    let in_folder = names.iter().copied().find(|name| name.strip_suffix(typed).is_some_and(|folder| folder.ends_with('/')));
    in_folder.or_else(|| form::nearest(typed, &names)).map(str::to_owned)
}

fn is_folder(api: &Api, name: &str) -> bool {
    let folder = api.get(format!("/folders/{}", encode(name))).and_then(|answer| answer.read::<FolderSummary>());
    folder.is_ok_and(|folder| folder.jobs > 0)
}

pub fn is_digits(typed: &str) -> bool {
    !typed.is_empty() && typed.bytes().all(|byte| byte.is_ascii_digit())
}
