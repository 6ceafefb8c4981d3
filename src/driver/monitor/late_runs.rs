//! Detects problems that no event reports: runs that are late or take too long. The leader checks all open runs periodically. It also calls
//! an external monitor, which raises an alarm if the calls stop.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::requests::notifications::put_health;
use crate::state::shared::EngineState;
use chrono_flow_engine::query::{search, target_health};
use chrono_flow_engine::timers::status::stall;
use chrono_flow_ledger::{Command, Ledger, NotificationUpdate, OccurrenceCommand};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::limits::FREQUENT_GAP_MS_MAX;
use chrono_flow_model::notifications::health::{self, Condition, Health};
use chrono_flow_model::{Event, JobId, On, Rule, Run, RunId, SessionId, UnixMs};
use chrono_flow_platform::os::shutdown::Shutdown;

/// The pause between checks of the open runs. If a check takes long, the pause is this many times longer, up to a limit.
const LOOK: Duration = Duration::from_secs(1);
const REST: u32 = 50;
const REST_MAX: Duration = Duration::from_secs(10);
/// How long after its instant a run is first checked. No rule has a shorter time.
const YOUNG_MS: i64 = 1_000;
/// Maximum number of runs to report at once. The others follow after the next check.
const TOLD_MAX: usize = 500;
/// How often to call the external monitor.
const HEARTBEAT: Duration = Duration::from_secs(60);

pub async fn run(inner: Arc<EngineState>, shutdown: Shutdown) {
    tokio::select! {
        () = watch_runs(&inner) => {}
        () = call_monitor(&inner) => {}
        () = shutdown.requested() => {}
    }
}

async fn watch_runs(inner: &Arc<EngineState>) {
    loop {
        let began = Instant::now();
        if inner.is_licensed()
            && let Err(error) = look(inner).await
        {
            log::debug!("can't send notifications about late runs: {error}");
        }
        inner.clock.rest((began.elapsed() * REST).clamp(LOOK, REST_MAX)).await;
    }
}

async fn call_monitor(inner: &EngineState) {
    loop {
        let pause = if inner.is_licensed() && heartbeat(inner).await { HEARTBEAT } else { LOOK };
        inner.clock.rest(pause).await;
    }
}

async fn look(inner: &Arc<EngineState>) -> anyhow::Result<()> {
    let ledger = inner.shared.ledger();
    if !ledger.has_targets() {
        return Ok(());
    }
    let now = inner.good_now()?;
    let overlaid = inner.clone();
    let look = move |ledger: &Ledger| {
        // A session that has ended will report nothing more.
        let is_known = |id| ledger.session(id).is_none() || overlaid.volatile.workers.has_told_starts(id, overlaid.clock.boot_ms());
        let runs = out_of_time(ledger, now, |run| overlaid.volatile.runs.overlay(run, false), is_known);
        let steps = overdue_steps(ledger, now);
        let jobs = Vec::from_iter(ledger.notifications().reminders(now).take(TOLD_MAX));
        let fires = displaced_fires(ledger);
        let commands = [
            (!fires.is_empty()).then_some(Command::Occurrence(OccurrenceCommand::Displaced { at: now, fires })),
            (!runs.is_empty()).then_some(Command::Tell(NotificationUpdate::Runs { at: now, runs })),
            (!steps.is_empty()).then_some(Command::Occurrence(OccurrenceCommand::Overdue { at: now, steps })),
            (!jobs.is_empty()).then_some(Command::Occurrence(OccurrenceCommand::Remind { at: now, jobs })),
        ];
        Vec::from_iter(commands.into_iter().flatten())
    };
    let commands = inner.look_aside(ledger, look).await;
    if !commands.is_empty() {
        inner.proposer.propose(commands).await?;
    }
    Ok(())
}

/// The fires that have given way to other work, each with whether it is rare (PROTOCOL K3).
pub fn displaced_fires(ledger: &Ledger) -> Vec<(JobId, UnixMs, bool)> {
    let mut found = Vec::new();
    for (job, due, gave_way_at) in ledger.occurrences().displaced_fires().take(TOLD_MAX) {
        let next = ledger.packed_job(job).and_then(|job| search::next_run(ledger, &search::as_it_fires(ledger, job), due));
        // A fire that is staged can be replaced before its time.
        let is_rare = next.is_none_or(|next| next.since(gave_way_at.max(due)) > FREQUENT_GAP_MS_MAX);
        found.push((job, due, is_rare));
    }
    found
}

