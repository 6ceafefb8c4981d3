//! `chrono-flow apply`: shows the plan, and carries it out.

use std::io::IsTerminal;

use serde_json::{Value, json};

use crate::api::Api;
use crate::cli::{Apply, Format};
use crate::failure::{Failure, Outcome};
use crate::progress::Progress;
use crate::screen::{Screen, note};
use chrono_flow_api::documents::existing::hide_known_secrets;
use chrono_flow_api::documents::kinds::World;
use chrono_flow_api::documents::plan::{Action, Changes, Step};
use chrono_flow_api::documents::ties;
use chrono_flow_api::documents::turns::{self, Obstacles};
use chrono_flow_model::input::tree::Documents;

use super::existing::{add_effects, compare, default_time_zone, look_up, rehearsal, sees_secrets};
use super::files;
use super::report::Screenful;
use super::send::{self, Hear};

/// The exit code if there are changes, if the user has asked for it.
const CHANGES: u8 = 2;
/// The exit code if the server became unreachable.
const NOT_ALL: u8 = 3;

pub fn apply(api: &Api, screen: &Screen, command: &Apply) -> Outcome {
    // The line of progress would overwrite what the user types.
    let is_typed = std::io::stdin().is_terminal() && command.files.iter().any(|path| path.as_os_str() == "-");
    let reading = (!is_typed).then(|| Progress::waiting("Reading the files"));
    let mut documents = files::read(&command.files)?;
    drop(reading);
    let progress = Progress::waiting("Reading the present state from the server");
    let there = look_up(api, &documents.read, !command.prune.is_empty())?;
    hide_known_secrets(&mut documents.read, &there, |question| compare(api, &question));
    let who = api.get("/whoami")?.read()?;
    let world = World { now: screen.now, time_zone: default_time_zone(api, &documents.read)?, sees_secrets: sees_secrets(&who) };
    progress.say("Comparing the documents with the server");
    let mut plan = Changes::new(&documents.read, &there, &command.prune, &world);
    add_effects(api, &mut plan, screen.now);
    ties::arrange(&mut plan, &there, documents.broken.is_empty());
    drop(progress);
    let mut told = Summary { is_dry_run: command.dry_run, unchanged: plan.unchanged + plan.over.len(), ..Summary::default() };
    refuse(screen, documents, &mut plan, &mut told);
    if screen.format == Format::Name {
        plan.steps.iter().try_for_each(|step| screen.line(&step.name))?;
    } else if !screen.is_json() {
        plan.steps.iter().flat_map(Step::lines).try_for_each(|line| screen.marked(&line))?;
    }
    let has_changes = !plan.steps.is_empty();
    if command.dry_run {
        let mut rehearsal = rehearsal(api, who, &plan.steps, &there)?;
        carry_out(screen, plan, &mut told, |steps, hear| {
            (0..).zip(steps).for_each(|(index, step)| hear(index, rehearsal.take(step).map(|()| 0).map_err(Failure::Failed)));
        });
    } else if has_changes && !command.yes && screen.asks_terminal() && !screen.ask_terminal("Apply these changes?") {
        told.errors.finish();
        note("nothing was changed");
        return Ok(0);
    } else {
        // The plan comes before the progress. If the reader has closed the pipe, the changes are still made.
        let _ = screen.flush();
        carry_out(screen, plan, &mut told, |steps, hear| send::turn(api, steps, hear));
    }
    told.errors.finish();
    told.summary(screen)?;
    Ok(match told.failed {
        _ if told.has_lost_server => NOT_ALL,
        1.. => 1,
        0 if command.detailed_exit_code && has_changes => CHANGES,
        0 => 0,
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
    told.failed = documents.broken.len() + plan.wrong.len() + plan.undeletable.len();
    let wrong = documents.broken.iter().chain(&plan.wrong).map(|(place, why)| (place.to_string(), why));
    for (place, why) in wrong.chain(plan.undeletable.iter().map(|why| ("--prune".to_owned(), why))).filter(|_| told.errors.admits()) {
        screen.complain_about(&place, &Failure::Failed(why.clone()));
        told.failures.push(json!({"place": place, "error": why}));
    }
    if told.failed > 0 {
        keep(&mut plan.steps);
    }
}

/// Removes the deletions.
fn keep(steps: &mut Vec<Step>) {
    let before = steps.len();
    steps.retain(|step| !step.is_pruning());
    if steps.len() < before {
        note("note: nothing is deleted, because not all documents could be applied");
    }
}

/// Passes the steps to `take`, turn by turn. A dry run goes the same way, so that it has the same result.
fn carry_out(screen: &Screen, plan: Changes, told: &mut Summary, mut take: impl FnMut(&[&Step], Hear)) {
    let (mut steps, mut obstacles) = (plan.steps, Obstacles::new(plan.unpaused));
    let mut has_deleted = false;
    for turn in turns::of(&mut steps) {
        if turn[0].is_pruning() && !std::mem::replace(&mut has_deleted, true) && told.failed > 0 {
            return note("note: nothing is deleted, because not all documents could be applied");
        }
        // A flow can have a thousand turns, and each would wait for the server again.
        if told.has_lost_server && turn[0].rank != (0, 0) {
            told.untried += turn.len();
            continue;
        }
        let mut outcomes: Vec<_> = turn.iter().map(|step| obstacles.check(step).err().map(|why| Err(Failure::Failed(why)))).collect();
        let (places, free): (Vec<usize>, Vec<&Step>) = turn.iter().enumerate().filter(|(place, _)| outcomes[*place].is_none()).unzip();
        let progress = (!told.is_dry_run).then(|| Progress::counting(free.len(), doing(&turn[0])));
        take(&free, &mut |index, outcome| {
            progress.iter().for_each(Progress::advance);
            outcomes[places[index]] = Some(outcome);
        });
        drop(progress);
        for (step, outcome) in turn.iter().zip(outcomes) {
            let Some(outcome) = outcome else {
                told.untried += 1;
                continue;
            };
            if outcome.is_err() {
                obstacles.note_failure(step);
            }
            if let (true, Err(failure)) = (told.add(step, &outcome), outcome) {
                let place = step.place.as_ref().map(|place| format!("{place}: ")).unwrap_or_default();
                screen.complain_about(&format!("{place}{} `{}`", step.kind.noun, step.name), &failure);
            }
        }
    }
}

/// Describes the turn that begins with this step.
fn doing(step: &Step) -> &'static str {
    match step.action {
        _ if !step.kind.is_job() => "Applying the settings",
        Action::Create => "Creating jobs",
        Action::Change => "Changing jobs",
        Action::Delete => "Deleting jobs",
    }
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
    has_lost_server: bool,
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
        if !step.effects.is_empty() {
            row["effects"] = json!(step.effects);
        }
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
                self.has_lost_server |= matches!(failure, Failure::Unreachable(_));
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
