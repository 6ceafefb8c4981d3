//! Prints the plans of a repair, and the reasons why some work does not start.

use jiff::Timestamp;
use serde_json::json;

use crate::cli::Format;
use crate::commands::find_job::Found;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, listed, note};
use chrono_flow_api::views::summaries::RepairSummary;
use chrono_flow_model::occurrences::repairs::RepairState;

use super::request::Entry;

/// Prints the answer to a dry run.
pub(super) fn show(screen: &Screen, job: &Found, entries: &[Entry]) -> Result<(), Failure> {
    if entries.is_empty() {
        say(screen, format!("{} has nothing to repair.", job.job.spec.name))?;
    }
    for entry in entries {
        if entry.is_left_out() {
            screen.complain_about(&title(screen, &entry.plan), &reasons(&entry.plan));
        } else if entry.is(RepairState::Planned) {
            show_steps(screen, &entry.plan)?;
        } else {
            show_needless(screen, entry)?;
        }
    }
    screen.flush()
}

fn show_steps(screen: &Screen, plan: &RepairSummary) -> Result<(), Failure> {
    say(screen, title(screen, plan))?;
    for (verb, steps) in [("keep", &plan.keep), ("run", &plan.run)] {
        if !steps.is_empty() {
            say(screen, format!("  {verb:6} {}", listed(steps)))?;
        }
    }
    // Only `--force` lets a plan have doubts.
    for doubt in &plan.doubts {
        screen.flush()?;
        note(format_args!("warning: {}", doubt.text));
    }
    Ok(())
}

fn show_needless(screen: &Screen, entry: &Entry) -> Result<(), Failure> {
    let reason = if entry.is(RepairState::Done) {
        "No work is left. To run it once more, add --again."
    } else {
        "It is running or waits for its turn, so nothing more starts."
    };
    say(screen, format!("{}: {reason}", title(screen, &entry.plan)))
}

/// Prints the answer to the request that starts the repairs. Somebody else may have started some of them since the plan.
pub(super) fn show_start(screen: &Screen, entries: &[Entry]) -> Result<(), Failure> {
    let mut started = 0;
    for entry in entries {
        if entry.is(RepairState::Started) {
            started += 1;
        } else {
            show_needless(screen, entry)?;
        }
    }
    match started {
        0 => {}
        1 => say(screen, "The repair has started.".to_owned())?,
        count => say(screen, format!("{count} repairs have started. The oldest goes first, and the others wait as `overlap` says."))?,
    }
    screen.flush()
}

pub(super) fn show_to_programs(screen: &Screen, entries: &[Entry]) -> Result<(), Failure> {
    match screen.format {
        Format::Json | Format::Yaml => {
            let occurrences: Vec<_> = entries.iter().map(|entry| &entry.json).collect();
            screen.json(&json!({"occurrences": occurrences}).to_string())
        }
        Format::Name => entries.iter().try_for_each(|entry| screen.line(entry.plan.run_id)),
        Format::Table | Format::Wide => Ok(()),
    }
}

/// Ends the command, because a doubt has stopped all of its repairs.
pub(super) fn stop(screen: &Screen, entries: &[Entry]) -> Outcome {
    show_to_programs(screen, entries)?;
    if let [only] = entries {
        return Err(reasons(&only.plan));
    }
    for entry in entries.iter().filter(|entry| entry.is_left_out()) {
        screen.complain_about(&title(screen, &entry.plan), &reasons(&entry.plan));
    }
    Err(Failure::Failed("nothing was started".into()))
}

/// The refusal or the doubts, and below them the ways out.
fn reasons(plan: &RepairSummary) -> Failure {
    if let Some(refusal) = &plan.refusal {
        return Failure::Failed(format!("{} [{}]", refusal.text, refusal.code));
    }
    if plan.doubts.is_empty() {
        return Failure::Failed(format!("it is {}", plan.state));
    }
    let mut lines: Vec<String> = plan.doubts.iter().map(|doubt| doubt.text.clone()).collect();
    // Most doubts end with the same `--force`.
    let mut ways_out = Vec::new();
    for way in plan.doubts.iter().flat_map(|doubt| &doubt.ways_out) {
        if !ways_out.contains(&way) {
            ways_out.push(way);
        }
    }
    let width = ways_out.iter().map(|way| way.case.chars().count() + 1).max().unwrap_or(0);
    for way in ways_out {
        lines.push(format!("  {:width$}   {}", format!("{}:", way.case), way.command));
    }
    Failure::Failed(lines.join("\n"))
}

/// For example `etl/extract, for Mon 4 Jan, due 02:00 CET`.
pub(super) fn title(screen: &Screen, plan: &RepairSummary) -> String {
    let mut words = vec![plan.job_name.clone()];
    words.extend(plan.key.as_ref().map(|key| format!("key {key}")));
    let day = plan.date.map(|date| date.civil());
    words.extend(day.map(|day| format!("for {}", day.strftime("%a %-d %b"))));
    if let Ok(due) = Timestamp::from_millisecond(plan.due_at.0) {
        let due = due.to_zoned(screen.zone.clone());
        // In the zone of the user, the work for Monday can be due on Sunday.
        let date = if day == Some(due.date()) { "" } else { "%a %-d %b " };
        let seconds = if due.second() == 0 { "" } else { ":%S" };
        words.push(format!("due {}", due.strftime(&format!("{date}%H:%M{seconds} %Z"))));
    }
    words.join(", ")
}

/// Prints a line for people.
fn say(screen: &Screen, line: String) -> Result<(), Failure> {
    match screen.format {
        Format::Table | Format::Wide => screen.line(line),
        Format::Json | Format::Yaml | Format::Name => Ok(()),
    }
}
