//! `chrono-flow apply`: shows the plan, and carries it out.

use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use uuid::Uuid;

use crate::cli::client::{Apply, Format};
use crate::client::api::{Api, Ask};
use crate::client::failure::{Failure, Outcome};
use crate::client::many;
use crate::client::screen::{Screen, note};
use crate::model::input::tree::Documents;
use crate::views::fields::field;
use crate::views::jobs::Deleted;
use crate::views::summaries::{JobSummary, TargetSummary};
use crate::views::targets::TargetView;

use super::existing::{default_time_zone, hide_known_secrets, look_up, sees_secrets};
use super::files;
use super::kinds::World;
use super::names::lies_in_any_form;
use super::plan::{Action, Changes, Step, begins_pause};
use super::rehearsal::Rehearsal;
use super::report::Screenful;

/// How often the progress is updated in a terminal.
const PROGRESS_EVERY: Duration = Duration::from_millis(100);
/// The exit code if there are changes, if the user has asked for it.
const CHANGES: u8 = 2;
/// The exit code if the server became unreachable.
const NOT_ALL: u8 = 3;

pub fn apply(api: &Api, screen: &Screen, command: &Apply) -> Outcome {
    let mut documents = files::read(&command.files)?;
    let there = look_up(api, &documents.read, !command.prune.is_empty())?;
    hide_known_secrets(api, &mut documents.read, &there);
    let who = api.get("/whoami")?.read()?;
    let world = World { now: screen.now, time_zone: default_time_zone(api, &documents.read)?, sees_secrets: sees_secrets(&who) };
    let mut plan = Changes::new(&documents.read, &there, &command.prune, &world);
    let mut told = Summary { is_dry_run: command.dry_run, unchanged: plan.unchanged + plan.over.len(), ..Summary::default() };
    refuse(screen, documents, &mut plan, &mut told);
    if screen.format == Format::Name {
        plan.steps.iter().try_for_each(|step| screen.line(&step.name))?;
    } else if !screen.is_json() {
        plan.steps.iter().flat_map(Step::lines).try_for_each(|line| screen.marked(&line))?;
    }
    let has_changes = !plan.steps.is_empty();
    if command.dry_run {
        let mut rehearsal = Rehearsal::new(api, who, &plan.steps, &there)?;
        carry_out(screen, plan, &mut told, |steps, hold, hear| {
            (0..).zip(steps).for_each(|(index, step)| hear(index, hold(step).and_then(|()| rehearsal.take(step)).map(|()| 0)));
        });
    } else if has_changes && !command.yes && screen.asks_terminal() && !screen.ask_terminal("Apply these changes?") {
        told.errors.finish();
        note("nothing was changed");
        return Ok(0);
    } else {
        carry_out(screen, plan, &mut told, |steps, hold, hear| {
            many::each(api, steps, |api, step| hold(step).and_then(|()| send(api, step)), hear);
        });
    }
    told.errors.finish();
    told.summary(screen)?;
    Ok(match (told.untried, told.failed) {
        (1.., _) => NOT_ALL,
        (0, 1..) => 1,
        (0, 0) if command.detailed_exit_code && has_changes => CHANGES,
        (0, 0) => 0,
    })
}

/// Reports warnings and errors in documents. After an error, it removes all deletions from the plan.
fn refuse(screen: &Screen, documents: Documents, plan: &mut Changes, told: &mut Summary) {
    for name in &plan.over {
        note(format_args!("note: the job `{name}` is not created, because its only time has passed"));
    }
    let mut warnings = Screenful::of("warnings");
    for (place, why) in documents.warnings.iter().chain(&plan.warnings).filter(|_| warnings.admits()) {
        note(format_args!("warning: {place}: {why}"));
    }
    warnings.finish();
    told.failed = documents.broken.len() + plan.wrong.len();
    for (place, why) in documents.broken.iter().chain(&plan.wrong).filter(|_| told.errors.admits()) {
        screen.complain_about(&place.to_string(), &Failure::Failed(why.clone()));
        told.failures.push(json!({"place": place.to_string(), "error": why}));
    }
    if told.failed > 0 {
        keep(&mut plan.steps);
    }
}

/// Removes the deletions.
fn keep(steps: &mut Vec<Step>) {
    let before = steps.len();
    steps.retain(|step| step.action != Action::Delete);
    if steps.len() < before {
        note("note: nothing is deleted, because not all documents could be applied");
    }
}

/// Fails if a step must not be taken.
type Hold<'a> = &'a (dyn Fn(&Step) -> Result<(), Failure> + Sync);
/// Gets the index and the result of a step.
type Hear<'a> = &'a mut dyn FnMut(usize, Result<u64, Failure>);

