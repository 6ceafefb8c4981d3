//! `chrono-flow run list`

use std::collections::{HashMap, HashSet};

use serde_json::Value;

use crate::cli::client::{Format, RunList};
use crate::client::api::Api;
use crate::client::commands::jobs::{Found, is_digits, show_list};
use crate::client::failure::Failure;
use crate::client::screen::{Screen, text};
use crate::client::{Outcome, many, times};
use crate::model::Trigger;

use super::{ending, took};

/// How many runs are searched if the client must filter them.
const LOOKED_AT_MAX: u64 = 1_000_000;
/// How many bytes at the end of an output are searched for its last line.
const TAIL_BYTES: u64 = 2_048;
/// States of runs that need an explanation.
const BAD: &[&str] = &["failed", "timed_out", "lost", "cancelled"];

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
        show_list(api, screen, &path, &query, command.count, &[], |_| Vec::new())?
    } else {
        let (runs, is_from_ledger) = read(api, &path, &query, command.count, &filter)?;
        if screen.is_json() {
            screen.json(&Value::Array(runs).to_string())?
        } else {
            show(api, screen, &runs)?
        }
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
            Err(failure) if failure.is("no_such_job") => Ok(of(&Found::look_up(api, id)?.id)),
            outcome => outcome.map(|_| of(&id)),
        },
        Some(name) => Ok(of(&Found::look_up(api, name)?.id)),
    }
}

/// Filters that the API does not support.
struct Filter<'a> {
    worker: Option<&'a str>,
    trigger: Option<Trigger>,
    /// The jobs with the labels.
    jobs: Option<HashSet<i64>>,
}

impl Filter<'_> {
    fn new<'a>(api: &Api, command: &'a RunList) -> Result<Filter<'a>, Failure> {
        let mut jobs = None;
        if !command.labels.is_empty() {
            let query: Vec<(&str, String)> = command.labels.iter().map(|label| ("label", label.clone())).collect();
            let ids = jobs.get_or_insert_with(HashSet::new);
            api.pages("/jobs", &query, 0, |page| {
                ids.extend(values(page)?.iter().filter_map(|job| job["id"].as_i64()));
                Ok(())
            })?;
        }
        Ok(Filter { worker: command.worker.as_deref(), trigger: command.trigger, jobs })
    }

    fn is_empty(&self) -> bool {
        self.worker.is_none() && self.trigger.is_none() && self.jobs.is_none()
    }

    fn wants(&self, run: &Value) -> bool {
        self.worker.is_none_or(|worker| run["worker_id"] == worker)
            && self.trigger.is_none_or(|trigger| run["trigger"] == trigger.name())
            && self.jobs.as_ref().is_none_or(|jobs| run["job_id"].as_i64().is_some_and(|id| jobs.contains(&id)))
    }
}

fn values(page: &str) -> Result<Vec<Value>, Failure> {
    serde_json::from_str(&format!("[{page}]")).map_err(|error| Failure::Failed(format!("the server's response is not valid JSON: {error}")))
}

/// The latest matching runs, and whether the database was down.
fn read(api: &Api, path: &str, query: &[(&str, String)], count: u64, filter: &Filter) -> Result<(Vec<Value>, bool), Failure> {
    let mut runs = Vec::new();
    if filter.is_empty() {
        let is_from_ledger = api.pages(path, query, count, |page| {
            runs.extend(values(page)?);
            Ok(())
        })?;
        return Ok((runs, is_from_ledger));
    }
    let is_enough = |runs: &Vec<Value>| count > 0 && runs.len() as u64 >= count;
    let mut looked_at = 0;
    let is_from_ledger = api.pages_while(path, query, 0, |page| {
        let page = values(page)?;
        looked_at += page.len() as u64;
        runs.extend(page.into_iter().filter(|run| filter.wants(run)));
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

fn show(api: &Api, screen: &Screen, runs: &[Value]) -> Result<(), Failure> {
    let lines = if screen.format == Format::Wide { last_lines(api, runs) } else { HashMap::new() };
    let row = |run: &Value| {
        let why = ending(run);
        let why = why.split_once(": ").map_or("", |(_, why)| why).to_owned();
        let id = text(&run["id"]);
        let line = lines.get(&id).cloned().unwrap_or_default();
        let took = took(run).map(times::span).unwrap_or_default();
        let [job, state, trigger, worker, parameters] =
            ["job_name", "state", "trigger", "worker_id", "parameters"].map(|name| text(&run[name]));
        vec![id, job, state, screen.when(&run["scheduled_at"]), took, trigger, worker, parameters, why, line]
    };
    // Without their parameters, manual runs of a job look the same.
    let parameters = if runs.iter().any(|run| !text(&run["parameters"]).is_empty()) { "PARAMETERS" } else { "+PARAMETERS" };
    let heading = ["ID", "JOB", "STATE", "SCHEDULED", "#TOOK", "TRIGGER", "WORKER", parameters, "ENDING", "+LAST LINE"];
    screen.table(&heading, runs.iter().map(row).collect())
}

/// The last line of output of each failed run, by id. Skips those that can't be read.
fn last_lines(api: &Api, runs: &[Value]) -> HashMap<String, String> {
    let is_bad = |run: &&Value| run["state"].as_str().is_some_and(|state| BAD.contains(&state)) && run["output_bytes"].as_u64() > Some(0);
    let failed: Vec<&Value> = runs.iter().filter(is_bad).collect();
    let mut lines = HashMap::new();
    let read = |api: &Api, run: &&Value| -> Result<String, Failure> {
        let from = run["output_bytes"].as_u64().unwrap_or(0).saturating_sub(TAIL_BYTES);
        let bytes = api.bytes(format!("/runs/{}/output?from={from}", text(&run["id"])))?;
        let output = String::from_utf8_lossy(&bytes).into_owned();
        Ok(output.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or_default().trim().to_owned())
    };
    many::each(api, &failed, read, |index, line| drop(line.map(|line| lines.insert(text(&failed[index]["id"]), line))));
    lines
}
