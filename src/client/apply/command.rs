//! `chrono-flow apply`: shows the plan, and carries it out.

use std::io::IsTerminal;

use serde_json::json;

use crate::api::Api;
use crate::cli::{Apply, Format};
use crate::commands::targets;
use crate::failure::{Failure, Outcome};
use crate::progress::Progress;
use crate::screen::{Screen, note};
use chrono_flow_api::views::fields::field;
use chrono_flow_api::warnings::settings::target_broken;
use chrono_flow_documents::apply::{Ending, StepResult, blocking, look_up, take_steps};
use chrono_flow_documents::existing::{self, hide_known_secrets};
use chrono_flow_documents::import::release_2;
use chrono_flow_documents::kinds::{KINDS, Kind, World};
use chrono_flow_documents::plan::{Action, Changes, Step};
use chrono_flow_documents::{review, ties};
use chrono_flow_model::input::tree::{Document, Documents, FilePosition};
use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::{Code, Permit, Rights, Target, Warning};
use chrono_flow_platform::os::compat::Old;

use super::existing::{add_effects, compare, default_time_zone, policies, rehearsal, rights, sees_secrets};
use super::files;
use super::foresee::Foreseen;
use super::server::{ByHttp, DryRun};
use super::summary::Summary;
use super::{timers, twins};

const NOTHING_DELETED: &str = "note: nothing is deleted, because not all documents could be applied";

pub fn apply(api: &Api, screen: &Screen, command: &Apply) -> Outcome {
    // The line of progress would overwrite what the user types.
    let is_typed = std::io::stdin().is_terminal() && command.files.iter().any(|path| path.as_os_str() == "-");
    let reading = (!is_typed).then(|| Progress::waiting("Reading the files"));
    let mut documents = files::read(&command.files, !command.prune.is_empty())?;
    drop(reading);
    let progress = Progress::waiting("Reading the present state from the server");
    let there = blocking(look_up(&ByHttp::new(api, command), &documents.read))?;
    hide_known_secrets(&mut documents.read, &there, |question| compare(api, &question));
    let who = api.get("/whoami")?.read()?;
    let world = World { now: screen.now, time_zone: default_time_zone(api, &documents.read)?, sees_secrets: sees_secrets(&who) };
    progress.say("Comparing the documents with the server");
    let recognised = release_2::recognise(&mut documents.read, &there);
    let mut plan = Changes::new(&documents.read, &there, &command.prune, &world);
    let mut warnings = review::warnings::all(&documents, &plan, &timers::with_hooks(api, &plan.steps, &there), recognised, screen.now);
    warnings.extend(twins::warnings(api, &plan));
    warnings.splice(..0, spare_shared(&mut plan.steps, &documents.read, rights(&who)));
    warnings.splice(..0, broken_targets(api, &plan.steps));
    let policies = policies(api, &plan.steps);
    warnings.extend(review::warnings::under_policies(&plan.steps, &policies));
    let mut foreseen = if command.dry_run || command.all_or_nothing { Foreseen::ask(api, &plan.steps) } else { Foreseen::default() };
    // The responses to real changes have these warnings.
    if command.dry_run {
        warnings.splice(..0, std::mem::take(&mut foreseen.warnings));
    }
    add_effects(api, &mut plan, screen.now);
    let refusals = timers::losses(api, &mut plan, command.force)?;
    ties::arrange(&mut plan, &there, documents.broken.is_empty());
    drop(progress);
    let mut told = Summary { unchanged: plan.unchanged + plan.over.len(), ..Summary::default() };
    told.warn(&warnings);
    refuse(screen, documents, &mut plan, &mut told);
    // In a log, a plan reads as a list of changes. So one that may be held back waits for its rehearsal.
    if command.dry_run || !command.all_or_nothing {
        show(screen, &plan.steps)?;
    }
    let has_changes = !plan.steps.is_empty();
    if command.dry_run || command.all_or_nothing {
        let mut rehearsal = rehearsal(api, who, &plan.steps, &there, command.dry_run)?;
        rehearsal.policies = policies;
        let mut rehearsed = Summary { is_dry_run: true, ..told.clone() };
        carry_out(ByHttp::rehearsing(api, command, DryRun { rehearsal, foreseen, refusals }), screen, &mut plan, &mut rehearsed);
        if command.all_or_nothing && rehearsed.failed > 0 {
            rehearsed.hold_back();
        }
        if command.dry_run || rehearsed.failed > 0 {
            return Summary { is_dry_run: command.dry_run, ..rehearsed }.finish(screen, command, has_changes);
        }
        show(screen, &plan.steps)?;
        told.stops_at_failure = true;
    }
    if has_changes && !command.yes && screen.asks_terminal() && !screen.ask_terminal("Apply these changes?") {
        told.errors.finish();
        note("nothing was changed");
        return Ok(0);
    }
    // The plan comes before the progress. If the reader has closed the pipe, the changes are still made.
    let _ = screen.flush();
    carry_out(ByHttp::new(api, command), screen, &mut plan, &mut told);
    if !told.has_lost_server {
        timers::warn_of_broken_hooks(api, &plan.steps);
    }
    told.finish(screen, command, has_changes)
}