/// Passes the steps to `take`, turn by turn. A dry run goes the same way, so that it has the same result.
fn carry_out(screen: &Screen, plan: Changes, told: &mut Summary, mut take: impl FnMut(&[Step], Hold, Hear)) {
    let Changes { mut steps, mut unpaused, .. } = plan;
    steps.sort_by_key(Step::turn);
    let (total, mut done, mut said_at) = (steps.len(), 0, Instant::now());
    let has_progress = std::io::stderr().is_terminal() && !told.is_dry_run;
    for part in steps.chunk_by(|one, other| one.turn() == other.turn()) {
        if part[0].action == Action::Delete && told.failed > 0 {
            note("note: nothing is deleted, because not all documents could be applied");
            continue;
        }
        let mut heard = 0;
        let held = unpaused.clone();
        let hold = |step: &Step| match held.iter().find(|folder| step.kind.is_job() && lies_in_any_form(&step.name, folder)) {
            Some(folder) => Err(Failure::Failed(format!("not applied, because the folder `{folder}` could not be paused"))),
            None => Ok(()),
        };
        take(part, &hold, &mut |index, outcome| {
            (heard, done) = (heard + 1, done + 1);
            if has_progress && (said_at.elapsed() >= PROGRESS_EVERY) {
                said_at = Instant::now();
                let _ = write!(std::io::stderr(), "\r{done} of {total}\x1b[K");
            }
            let step = &part[index];
            unpaused.extend((outcome.is_err() && begins_pause(&step.fields, step.there)).then(|| step.name.clone()));
            if let (true, Err(failure)) = (told.add(step, &outcome), outcome) {
                let _ = write!(std::io::stderr(), "{}", if has_progress { "\r\x1b[K" } else { "" });
                let place = step.place.as_ref().map(|place| format!("{place}: ")).unwrap_or_default();
                screen.complain_about(&format!("{place}{} `{}`", step.kind.noun, step.name), &failure);
            }
        });
        told.untried += part.len() - heard;
    }
    if has_progress {
        let _ = write!(std::io::stderr(), "\r\x1b[K");
    }
}

/// Returns how many runs may still start although the job is paused or deleted.
fn send(api: &Api, step: &Step) -> Result<u64, Failure> {
    let revision = format!("\"{}\"", step.there[field!(JobSummary, revision)]);
    let body = || Some(Value::Object(step.fields.clone()));
    let path = step.kind.path(&step.name);
    let ask = match step.action {
        Action::Delete => Ask::send("DELETE", format!("/jobs/{}", step.there[field!(JobSummary, id)]), None).header("if-match", revision),
        Action::Create if step.kind.is_job() => Ask::send("PUT", path, body()).header("if-none-match", "*"),
        Action::Change if step.kind.is_job() => Ask::send("PUT", path, body()).header("if-match", revision),
        Action::Create | Action::Change => Ask::send("PUT", path, body()),
    };
    // The key makes the request idempotent (PROTOCOL A3).
    let answer = api.call(&ask.header("idempotency-key", Uuid::new_v4().to_string()).repeatable())?;
    // The step is done, whatever the response contains.
    if let Ok(TargetView::<TargetSummary> { signing_key: Some(key), .. }) = answer.read() {
        // Without a terminal, the key would end up in a log.
        let shown = if std::io::stderr().is_terminal() { &key } else { "not shown here. To check signatures, set `key` in its document" };
        note(format_args!("note: target `{}` has a new signing key: {shown}", step.name));
    }
    let pending = match step.action {
        Action::Delete => answer.read().map(|deleted: Deleted| deleted.pending_revocations),
        Action::Create | Action::Change => answer.read().map(|job: JobSummary| job.pending_revocations),
    };
    Ok(pending.map_or(0, u64::from))
}

/// The result, for people and for programs.
#[derive(Default)]
struct Summary {
    is_dry_run: bool,
    steps: Vec<Value>,
    /// Only those that `errors` has admitted.
    failures: Vec<Value>,
    errors: Screenful,
    created: usize,
    changed: usize,
    deleted: usize,
    unchanged: usize,
    failed: usize,
    /// Not sent, because no server was reachable.
    untried: usize,
    pending: u64,
}

impl Summary {
    /// Returns whether the step has failed with an error that is to be shown.
    fn add(&mut self, step: &Step, outcome: &Result<u64, Failure>) -> bool {
        let (count, word) = match step.action {
            Action::Create => (&mut self.created, "create"),
            Action::Change => (&mut self.changed, "change"),
            Action::Delete => (&mut self.deleted, "delete"),
        };
        let fields: Vec<&str> = step.changes.iter().map(|change| change.path.as_str()).collect();
        let mut row = json!({"action": word, "kind": step.kind.noun, "name": step.name, "fields": fields});
        match outcome {
            Ok(pending) => {
                *count += 1;
                self.pending += pending;
                self.steps.push(row);
                false
            }
            Err(failure) => {
                row["error"] = failure.to_string().into();
                self.failed += 1;
                let is_shown = self.errors.admits();
                self.failures.extend(is_shown.then_some(row));
                is_shown
            }
        }
    }

    fn summary(&self, screen: &Screen) -> Result<(), Failure> {
        if screen.is_json() {
            let counts = json!({
                "dry_run": self.is_dry_run, "steps": self.steps, "failures": self.failures, "unchanged": self.unchanged, "untried": self.untried,
                "failed": self.failed,
            });
            return screen.json(&counts.to_string());
        }
        if self.pending > 0 {
            note(format_args!("note: runs that may still start, because their workers have not responded yet: {}", self.pending));
        }
        if screen.format == Format::Name {
            return Ok(());
        }
        if self.steps.is_empty() && self.failed + self.untried == 0 {
            return screen.line(format_args!("no changes: {} up to date", self.unchanged));
        }
        let counts = [
            (self.created, "created"),
            (self.changed, "changed"),
            (self.deleted, "deleted"),
            (self.unchanged, "unchanged"),
            (self.failed, "failed"),
            (self.untried, "not tried"),
        ];
        let counts: Vec<String> = counts.iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!("{count} {word}")).collect();
        let end = if self.is_dry_run { " (--dry-run: nothing was changed)" } else { "" };
        screen.line(format_args!("{}{end}", counts.join(", ")))
    }
}