/// The steps of live flows that have passed their deadline before their turn. A step on a branch for failures has none until it runs.
fn overdue_steps(ledger: &Ledger, now: UnixMs) -> Vec<(RunId, u32)> {
    let mut deadlines: HashMap<JobId, Option<i64>> = HashMap::new();
    let deadline_ms = |job: &JobId| {
        let rule = ledger.rule_of(ledger.packed_job(*job)?)?;
        (rule.on.contains(&Event::Overdue) && !ledger.was_told(*job, Event::Overdue)).then_some(rule.overdue_after_ms)
    };
    let mut found = Vec::new();
    for (id, flow) in
        ledger.open_flows().filter(|(id, flow)| ledger.level() >= OCCURRENCES && flow.resumes == 0 && ledger.backfill_of(*id).is_none())
    {
        let mut for_failure: Vec<bool> = Vec::new();
        for (member, step) in flow.members.iter().zip(0..) {
            let is_for_failure = member
                .after
                .iter()
                .any(|edge| edge.on.is_for_failure() || edge.on == On::Success && for_failure.get(edge.step as usize) == Some(&true));
            for_failure.push(is_for_failure);
            if member.run.is_none()
                && !is_for_failure
                && deadlines.entry(member.job).or_insert_with_key(deadline_ms).is_some_and(|ms| now.since(flow.scheduled_at) > ms)
            {
                found.push((id, step));
            }
        }
    }
    found.truncate(TOLD_MAX);
    found
}

/// Open runs with a problem that is not reported yet. `seen` adds the state that the worker has reported, if that `is_known`.
fn out_of_time(
    ledger: &Ledger,
    now: UnixMs,
    seen: impl Fn(Run) -> Run,
    is_known: impl Fn(SessionId) -> bool,
) -> Vec<(RunId, Event, Option<UnixMs>)> {
    let mut rules: HashMap<JobId, Option<Rule>> = HashMap::new();
    let mut found = Vec::new();
    let open = ledger.open_runs().map(|run| (run.id, run.job, run.scheduled_at));
    let waiting = ledger.waiting().map(|fire| (fire.id, fire.job, fire.scheduled_at));
    let flows = ledger.open_flows().map(|(id, flow)| (id, flow.job(), flow.scheduled_at));
    for (id, job, _) in open.chain(waiting).chain(flows).filter(|(.., at)| now.since(*at) > YOUNG_MS) {
        let rule = rules.entry(job).or_insert_with(|| ledger.packed_job(job).and_then(|job| ledger.rule_of(job)));
        let (Some(rule), Some(run)) = (rule, ledger.notifications().watched_run(id)) else { continue };
        let run = Run { flow: ledger.membership(id).cloned().map(Box::new), ..if run.id == id { seen(run) } else { run } };
        let new = rule.out_of_time(&run, now).chain(stall(ledger, rule, &run, now)).filter(|event| !ledger.was_told(job, *event));
        let may_have_started = || ledger.open_run(id).and_then(|open| open.assigned.as_ref()).is_some_and(|at| !is_known(at.session));
        let new = new.filter(|event| *event != Event::Late || run.started_at.is_some() || !may_have_started());
        found.extend(new.map(|event| (id, event, run.started_at)));
        if found.len() >= TOLD_MAX {
            break;
        }
    }
    found
}

/// Returns whether the monitor was called.
async fn heartbeat(inner: &EngineState) -> bool {
    let ledger = inner.shared.ledger();
    // If nothing can run, the monitor should raise its alarm.
    let decides = || !inner.cluster_info().troubles.iter().any(|trouble| trouble.stops_runs());
    let Some(url) = ledger.announcements().heartbeat_url.filter(|_| decides()) else { return false };
    let why = match inner.open_for(&chrono_flow_model::Target::default(), &url).await {
        Ok(url) => inner.mailer.call(&url).await.err().map(|failure| failure.to_string()),
        Err(why) => Some(why),
    };
    if let Some(why) = &why {
        log::warn!("can't call `heartbeat_url`: {why}");
    }
    let health = Health::new(if why.is_some() { Condition::Fails } else { Condition::Works }, inner.clock.wall(), None);
    if health.replaces(target_health::health(&ledger, health::HEARTBEAT).as_ref()) {
        // If this fails, the next call repeats it.
        let _ = inner.proposer.propose(vec![put_health(health::HEARTBEAT, Some(&health))]).await;
    }
    true
}
