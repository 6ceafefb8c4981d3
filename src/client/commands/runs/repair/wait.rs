//! `repair --wait`
//!
//! While a repair waits for its turn, its occurrence may still show the old result. So the wait asks the planner, which knows both.

use std::collections::HashSet;
use std::time::Duration;

use crate::api::Api;
use crate::commands::find_job::Found;
use crate::commands::runs::flows::output;
use crate::commands::runs::member::Flow;
use crate::commands::runs::waiting;
use crate::failure::Failure;
use crate::screen::{Screen, note};
use chrono_flow_model::occurrences::repairs::{RepairJob, RepairState};
use chrono_flow_model::{RunId, RunState};

use super::plan::title;
use super::request::{self, Entry};

/// The pause between two looks at a repair.
const PAUSE: Duration = Duration::from_millis(250);

/// The runs that the work has before its repair starts. The wait does not show their output again.
pub(super) fn earlier_runs(api: &Api, entries: &[Entry]) -> HashSet<RunId> {
    let [only] = entries else { return HashSet::new() };
    let mut runs = HashSet::new();
    if only.is(RepairState::Planned) {
        runs.insert(only.plan.run_id);
        runs.extend(read_flow(api, only.plan.run_id).iter().flat_map(output::run_ids));
    }
    runs
}

/// Returns whether the work of all repairs is done. Only a single repair shows its output.
pub(super) fn for_all(api: &Api, screen: &Screen, job: &Found, entries: &[Entry], mut shown: HashSet<RunId>) -> Result<bool, Failure> {
    let mut is_all_done = true;
    for entry in entries.iter().filter(|entry| entry.is(RepairState::Started) || entry.is(RepairState::Open)) {
        let own_flow = entry.plan.flow_id.filter(|_| entry.is(RepairState::Started));
        let mut flow = entry.plan.flow_id;
        let end = loop {
            let now = look(api, job, entry.plan.run_id)?;
            // While the repair of somebody else waits, the planner may still name the flow that has failed.
            flow = own_flow.or(now.plan.flow_id).or(flow);
            // This comes after the look, so that it also prints the last output.
            if entries.len() == 1
                && let Some(member) = flow.and_then(|flow| read_flow(api, flow)?.first_run())
            {
                output::follow_flow(api, screen, member, &mut shown)?;
            }
            if !now.is(RepairState::Open) {
                break now;
            }
            std::thread::sleep(PAUSE);
        };
        // With `--again`, the work stays done if the repair ends before it starts a command.
        let has_failed = own_flow.and_then(|flow| read_flow(api, flow)).is_some_and(|flow| flow.state != RunState::Succeeded);
        let is_done = end.is(RepairState::Done) && !has_failed;
        if !screen.is_json() {
            note(format_args!("{}: {}", title(screen, &end.plan), result(&end, is_done)));
        }
        is_all_done &= is_done;
    }
    Ok(is_all_done)
}

fn look(api: &Api, job: &Found, run: RunId) -> Result<Entry, Failure> {
    let asked = RepairJob { run: vec![run], dry_run: true, ..RepairJob::default() };
    request::send(api, job, &asked)?.pop().ok_or_else(|| Failure::Failed(format!("the history no longer has run {run}")))
}

/// `id` is that of the flow, or of one of its runs.
fn read_flow(api: &Api, id: RunId) -> Option<Flow> {
    waiting::read(api, &format!("/runs/{id}/flow"))
}

fn result(end: &Entry, is_done: bool) -> String {
    if is_done {
        return "done".to_owned();
    }
    if end.is(RepairState::Done) {
        return "the repair did not succeed, and the earlier result stays".to_owned();
    }
    let mut sentences = vec![format!("{}.", end.plan.result)];
    sentences.extend(end.plan.doubts.iter().map(|doubt| doubt.text.clone()));
    sentences.join(" ")
}
