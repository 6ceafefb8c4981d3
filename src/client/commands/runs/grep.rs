//! `chrono-flow run grep`

use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::Value;

use crate::api::Api;
use crate::cli::{Format, RunGrep};
use crate::failure::{Failure, Outcome};
use crate::progress::{self, Progress};
use crate::screen::{Screen, note};
use crate::times;
use chrono_flow_api::parameters::{CURSOR, JOB, LIMIT, TEXT};
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::runs::{MatchingLine, OutputSearch};
use chrono_flow_model::text::shell::flag;
use chrono_flow_model::{ErrorCode, RunId};

use super::selection::{Selection, job_id};

/// After this time, the search sends no further request, unless all lines are wanted.
const TIME_MAX: Duration = Duration::from_secs(30);
/// One request asks for this many lines.
const PAGE_LINES: u64 = 1_000;
/// At most this many runs with unreadable output are named, and as many with dropped output.
const GAPS_NAMED_MAX: usize = 5;

/// As for grep, the exit code 1 means only that no line matches.
pub fn grep(api: &Api, screen: &Screen, command: &RunGrep) -> Outcome {
    search(api, screen, command).map_err(|failure| match failure {
        _ if failure.is(ErrorCode::UnknownParameter) || failure.is(ErrorCode::NoSuchRun) => {
            Failure::Usage("this server is too old to search the output. Upgrade it, or use `chrono-flow run logs`".to_owned())
        }
        _ if failure.exit_code() == 1 => Failure::Usage(failure.to_string()),
        _ => failure,
    })
}

fn search(api: &Api, screen: &Screen, command: &RunGrep) -> Outcome {
    let selection = Selection::new(api, screen, &command.runs)?;
    let more = job_id(api, command.runs.job.as_ref())?.map(|job| (JOB.name, job)).into_iter().chain([(TEXT.name, command.text.clone())]);
    let query: String = selection.query.iter().cloned().chain(more).map(|(name, value)| format!("{name}={}&", encode(&value))).collect();
    let lines_max = if command.runs.count == 0 { u64::MAX } else { command.runs.count };
    let (began, progress) = (Instant::now(), Progress::waiting("Searching"));
    let mut all = OutputSearch::<Value> { cursor: command.cursor.clone(), ..OutputSearch::default() };
    let (mut lines, mut last_run, mut is_from_ledger) = (0, None, false);
    loop {
        let cursor = all.cursor.as_ref().map_or(String::new(), |cursor| format!("&{CURSOR}={}", encode(cursor)));
        let answer = api.get(format!("/runs/search?{query}{LIMIT}={}{cursor}", (lines_max - lines).min(PAGE_LINES)))?;
        is_from_ledger |= answer.header("x-chrono-flow-source") == Some("ledger");
        for sent in add(&mut all, answer.read()?) {
            let found = MatchingLine::deserialize(&sent).map_err(Failure::of_response)?;
            if selection.wants_job(found.job_id) && lines < lines_max {
                lines += 1;
                match screen.is_json() {
                    true => all.matches.push(sent),
                    false => progress::aside(|| print(screen, &found, &mut last_run))?,
                }
            }
        }
        let is_enough = lines == lines_max || command.runs.count > 0 && began.elapsed() >= TIME_MAX;
        let Some(at) = all.searched_to.filter(|_| !is_enough) else { break };
        progress.say(&format!("Searched {} runs, back to {}", all.runs, times::local(at, &screen.zone)));
    }
    drop(progress);
    if screen.is_json() {
        screen.json(&serde_json::to_string(&all).map_err(Failure::of_response)?)?;
    }
    report(screen, &all);
    let incomplete = |why: &str| Err(Failure::Incomplete(why.to_owned()));
    match lines {
        _ if is_from_ledger => incomplete("the database is unreachable: only recent runs were searched"),
        0 if all.cursor.is_some() => incomplete("no line matches so far, but older runs were not searched. -n 0 searches all of them"),
        0 if all.unreadable_runs > 0 => incomplete("no line matches, but some output can't be read now"),
        _ => Ok(u8::from(lines == 0)),
    }
}

/// Adds the numbers of a response to those of the earlier ones. Returns its lines.
fn add(all: &mut OutputSearch<Value>, page: OutputSearch<Value>) -> Vec<Value> {
    all.runs += page.runs;
    all.bytes += page.bytes;
    all.cut_runs += page.cut_runs;
    all.unreadable_runs += page.unreadable_runs;
    all.gaps.extend(page.gaps);
    (all.searched_to, all.cursor) = (page.searched_to, page.cursor);
    page.matches
}

/// With `-o name`, prints the id of each run once.
fn print(screen: &Screen, found: &MatchingLine, last_run: &mut Option<RunId>) -> Result<(), Failure> {
    let MatchingLine { run_id, job_name, line, text, .. } = found;
    let is_new = last_run.replace(*run_id) != Some(*run_id);
    match screen.format {
        Format::Name if is_new => screen.line(run_id)?,
        Format::Name => {}
        _ => screen.line(format_args!("{run_id}  {job_name}  {}  {line}: {text}", times::local(found.scheduled_at, &screen.zone)))?,
    }
    screen.flush()
}

/// Says on standard error how far the search has looked, and what it has missed.
fn report(screen: &Screen, all: &OutputSearch<Value>) {
    let runs = |count: u64| format!("{count} {}", if count == 1 { "run" } else { "runs" });
    let kinds = [(all.unreadable_runs, true, "can't read the output"), (all.cut_runs, false, "a part was dropped from the output")];
    for (count, has_error, what) in kinds.into_iter().filter(|(count, ..)| *count > 0) {
        note(format_args!("warning: {what} of {}:", runs(count)));
        for gap in all.gaps.iter().filter(|gap| gap.error.is_some() == has_error).take(GAPS_NAMED_MAX) {
            note(format_args!("  {}  {}{}", gap.run_id, gap.job_name, gap.error.as_ref().map_or(String::new(), |why| format!(": {why}"))));
        }
        if count > GAPS_NAMED_MAX as u64 {
            note("  …");
        }
    }
    match all.searched_to.zip(all.cursor.as_ref()) {
        Some((at, cursor)) => {
            note(format_args!("searched {}, back to {}. To go on, add {}", runs(all.runs), screen.when(at), flag("--cursor", cursor)));
        }
        None => note(format_args!("searched {}, back to the oldest that the filters allow", runs(all.runs))),
    }
}
