//! Describes a step at which the release and today's ledger differ.

use chrono_flow_ledger::{Ledger, decode_entry};

use crate::replay::{Observation, Step};

/// The maximum number of lines that are shown of each side.
const LINES_MAX: usize = 40;

pub fn describe(number: usize, step: &Step, released: &Observation, today: &Observation) -> String {
    let mut text = vec![format!("Step {number} has other results than in the release (-: release, +: today).")];
    match step {
        Step::Entry(bytes) => text.extend(decode_entry(bytes).unwrap().iter().map(|command| format!("  {command:?}"))),
        Step::Reload => text.push("  The ledger is read from its snapshot.".into()),
        Step::Lose => text.push("  The ledger begins anew.".into()),
    }
    text.extend(changed_lines("Replies", &released.replies, &today.replies));
    text.extend(changed_lines("Effects", &released.effects, &today.effects));
    text.extend(changed_lines("Answers", &released.answers, &today.answers));
    if released.snapshot != today.snapshot {
        let equal_bytes = released.snapshot.iter().zip(&today.snapshot).take_while(|(one, other)| one == other).count();
        text.push(format!(
            "The snapshots have {} and {} bytes, and differ from byte {equal_bytes}.",
            released.snapshot.len(),
            today.snapshot.len()
        ));
        text.extend(changed_lines("Snapshots, as today's ledger reads them", &lines_of(&released.snapshot), &lines_of(&today.snapshot)));
    }
    text.join("\n")
}

fn lines_of(snapshot: &[u8]) -> Vec<String> {
    match Ledger::decode(snapshot) {
        Ok(ledger) => format!("{ledger:#?}").lines().map(str::to_owned).collect(),
        Err(error) => vec![error.to_string()],
    }
}

/// The lines between the common beginning and the common end. Nothing if both sides are equal.
fn changed_lines(title: &str, released: &[String], today: &[String]) -> Vec<String> {
    if released == today {
        return Vec::new();
    }
    let start = released.iter().zip(today).take_while(|(one, other)| one == other).count();
    let from_end = released[start..].iter().rev().zip(today[start..].iter().rev());
    let equal_at_end = from_end.take_while(|(one, other)| one == other).count();

    let mut text = vec![format!("{title}, from line {}:", start + 1)];
    let longer = if released.len() > today.len() { released } else { today };
    text.extend(enclosing_lines(longer, start).map(|line| format!("  {line}")));
    for (mark, lines) in [('-', released), ('+', today)] {
        let changed = &lines[start..lines.len() - equal_at_end];
        text.extend(changed.iter().take(LINES_MAX).map(|line| format!("{mark} {line}")));
        if changed.len() > LINES_MAX {
            text.push(format!("{mark} … and {} more lines", changed.len() - LINES_MAX));
        }
    }
    text
}

/// The lines that open the structures around this line, outermost first.
fn enclosing_lines(lines: &[String], number: usize) -> impl Iterator<Item = &String> {
    let indent_of = |line: &str| line.len() - line.trim_start().len();
    let mut indent = indent_of(&lines[number]);
    let mut enclosing = Vec::new();
    for line in lines[..number].iter().rev() {
        if indent_of(line) < indent {
            indent = indent_of(line);
            enclosing.push(line);
        }
    }
    enclosing.into_iter().rev()
}
