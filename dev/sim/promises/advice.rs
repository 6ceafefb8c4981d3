//! Finds the commands in a message, and reads them as a shell and the client would. The names of simulated jobs have no quotes.

use chrono_flow_driver::notify::{Background, letter_from};
use chrono_flow_ledger::{Ledger, Message};
use chrono_flow_model::occurrences::repairs::RepairJob;
use chrono_flow_model::{JobId, RunId, TargetKind, UnixMs};

const PROGRAM: &str = "chrono-flow ";

/// A command to paste, with the work that it is about.
#[derive(Clone, Debug)]
pub struct Advised {
    pub job: JobId,
    pub due: UnixMs,
    pub command: String,
}

pub enum Pasted {
    Repair { job: String, asked: RepairJob },
    MarkDone { run: RunId, reason: String, all_steps: bool },
    Backfill { job: JobId, from: UnixMs, until: UnixMs },
}

/// The command in the text that the target of this message gets. It ends with its line.
pub fn advice_in(ledger: &Ledger, message: &Message) -> Option<Advised> {
    let background = Background { public_url: None, output: None, is_in_trouble: false };
    let letter = letter_from(ledger, message, &background).for_target(ledger, &message.target, TargetKind::Webhook);
    let run = letter.runs.first()?;
    let command = letter.text.lines().find_map(|line| Some(&line[line.find(&format!(": {PROGRAM}"))? + 2..]))?;
    Some(Advised { job: run.job_id, due: run.scheduled_at, command: command.into() })
}

impl Pasted {
    pub fn read(command: &str) -> Pasted {
        let words = words(command.strip_prefix(PROGRAM).unwrap_or_default());
        let pasted = match words[..] {
            ["repair", job, ref options @ ..] => repair(options).map(|asked| Pasted::Repair { job: job.into(), asked }),
            ["run", "mark-done", run, "--reason", reason] => mark(run, reason, false),
            ["run", "mark-done", run, "--reason", reason, "--all-steps"] => mark(run, reason, true),
            ["job", "backfill", job, "--from", from, "--until", until] => backfill(job, from, until),
            _ => None,
        };
        pasted.unwrap_or_else(|| violated!(AdviceWorks, "nobody can paste `{command}`"))
    }
}

fn words(line: &str) -> Vec<&str> {
    let mut words = Vec::new();
    for (place, piece) in line.split('\'').enumerate() {
        let is_quoted = place % 2 == 1;
        if is_quoted { words.push(piece) } else { words.extend(piece.split_whitespace()) }
    }
    words
}

fn repair(options: &[&str]) -> Option<RepairJob> {
    let mut asked = RepairJob::default();
    let mut words = options.iter().copied();
    while let Some(word) = words.next() {
        match word {
            "--run" => asked.run.push(RunId(words.next()?.parse().ok()?)),
            "--since" => asked.since = Some(words.next()?.parse().ok()?),
            "--from" => asked.from = Some(words.next()?.into()),
            "--all" => asked.all = true,
            "--again" => asked.again = true,
            "--force" => asked.force = true,
            date if date.starts_with(char::is_numeric) => asked.when.push(date.into()),
            _ => return None,
        }
    }
    Some(asked)
}

fn mark(run: &str, reason: &str, all_steps: bool) -> Option<Pasted> {
    Some(Pasted::MarkDone { run: RunId(run.parse().ok()?), reason: reason.into(), all_steps })
}

fn backfill(job: &str, from: &str, until: &str) -> Option<Pasted> {
    Some(Pasted::Backfill { job: JobId(job.parse().ok()?), from: from.parse().ok()?, until: until.parse().ok()? })
}
