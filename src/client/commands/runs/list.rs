//! `chrono-flow run list`

use std::collections::{HashMap, HashSet};

use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use crate::cli::client::{Format, RunList};
use crate::client::api::Api;
use crate::client::commands::find_job::{Found, is_digits};
use crate::client::failure::{Failure, Outcome};
use crate::client::screen::{Screen, or_empty, pairs};
use crate::client::{many, times};
use crate::model::{JobId, RunId, RunState, Trigger};
use crate::views::summaries::{JobSummary, RunSummary};

use super::describe::{cpu, memory, reasons, took};

/// How many runs are searched if the client must filter them.
const LOOKED_AT_MAX: u64 = 1_000_000;
/// How many bytes at the end of an output are searched for its last line.
const TAIL_BYTES: u64 = 2_048;
/// States of runs that need an explanation.
const BAD: &[RunState] = &[RunState::Failed, RunState::TimedOut, RunState::Lost, RunState::Cancelled];

pub fn list(api: &Api, screen: &Screen, command: &RunList) -> Outcome {
    let mut query = Vec::new();
    if !command.states.is_empty() {
        query.push(("state", command.states.join(",")));
    }
    for (name, typed) in [("since", &command.since), ("until", &command.until)] {
        if let Some(typed) = typed {
            query.push((name, times::instant(typed, screen.now)?.to_string()));
        }
    }
    let filter = Filter::new(api, command)?;
    let path = path(api, command.job.as_deref())?;
    let is_from_ledger = if screen.is_json() && filter.is_empty() {
        // Prints runs as they arrive, because there may be millions.
        api.show_pages(screen, &path, &query, command.count, &[], |_: IgnoredAny| Vec::new())?
    } else if screen.is_json() {
        let (runs, is_from_ledger) = read(api, &path, &query, command.count, &filter)?;
        screen.json(&Value::Array(runs).to_string())?;
        is_from_ledger
    } else {
        let (runs, is_from_ledger) = read(api, &path, &query, command.count, &filter)?;
        show(api, screen, &runs)?;
        is_from_ledger
    };
    match is_from_ledger {
        false => Ok(0),
        true => Err(Failure::Incomplete("the database is unreachable: this list has only recent runs".to_owned())),
    }
}

/// The path for all runs, or for those of one job. Deleted jobs are found by their id.
fn path(api: &Api, job: Option<&str>) -> Result<String, Failure> {
    let of = |id: &dyn std::fmt::Display| format!("/jobs/{id}/runs");
    match job {
        None => Ok("/runs".to_owned()),
        Some(id) if is_digits(id) => match api.get(format!("/jobs/{id}/runs?limit=1")) {
            Err(failure) if failure.is("no_such_job") => Ok(of(&Found::look_up(api, id)?.job.id)),
            outcome => outcome.map(|_| of(&id)),
        },
        Some(name) => Ok(of(&Found::look_up(api, name)?.job.id)),
    }
}

/// Filters that the API does not support.
struct Filter<'a> {
    worker: Option<&'a str>,
    trigger: Option<Trigger>,
    /// The jobs with the labels.
    jobs: Option<HashSet<JobId>>,
}

impl Filter<'_> {
    fn new<'a>(api: &Api, command: &'a RunList) -> Result<Filter<'a>, Failure> {
        let mut jobs = None;
        if !command.labels.is_empty() {
            let query: Vec<(&str, String)> = command.labels.iter().map(|label| ("label", label.clone())).collect();
            let ids = jobs.get_or_insert_with(HashSet::new);
            api.pages("/jobs", &query, 0, |page| {
                ids.extend(page.read::<Vec<JobSummary>>()?.iter().map(|job| job.id));
                Ok(())
            })?;
        }
        Ok(Filter { worker: command.worker.as_deref(), trigger: command.trigger, jobs })
    }

    fn is_empty(&self) -> bool {
        self.worker.is_none() && self.trigger.is_none() && self.jobs.is_none()
    }

    fn wants(&self, run: &RunSummary) -> bool {
        self.worker.is_none_or(|worker| run.worker_id.as_ref().is_some_and(|id| id.0 == worker))
            && self.trigger.is_none_or(|trigger| run.trigger == trigger)
            && self.jobs.as_ref().is_none_or(|jobs| jobs.contains(&run.job_id))
    }
}

