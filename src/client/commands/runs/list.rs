//! `chrono-flow run list`

use std::collections::{HashMap, HashSet};

use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use crate::api::{Api, ApiResponse};
use crate::cli::{Format, RunList};
use crate::failure::{Failure, Outcome};
use crate::progress::Progress;
use crate::screen::{Screen, note, or_empty, pairs};
use crate::{hints, many, times};
use chrono_flow_api::parameters::{FROM_BYTE, LIMIT, STATE};
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::runs::SEARCHED_TO_HEADER;
use chrono_flow_api::views::summaries::RunSummary;
use chrono_flow_model::{ErrorCode, Reason, RunId, RunState};

use super::describe::{cpu, memory, reasons, took, verdict};
use super::member::Member;
use super::selection::{Selection, job_id};

/// How many runs are searched if the client must filter them.
const LOOKED_AT_MAX: u64 = 1_000_000;
/// How many bytes at the end of an output are searched for its last line.
const TAIL_BYTES: u64 = 2_048;
/// The position of the column that only lists with a fan-out have.
const PART_COLUMN: usize = 2;

pub fn list(api: &Api, screen: &Screen, command: &RunList) -> Outcome {
    let mut selection = Selection::new(api, screen, command)?;
    let path = job_id(api, command.job.as_ref())?.map_or("/runs".to_owned(), |job| format!("/jobs/{job}/runs"));
    let is_from_ledger = match print(api, screen, &path, &selection, command.count) {
        Err(failure) if failure.is(ErrorCode::UnknownParameter) => {
            selection = selection.for_older_server(api)?;
            print(api, screen, &path, &selection, command.count)
        }
        outcome => outcome,
    }?;
    if command.states == [RunState::Failed.name()] && !is_from_ledger {
        screen.flush()?;
        note_other_failures(api, screen, &path, &selection);
    }
    match is_from_ledger {
        false => Ok(0),
        true => Err(Failure::Incomplete("the database is unreachable: this list has only recent runs".to_owned())),
    }
}

/// The pages and the notifications count these as failures too.
fn note_other_failures(api: &Api, screen: &Screen, path: &str, selection: &Selection) {
    let filters = selection.query.iter().filter(|(name, _)| *name != STATE.name);
    let query: String = filters.map(|(name, value)| format!("&{name}={}", encode(value))).collect();
    let limit = if selection.is_local() { String::new() } else { format!("&{LIMIT}=1") };
    let runs: Vec<RunSummary> = hints::read(api, screen, format!("{path}?{STATE}=timed_out,lost{query}{limit}")).unwrap_or_default();
    if runs.iter().any(|run| selection.wants(run)) {
        note("note: other runs have timed out or were lost. To list them too: --state failed,timed_out,lost");
    }
}

/// Returns whether the database was down.
fn print(api: &Api, screen: &Screen, path: &str, selection: &Selection, count: u64) -> Result<bool, Failure> {
    if screen.is_json() && !selection.is_local() {
        // Prints runs as they arrive, because there may be millions.
        api.show_pages(screen, path, &selection.query, count, &[], |_: IgnoredAny| Vec::new())
    } else if screen.is_json() {
        let (runs, is_from_ledger) = read(api, path, selection, count)?;
        screen.json(&Value::Array(runs).to_string()).map(|()| is_from_ledger)
    } else {
        let (runs, is_from_ledger) = read(api, path, selection, count)?;
        show(api, screen, &runs).map(|()| is_from_ledger)
    }
}

