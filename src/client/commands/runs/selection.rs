//! The filters of `run list` and `run grep`: the query for the server, and the conditions that the client checks itself.

use std::collections::HashSet;

use crate::api::Api;
use crate::cli::RunList;
use crate::commands::calendars::backfills;
use crate::commands::find_job::{Found, is_digits};
use crate::failure::Failure;
use crate::screen::Screen;
use crate::{hints, times};
use chrono_flow_api::parameters::{BACKFILL, FOLDER, JOB_NAME, KEY, LABEL, LIMIT, SINCE, STATE, TRIGGER, UNTIL, WORKER};
use chrono_flow_api::views::summaries::{JobSummary, RunSummary};
use chrono_flow_model::text::shell::flag;
use chrono_flow_model::{ErrorCode, JobId};

/// The filters that releases 1 and 2 refuse.
const NEWER: [&str; 4] = [FOLDER.name, JOB_NAME.name, WORKER.name, TRIGGER.name];

pub struct Selection<'a> {
    pub query: Vec<(&'static str, String)>,
    command: &'a RunList,
    /// The jobs with the labels. For an older server, also only those in the folder.
    jobs: Option<HashSet<JobId>>,
    is_server_older: bool,
}

impl<'a> Selection<'a> {
    pub fn new(api: &Api, screen: &Screen, command: &'a RunList) -> Result<Selection<'a>, Failure> {
        let time =
            |typed: &Option<String>| typed.as_ref().map(|typed| times::instant(typed, screen.now).map(|at| at.to_string())).transpose();
        let all = [
            (STATE.name, (!command.states.is_empty()).then(|| command.states.join(","))),
            (SINCE.name, time(&command.since)?),
            (UNTIL.name, time(&command.until)?),
            (FOLDER.name, command.folder.clone()),
            (JOB_NAME.name, command.job_name.clone()),
            (BACKFILL.name, command.backfill.as_ref().map(|typed| backfills::look_up(api, typed)).transpose()?.map(|id| id.to_string())),
            (KEY.name, command.key.clone()),
            (WORKER.name, command.worker.clone()),
            (TRIGGER.name, command.trigger.map(|trigger| trigger.name().to_owned())),
        ];
        let query = all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
        hints::unknown_folder(api, screen, command.folder.as_deref());
        hints::unknown_worker(api, screen, command.worker.as_deref());
        Ok(Selection { query, command, jobs: jobs(api, &command.labels, None)?, is_server_older: false })
    }

    /// The same selection, with the client checking the filters that the server does not know.
    pub fn for_older_server(mut self, api: &Api) -> Result<Selection<'a>, Failure> {
        self.query.retain(|(name, _)| !NEWER.contains(name));
        Ok(Selection { jobs: jobs(api, &self.command.labels, self.command.folder.as_ref())?, is_server_older: true, ..self })
    }

    /// Whether the client must check runs.
    pub fn is_local(&self) -> bool {
        self.is_server_older || self.jobs.is_some()
    }

    pub fn wants_job(&self, job: JobId) -> bool {
        self.jobs.as_ref().is_none_or(|jobs| jobs.contains(&job))
    }

    pub fn wants(&self, run: &RunSummary) -> bool {
        let has_worker = self.command.worker.as_ref().is_none_or(|worker| run.worker_id.as_ref().is_some_and(|id| id.0 == *worker));
        let has_trigger = self.command.trigger.is_none_or(|trigger| run.trigger == trigger);
        let has_name = self.command.job_name.as_ref().is_none_or(|name| run.job_name == *name);
        self.wants_job(run.job_id) && (!self.is_server_older || has_name && has_worker && has_trigger)
    }
}

/// The jobs with these labels in this folder. None for all jobs.
fn jobs(api: &Api, labels: &[String], folder: Option<&String>) -> Result<Option<HashSet<JobId>>, Failure> {
    let query: Vec<_> =
        labels.iter().map(|label| (LABEL.name, label.clone())).chain(folder.map(|path| (FOLDER.name, path.clone()))).collect();
    if query.is_empty() {
        return Ok(None);
    }
    let mut ids = HashSet::new();
    api.pages("/jobs", &query, 0, |page| {
        ids.extend(page.read::<Vec<JobSummary>>()?.iter().map(|job| job.id));
        Ok(())
    })?;
    Ok(Some(ids))
}

/// The id of a typed job. Deleted jobs are found by their id.
pub fn job_id(api: &Api, typed: Option<&String>) -> Result<Option<String>, Failure> {
    let Some(typed) = typed else { return Ok(None) };
    match is_digits(typed).then(|| api.get(format!("/jobs/{typed}/runs?{LIMIT}=1"))) {
        Some(Ok(_)) => Ok(Some(typed.clone())),
        Some(Err(failure)) if !failure.is(ErrorCode::NoSuchJob) => Err(failure),
        _ => match Found::look_up(api, typed) {
            Err(failure) if failure.is(ErrorCode::NoSuchJob) && !is_digits(typed) => Err(Failure::Failed(format!(
                "{failure}\nIf the job was deleted, `run list` finds its runs with {}",
                flag("--job-name", typed)
            ))),
            found => Ok(Some(found?.job.id.to_string())),
        },
    }
}