/// The latest matching runs, each as a `T`, and whether the database was down.
fn read<T: DeserializeOwned>(
    api: &Api,
    path: &str,
    query: &[(&str, String)],
    count: u64,
    filter: &Filter,
) -> Result<(Vec<T>, bool), Failure> {
    let mut runs = Vec::new();
    if filter.is_empty() {
        let is_from_ledger = api.pages(path, query, count, |page| {
            runs.extend(page.read::<Vec<T>>()?);
            Ok(())
        })?;
        return Ok((runs, is_from_ledger));
    }
    let is_enough = |runs: &Vec<T>| count > 0 && runs.len() as u64 >= count;
    let mut looked_at = 0;
    let is_from_ledger = api.pages_while(path, query, 0, |page| {
        let (summaries, whole): (Vec<RunSummary>, Vec<T>) = (page.read()?, page.read()?);
        looked_at += whole.len() as u64;
        runs.extend(whole.into_iter().zip(&summaries).filter(|(_, summary)| filter.wants(summary)).map(|(run, _)| run));
        if looked_at >= LOOKED_AT_MAX && !is_enough(&runs) {
            return Err(Failure::Usage(format!(
                "only {} of the newest {looked_at} runs match. To search older runs, set --since",
                runs.len()
            )));
        }
        Ok(!is_enough(&runs))
    })?;
    if count > 0 {
        runs.truncate(usize::try_from(count).unwrap_or(usize::MAX));
    }
    Ok((runs, is_from_ledger))
}

fn show(api: &Api, screen: &Screen, runs: &[RunSummary]) -> Result<(), Failure> {
    let lines = if screen.format == Format::Wide { last_lines(api, runs) } else { HashMap::new() };
    let row = |run: &RunSummary| {
        vec![
            run.id.to_string(),
            run.job_name.clone(),
            run.state.to_string(),
            screen.when(run.scheduled_at),
            or_empty(took(run).map(times::span)),
            or_empty(cpu(run)),
            or_empty(memory(run)),
            run.trigger.to_string(),
            or_empty(run.worker_id.as_ref()),
            pairs(&run.parameters),
            reasons(run),
            or_empty(lines.get(&run.id)),
        ]
    };
    // Without their parameters, manual runs of a job look the same.
    let parameters = if runs.iter().any(|run| !run.parameters.is_empty()) { "PARAMETERS" } else { "+PARAMETERS" };
    let heading =
        ["ID", "JOB", "STATE", "SCHEDULED", "#TOOK", "+#CPU", "+#MEMORY", "TRIGGER", "WORKER", parameters, "ENDING", "+LAST LINE"];
    screen.table(&heading, runs.iter().map(row).collect())
}

/// The last line of output of each failed run, by id. Skips those that can't be read.
fn last_lines(api: &Api, runs: &[RunSummary]) -> HashMap<RunId, String> {
    let failed: Vec<&RunSummary> = runs.iter().filter(|run| BAD.iter().any(|bad| run.state == *bad) && run.output_bytes > 0).collect();
    let mut lines = HashMap::new();
    let read = |api: &Api, run: &&RunSummary| -> Result<String, Failure> {
        let from = run.output_bytes.saturating_sub(TAIL_BYTES);
        let bytes = api.bytes(format!("/runs/{}/output?from={from}", run.id))?;
        let output = String::from_utf8_lossy(&bytes).into_owned();
        Ok(output.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or_default().trim().to_owned())
    };
    many::each(api, &failed, read, |index, line| drop(line.map(|line| lines.insert(failed[index].id, line))));
    lines
}
