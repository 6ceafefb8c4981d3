//! Describes the jobs in trouble, for “Needs attention”.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::time::Duration;

use futures::future::join_all;

use crate::api::lookup::history;
use crate::api::runs::output::Reader;
use crate::message::problem::Problem;
use crate::pages::jobs::health;
use crate::pages::visit::Visit;
use chrono_flow_model::occurrences::health::Undone;
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::occurrences::occurrence::MAY_BE_REPAIRED;
use chrono_flow_model::runs::ending;
use chrono_flow_model::runs::output::last_line;
use chrono_flow_model::{Job, JobHealth, JobId, Occurrence, OccurrenceResult, Permit, Run, RunState, Trigger, UnixMs, Verdict};
use chrono_flow_ui::pages::overview::EARLIER_SHOWN;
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
    /// Other occurrences that are not done.
    pub earlier: Vec<Occurrence>,
}

impl Attention {
    /// Keeps the newest ones that have no other entry.
    pub fn add_earlier(&mut self, more: impl Iterator<Item = Occurrence>) {
        let has_entry = |it: &Occurrence| self.runs.iter().any(|run| (run.job_id, run.scheduled_at) == (it.job_id, it.due_at));
        self.earlier.extend(more.filter(|it| !it.is_manual && !has_entry(it)));
        self.earlier.sort_by_key(|it| (Reverse(it.due_at), it.job_id));
        self.earlier.dedup_by_key(|it| it.run_id);
        self.earlier.truncate(EARLIER_SHOWN);
    }
}

struct Troubled<'a> {
    job: Job,
    health: &'a JobHealth,
    newest: &'a Undone,
}

impl Troubled<'_> {
    /// Those of a step are also those of its root.
    fn earlier_times(&self) -> impl Iterator<Item = (JobId, UnixMs)> {
        let earlier = self.health.left().filter(|times| times.last < self.newest.times.last && self.job.spec.after.is_empty());
        earlier.map(|times| (self.job.id, times.last))
    }

    fn occurrence<'a>(&self, families: &'a [Family]) -> Option<&'a Occurrence> {
        let own = families.iter().filter_map(|family| family.of(self.job.id)).filter(|it| it.due_at == self.newest.times.last);
        let own = own.filter(|it| it.run_id == self.newest.run || it.key.is_none() && self.health.timers() == 0);
        own.max_by_key(|it| (it.result != OccurrenceResult::Excused, it.is_repaired))
    }
}

pub async fn find(visit: &Visit<'_>) -> Result<Attention, Problem> {
    let engine = &visit.context.engine;
    let mut all = health::jobs_in_trouble(visit).await?;
    all.sort_by_cached_key(|(job, health)| (Reverse(health.newest().map(|it| it.times.last)), *job));
    let newest_of: HashMap<JobId, &Undone> = all.iter().filter_map(|(job, health)| Some((*job, health.newest()?))).collect();
    let mut shown = Vec::new();
    for (id, health) in &all {
        let Some((job, newest)) = visit.job(*id).zip(health.newest()) else { continue };
        // The entry of a parent stands for the steps that only followed it.
        let mut parents = job.spec.after.iter().filter_map(|edge| engine.job_named(&edge.job));
        if !newest.verdict.follows_parent() || !parents.any(|parent| newest_of.contains_key(&parent.id)) {
            shown.push(Troubled { job, health, newest });
        }
        if shown.len() > SHOWN {
            break;
        }
    }
    let mut attention = Attention { has_more: shown.len() > SHOWN, ..Attention::default() };
    shown.truncate(SHOWN);
    let mut earlier = Vec::from_iter(shown.iter().flat_map(Troubled::earlier_times));
    earlier.extend(engine.for_occurrences().passed_undone_times(EARLIER_SHOWN).await?);
    earlier.sort_by_key(|(_, due)| Reverse(*due));
    earlier.truncate(EARLIER_SHOWN);
    let times = Vec::from_iter(shown.iter().map(|it| (it.job.id, it.newest.times.last)).chain(earlier.iter().copied()));
    let families = engine.for_occurrences().families_at(&times).await?;
    // The entry of a root also stands for the step that has its cause.
    let causes = Vec::from_iter(shown.iter().filter_map(|it| it.occurrence(&families)?.step.as_ref()?.run_id));
    shown.retain(|it| it.occurrence(&families).is_none_or(|own| own.step.is_some() || !causes.contains(&own.run_id)));
    for some in shown.chunks(AT_ONCE) {
        attention.concerns.extend(join_all(Vec::from_iter(some.iter().map(|it| describe(visit, it, &families)))).await);
    }
    for Troubled { job, newest, .. } in shown {
        let row = Run::blank(newest.run, job.id, Trigger::Schedule, newest.times.last, RunState::Failed);
        attention.runs.push(Run { job_name: job.spec.name.to_string(), ..row });
    }
    let roots = families.into_iter().filter_map(|family| family.occurrences.into_iter().next());
    attention.add_earlier(roots.filter(|it| it.result.is_undone() && earlier.contains(&(it.job_id, it.due_at))));
    Ok(attention)
}

/// The health is enough for an entry. The history only adds details.
async fn describe(visit: &Visit<'_>, troubled: &Troubled<'_>, families: &[Family]) -> Concern {
    let Troubled { job, health, newest } = troubled;
    let occurrence = troubled.occurrence(families);
    let step = occurrence.and_then(|it| it.step.as_ref());
    let culprit = step.and_then(|step| step.run_id).unwrap_or(newest.run);
    let culprit = match families.iter().find_map(|family| family.run(culprit)) {
        Some(run) => Some(run.clone()),
        None => history::run(&visit.context.store, &visit.context.engine, culprit).await.ok().flatten(),
    };
    let own = culprit.as_ref().filter(|run| run.job_id == job.id && Verdict::of_run(run) == newest.verdict);
    let mut text = own.map_or_else(|| newest.verdict.sentence(step.and_then(|step| step.job_name.as_deref())), ending::sentence);
    text.extend(occurrence.filter(|it| it.may_be_repaired).map(|_| format!(" {MAY_BE_REPAIRED}")));
    Concern {
        verdict: Some(occurrence.map(Occurrence::verdict).filter(|it| *it == Verdict::OPEN).unwrap_or(newest.verdict)),
        text: match health.timers() {
            0 => text,
            1 => format!("1 timer or delivery is not done. {text}"),
            count => format!("{count} timers or deliveries are not done. {text}"),
        },
        count: health.left().map(|times| times.count).sum(),
        since: health.left().next().map(|times| times.first),
        is_retried: occurrence.is_some_and(|it| it.result == OccurrenceResult::Open && it.is_repaired),
        culprit: culprit.as_ref().map(|run| run.id),
        last_line: tail(visit, culprit.as_ref().filter(|run| run.state != RunState::Succeeded)).await,
        may_repair: visit.context.caller.rights.over_job(&job.spec.name).has(Permit::Operate),
    }
}

async fn tail(visit: &Visit<'_>, run: Option<&Run>) -> Option<String> {
    let run = run.filter(|run| run.output_bytes > 0)?;
    let mut reader = Reader::new(visit.context.clone(), run.id, run.output_bytes.saturating_sub(TAIL_BYTES));
    let page = tokio::time::timeout(TAIL_WAIT, reader.next(Duration::ZERO)).await.ok()?.ok()?;
    last_line(&page.parts.into_iter().flat_map(|part| part.bytes).collect::<Vec<u8>>())
}