fn show(screen: &Screen, steps: &[Step]) -> Result<(), Failure> {
    match screen.format {
        Format::Name => steps.iter().try_for_each(|step| screen.line(&step.name)),
        _ if screen.is_json() => Ok(()),
        _ => steps.iter().flat_map(Step::lines).try_for_each(|line| screen.marked(&line)),
    }
}

/// Keeps the locks, calendars and hooks that are not the caller's to prune. Warns if the files have none of a kind that is pruned, because
/// they may be from the time when only jobs were.
fn spare_shared(steps: &mut Vec<Step>, documents: &[Document], rights: Option<Rights>) -> Vec<(FilePosition, Warning)> {
    let is_pruned = |step: &Step| step.action == Action::Delete && step.kind.is_pruned_with_jobs();
    // A token that may only read is for finding differences.
    let needed =
        |rights: &Rights| [Permit::Edit, Permit::Operate].into_iter().find(|it| rights.over_any().has(*it)).unwrap_or(Permit::Inspect);
    let is_own = |name: &str| rights.as_ref().is_none_or(|rights| rights.over_name(name).has(needed(rights)));
    steps.retain(|step| !is_pruned(step) || is_own(&step.name) && !Old::Prune.is_on());
    let warning = |kind: &Kind| {
        let mut names = steps.iter().filter(|step| is_pruned(step) && step.kind.key == kind.key).map(|step| step.name.clone()).peekable();
        names.peek().filter(|_| existing::names(documents, kind).is_empty())?;
        let text = format!("The files have no {}, so these are deleted: {}.", kind.plural(), some_of(names));
        let remedy = format!("To keep them, add their documents, or set {} to prune only jobs.", Old::Prune.setting());
        Some((FilePosition::of_file("--prune"), Code::PrunesShared.warn(text, remedy)))
    };
    KINDS.iter().filter_map(warning).collect()
}

/// Reports errors in documents. After an error, it removes all deletions from the plan.
fn refuse(screen: &Screen, documents: Documents, plan: &mut Changes, told: &mut Summary) {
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
        note(NOTHING_DELETED);
    }
}

/// Takes the steps, and counts and shows their results. A dry run goes the same way, so that it has the same result.
fn carry_out(mut server: ByHttp, screen: &Screen, plan: &mut Changes, told: &mut Summary) {
    let report = |step: &Step, result| {
        let outcome = match result {
            StepResult::Done(pending) => Ok(pending),
            StepResult::Failed(failure) => Err(failure),
            StepResult::Blocked(why) => Err(Failure::Failed(why)),
            StepResult::Untried => {
                told.untried += 1;
                return;
            }
        };
        let is_shown = told.add(step, &outcome);
        if is_shown && let Err(failure) = outcome {
            let place = step.place.as_ref().map(|place| format!("{place}: ")).unwrap_or_default();
            screen.complain_about(&format!("{place}{} `{}`", step.kind.noun, step.name), &failure);
        }
    };
    if blocking(take_steps(&mut server, &mut plan.steps, &plan.unguarded, report)) == Ending::BeforeDeletions {
        note(NOTHING_DELETED);
    }
}

/// The targets whose jobs these steps delete.
fn broken_targets(api: &Api, steps: &[Step]) -> Vec<(FilePosition, Warning)> {
    let deleted = Vec::from_iter(steps.iter().filter(|step| step.kind.is_job() && step.action == Action::Delete).map(|step| &*step.name));
    let broken = |(target, job): (String, String)| {
        let own = steps.iter().find(|step| step.kind.key == "target" && step.name == target);
        let keeps_job = own.is_none_or(|step| step.fields.get(field!(Target, job)).is_some_and(|new| *new == job));
        keeps_job.then(|| (FilePosition::of_file("--prune"), target_broken(Some(&target), &job)))
    };
    targets::starting(api, &deleted).into_iter().filter_map(broken).collect()
}
