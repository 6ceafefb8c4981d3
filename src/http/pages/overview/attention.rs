//! Describes the jobs in trouble, for “Needs attention”.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::time::Duration;

use futures::future::join_all;

use crate::api::lookup::history;
use crate::api::runs::output::Reader;
use crate::message::problem::Problem;
use crate::pages::jobs::health;
use crate::pages::visit::Visit;
use chrono_flow_model::occurrences::health::Undone;
use chrono_flow_model::runs::ending;
use chrono_flow_model::runs::output::last_line;
use chrono_flow_model::{Job, JobHealth, JobId, Occurrence, OccurrenceResult, Run, RunState, Trigger, Verdict};
use chrono_flow_ui::pages::overview::attention::Concern;

const SHOWN: usize = 20;
/// This many jobs are examined at once, because each needs a connection to the database.
const AT_ONCE: usize = 4;
const TAIL_BYTES: u64 = 4_096;
/// The output of a run that has just ended is still with its worker, which may not respond.
const TAIL_WAIT: Duration = Duration::from_millis(250);

#[derive(Default)]
pub struct Attention {
    /// A row with the job and the due time of each concern, newest first.
    pub runs: Vec<Run>,
    pub concerns: Vec<Concern>,
    pub has_more: bool,
}

struct Troubled<'a> {
    job: Job,
    health: &'a JobHealth,
    newest: &'a Undone,
}

pub async fn find(visit: &Visit<'_>) -> Result<Attention, Problem> {
    let engine = &visit.context.engine;
    let mut all = health::jobs_in_trouble(visit).await?;
    all.sort_by_key(|(job, health)| (Reverse(health.newest().map(|it| it.times.last)), *job));
    let ids: HashSet<JobId> = all.iter().map(|(job, _)| *job).collect();
    let mut shown = Vec::new();
    for (id, health) in &all {
        let Some((job, newest)) = visit.job(*id).zip(health.newest()) else { continue };
        // The entry of a parent stands for the steps that only followed it.
        let mut parents = job.spec.after.iter().filter_map(|edge| engine.job_named(&edge.job));
        if !newest.verdict.follows_parent() || !parents.any(|parent| ids.contains(&parent.id)) {
            shown.push(Troubled { job, health, newest });
        }
        if shown.len() > SHOWN {
            break;
        }
    }
    let mut attention = Attention { has_more: shown.len() > SHOWN, ..Attention::default() };
    shown.truncate(SHOWN);
    let occurrences = engine.last_occurrences(&Vec::from_iter(shown.iter().map(|it| it.job.id))).await?;
    for some in shown.chunks(AT_ONCE) {
        attention.concerns.extend(join_all(Vec::from_iter(some.iter().map(|it| describe(visit, it, &occurrences)))).await);
    }
    for Troubled { job, newest, .. } in shown {
        let row = Run::blank(newest.run, job.id, Trigger::Schedule, newest.times.last, RunState::Failed);
        attention.runs.push(Run { job_name: job.spec.name.to_string(), ..row });
    }
    Ok(attention)
}

/// The health is enough for an entry. The history only adds details.
async fn describe(visit: &Visit<'_>, troubled: &Troubled<'_>, occurrences: &[Occurrence]) -> Concern {
    let Troubled { job, health, newest } = troubled;
    let occurrence = occurrences.iter().find(|it| it.job_id == job.id && it.due_at == newest.times.last);
    let step = occurrence.and_then(|it| it.step.as_ref());
    let culprit = step.and_then(|step| step.run_id).unwrap_or(newest.run);
    let culprit = history::run(&visit.context.store, &visit.context.engine, culprit).await.ok().flatten();
    let own = culprit.as_ref().filter(|run| run.job_id == job.id && Verdict::of_run(run) == newest.verdict);
    Concern {
        verdict: Some(occurrence.map(Occurrence::verdict).filter(|it| *it == Verdict::OPEN).unwrap_or(newest.verdict)),
        text: own.map_or_else(|| newest.verdict.sentence(step.and_then(|step| step.job_name.as_deref())), ending::sentence),
        count: health.left().map(|times| times.count).sum(),
        since: health.left().next().map(|times| times.first),
        is_retried: occurrence.is_some_and(|it| it.result == OccurrenceResult::Open && it.is_repaired),
        culprit: culprit.as_ref().map(|run| run.id),
        last_line: tail(visit, own).await,
    }
}

async fn tail(visit: &Visit<'_>, run: Option<&Run>) -> Option<String> {
    let run = run.filter(|run| run.output_bytes > 0)?;
    let mut reader = Reader::new(visit.context.clone(), run.id, run.output_bytes.saturating_sub(TAIL_BYTES));
    let page = tokio::time::timeout(TAIL_WAIT, reader.next(Duration::ZERO)).await.ok()?.ok()?;
    last_line(&page.parts.into_iter().flat_map(|part| part.bytes).collect::<Vec<u8>>())
}
