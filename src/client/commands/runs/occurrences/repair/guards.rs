//! Refuses a repeat that would probably do work twice, or other work than the user expects. Each refusal says how to go on anyway.
//!
//! Only the client has these guards. The route `POST /runs/{id}/repeat` accepts all these repeats.

use crate::api::Api;
use crate::commands::runs::flows::advice;
use crate::failure::Failure;
use crate::screen::{Screen, note};
use chrono_flow_api::views::summaries::OccurrenceSummary;
use chrono_flow_model::occurrences::occurrence::redone_warning;
use chrono_flow_model::{OccurrenceResult, RunState};

use super::repeat::{Extent, Repeat};

/// Two people get the same alert, and both paste its command. The first repeat has succeeded when the second arrives.
pub(super) fn refuse_second_repair(repeat: &Repeat) -> Result<(), Failure> {
    let Some(repaired) = repaired_work_that_would_run_again(repeat) else { return Ok(()) };
    // The refusal tells the user to name this run, so that must pass.
    let names_the_repair = repeat.work.named.as_ref().is_some_and(|run| run.id == repaired.run_id);
    if takes_work_for_undone(repeat) && !names_the_repair {
        return Err(Failure::Failed(format!("a repair has done this work since. To run it once more, name its run: {}", repaired.run_id)));
    }
    Ok(())
}

/// Whether the command shows that the user does not know of the repair: it names a run without success, such as the failed 02:00 import.
/// `--unknown` shows that too. The advice for unknown work has this flag, and may name a root that has succeeded.
fn takes_work_for_undone(repeat: &Repeat) -> bool {
    repeat.accepts_unknown || repeat.work.named.as_ref().is_some_and(|run| run.state != RunState::Succeeded)
}

/// The second reader of the alert can also type the name of the job, or a root that has succeeded. But so does somebody who wants the
/// work once more. So this only warns, and asks at a terminal.
pub(super) fn confirm_repeat_of_repaired_work(screen: &Screen, repeat: &Repeat) -> Result<(), Failure> {
    if repaired_work_that_would_run_again(repeat).is_none() {
        return Ok(());
    }
    note("warning: a repair has done this work already. A repeat does it once more");
    if screen.can_ask() && screen.asks_terminal() && !screen.ask_terminal("Repeat it?") {
        return Err(Failure::Failed("nothing was started".into()));
    }
    Ok(())
}

fn repaired_work_that_would_run_again(repeat: &Repeat) -> Option<&OccurrenceSummary> {
    match repeat.extent {
        Extent::Whole | Extent::From(_) => {
            repeat.work.occurrence.as_ref().filter(|work| work.result == OccurrenceResult::Done && work.is_repaired)
        }
        // `--only` picks one step, done or not. `--rest` never runs done work: the server refuses it if nothing is left.
        Extent::Only(_) | Extent::Rest => None,
    }
}

/// The work does not show as done, but may be. The user must check that, and then add `--unknown`.
pub(super) fn refuse_work_that_may_be_done(repeat: &Repeat) -> Result<(), Failure> {
    if repeat.accepts_unknown {
        return Ok(());
    }
    let Some(occurrence) = &repeat.work.occurrence else { return Ok(()) };
    // The 02:00 import has failed, and a colleague has run it by hand at 07:00.
    if let Some(later) = occurrence.redone_by {
        return Err(Failure::Failed(format!("this work may be done. {} To repeat it anyway, add --unknown", redone_warning(later))));
    }
    // The import was running at the backup, or had failed, and the original server may have finished or repaired it.
    if occurrence.may_be_repaired || occurrence.result == OccurrenceResult::Unknown {
        let cause = "this work may be done, because its result is unknown or from a backup";
        return Err(Failure::Failed(format!("{cause}. Check it. To repeat it, add --unknown")));
    }
    Ok(())
}

/// An edit has put `download` before `extract`. The user expects a whole repeat to run today's flow, but it would begin with
/// `extract`, without the values of `download`.
pub(super) fn refuse_root_that_has_become_step(api: &Api, repeat: &Repeat) -> Result<(), Failure> {
    let work = &repeat.work;
    let is_whole = match repeat.extent {
        Extent::Whole => true,
        // Without a flow, the rest is all of it.
        Extent::Rest => work.flow.is_none(),
        Extent::From(_) | Extent::Only(_) => false,
    };
    // A manual run can begin at any step.
    let is_scheduled = work.occurrence.as_ref().is_some_and(|occurrence| !occurrence.is_manual);
    if is_whole
        && is_scheduled
        && let Some(root) = work.root
        && let Some(cause) = advice::of_new_parent(api, root)
    {
        return Err(Failure::Failed(format!("{cause} To repeat the work as it was, name its first job with --from")));
    }
    Ok(())
}

/// `--rest` promises to run nothing twice. But it runs a part that was lost with its worker, whose command may have finished.
pub(super) fn refuse_lost_parts(repeat: &Repeat) -> Result<(), Failure> {
    let Some(flow) = &repeat.work.flow else { return Ok(()) };
    let has_lost_parts = flow.steps.iter().any(|step| !step.parts_in(RunState::Lost).is_empty());
    if matches!(repeat.extent, Extent::Rest) && has_lost_parts && !repeat.accepts_unknown {
        return Err(Failure::Failed("parts were lost, and may be done. Check them. To run them with the rest, add --unknown".into()));
    }
    Ok(())
}
