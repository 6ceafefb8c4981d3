//! Explains a pause of the job or of its folders.

use chrono_flow_api::views::runs::Explanation;
use chrono_flow_model::JobRecord;

use super::facts::Facts;
use super::folder_audit;

/// An audit record has the time of the request, by the clock of any controller. The change can take effect this much earlier or later.
const PAUSE_MARGIN_MS: i64 = 2_000;

pub fn is_paused(record: &JobRecord) -> bool {
    record.read_spec().is_some_and(|spec| !spec.is_enabled)
}

/// Names the author who began the pause that this revision is part of. Others may have edited the job since.
pub fn who_paused(facts: &Facts, paused: &JobRecord) -> String {
    let older = facts.records.iter().filter(|record| record.revision < paused.revision);
    let first = older.take_while(|record| is_paused(record)).last().unwrap_or(paused);
    if first.revision == 1 || facts.records.iter().any(|record| record.revision + 1 == first.revision) {
        format!("The job was paused by {} at {}.", first.author, first.updated_at)
    } else {
        format!("The job was paused at {} or earlier.", first.updated_at)
    }
}

/// Describes the pauses of folders at this instant. If the audit has none, describes the current pause.
pub fn explain_folder_pause(facts: &Facts, explanation: &mut Explanation) {
    let (decided_at, ended_at) = facts.run().map_or((None, None), |run| (run.decided_at, run.finished_at));
    let times = || [decided_at, ended_at].into_iter().flatten();
    let open = (times().fold(facts.at, Ord::min) - PAUSE_MARGIN_MS, times().fold(facts.at, Ord::max) + PAUSE_MARGIN_MS);
    let pauses = folder_audit::describe(&facts.folder_changes, facts.at, open);
    if !pauses.is_empty() {
        explanation.evidence.extend(pauses);
        return;
    }
    if let Some(pause) = facts.paused_by.as_ref().filter(|pause| pause.until.is_none_or(|until| facts.now < until)) {
        let terms = folder_audit::terms(pause.until, pause.reason.as_deref());
        explanation.evidence.push(format!("The folder `{}` is paused now{terms}.", pause.folder));
    }
    explanation.advice.push("Admins can see who changed a folder: `chrono-flow audit list`.".to_owned());
}