/// The latest matching runs, each as a `T`, and whether the database was down.
fn read<T: DeserializeOwned>(api: &Api, path: &str, selection: &Selection, count: u64) -> Result<(Vec<T>, bool), Failure> {
    let (mut runs, mut progress) = (Vec::new(), None);
    let mut tell = |page: &ApiResponse| {
        if let Some(at) = page.header(SEARCHED_TO_HEADER) {
            progress.get_or_insert_with(|| Progress::waiting("")).say(&format!("Few runs match. Checked them back to {at}"));
        }
    };
    if !selection.is_local() {
        let is_from_ledger = api.pages(path, &selection.query, count, |page| {
            tell(page);
            runs.extend(page.read::<Vec<T>>()?);
            Ok(())
        })?;
        return Ok((runs, is_from_ledger));
    }
    let is_enough = |runs: &Vec<T>| count > 0 && runs.len() as u64 >= count;
    let mut looked_at = 0;
    let is_from_ledger = api.pages_while(path, &selection.query, 0, |page| {
        tell(page);
        let (summaries, whole): (Vec<RunSummary>, Vec<T>) = (page.read()?, page.read()?);
        looked_at += whole.len() as u64;
        runs.extend(whole.into_iter().zip(&summaries).filter(|(_, summary)| selection.wants(summary)).map(|(run, _)| run));
        if looked_at >= LOOKED_AT_MAX && !is_enough(&runs) {
            return Err(Failure::Usage(format!(
                "only {} of the newest {looked_at} runs match. To search older runs, set --until",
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

fn show(api: &Api, screen: &Screen, runs: &[Member]) -> Result<(), Failure> {
    let lines = if screen.format == Format::Wide { last_lines(api, runs) } else { HashMap::new() };
    let has_parts = runs.iter().any(|member| member.is_part() || member.has_parts());
    let row = |(member @ Member { run, .. }, folded): (&Member, usize)| {
        let mut row = vec![
            run.id.to_string(),
            run.job_name.clone(),
            run.state.to_string(),
            screen.when(run.scheduled_at)
                + &or_empty(member.moved_from.map(|at| format!(", moved from {}", times::local(at, &screen.zone)))),
            or_empty(took(run).map(times::span)),
            or_empty(cpu(run)),
            or_empty(memory(run)),
            run.trigger.to_string() + &or_empty(run.key.as_ref().map(|key| format!(" ({key})"))),
            or_empty(run.worker_id.as_ref()),
            pairs(&run.parameters),
            if folded == 0 { reasons(run) } else { format!("idle, {} times (-o wide lists them)", folded + 1) },
            or_empty(lines.get(&run.id)),
        ];
        if has_parts {
            row.insert(PART_COLUMN, member.part());
        }
        row
    };
    // Without their parameters, manual runs of a job look the same.
    let parameters = if runs.iter().any(|member| !member.run.parameters.is_empty()) { "PARAMETERS" } else { "+PARAMETERS" };
    let mut heading =
        vec!["ID", "JOB", "STATE", "SCHEDULED", "#TOOK", "+#CPU", "+#MEMORY", "TRIGGER", "WORKER", parameters, "ENDING", "+LAST LINE"];
    if has_parts {
        heading.insert(PART_COLUMN, "PART");
    }
    let shown =
        if matches!(screen.format, Format::Wide | Format::Name) { runs.iter().map(|run| (run, 0)).collect() } else { fold_idle(runs) };
    screen.table(&heading, shown.into_iter().map(row).collect())
}

/// The newest idle run of a job stands for those directly before it, and has their number. The steps that they have skipped get no row.
fn fold_idle(runs: &[Member]) -> Vec<(&Member, usize)> {
    let has_reason = |member: &Member, reason| member.run.reason.as_ref().is_some_and(|own| *own == reason);
    let is_idle = |member: &Member| member.run.state == RunState::Succeeded && has_reason(member, Reason::Idle) && !member.is_part();
    let flow_of = |member: &Member| member.flow.as_ref().map(|place| place.id);
    let idle_flows: HashSet<RunId> = runs.iter().filter(|member| is_idle(member)).filter_map(flow_of).collect();
    let mut rows: Vec<(&Member, usize)> = Vec::new();
    let mut newest = HashMap::new();
    for member in runs {
        if is_idle(member) {
            let position = *newest.entry(member.run.job_id).or_insert(rows.len());
            match rows.get_mut(position) {
                Some((_, folded)) => *folded += 1,
                None => rows.push((member, 0)),
            }
        } else if !has_reason(member, Reason::Upstream) || flow_of(member).is_none_or(|flow| !idle_flows.contains(&flow)) {
            newest.remove(&member.run.job_id);
            rows.push((member, 0));
        }
    }
    rows
}

/// The last line of output of each failed run, by id. Skips those that can't be read.
fn last_lines(api: &Api, runs: &[Member]) -> HashMap<RunId, String> {
    let failed: Vec<&RunSummary> = runs
        .iter()
        .map(|member| &member.run)
        .filter(|run| verdict(run).is_some_and(|it| it.result.is_undone()) && run.output_bytes > 0)
        .collect();
    let mut lines = HashMap::new();
    let read = |api: &Api, run: &&RunSummary| -> Result<String, Failure> {
        let from = run.output_bytes.saturating_sub(TAIL_BYTES);
        let bytes = api.bytes(format!("/runs/{}/output?{FROM_BYTE}={from}", run.id))?;
        let output = String::from_utf8_lossy(&bytes).into_owned();
        Ok(output.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or_default().trim().to_owned())
    };
    many::each(api, &failed, read, |index, line| drop(line.map(|line| lines.insert(failed[index].id, line))));
    lines
}
