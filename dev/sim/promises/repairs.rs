//! Operators who call `repair` with all its options, and paste the commands that messages, pages and doubts advise (PROTOCOL K8).

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use chrono_flow_driver::EngineHandle;
use chrono_flow_interface::*;
use chrono_flow_model::occurrences::advice::{Advice, Work};
use chrono_flow_model::occurrences::repairs::{OccurrenceRepair, RepairJob, RepairState};
use chrono_flow_model::schedule::LocalClock;
use chrono_flow_model::{BackfillRequest, JobId, Only, RepairRequest, Run, RunId, UnixMs, Values};
use chrono_flow_test_support::promises::{Ask, Call, Ms, Paste, Repair, RepairAnswer, Story};
use tokio::time::Instant;

use crate::calendars::any;
use crate::random::Random;

use super::advice::{Advised, Pasted};
use super::user::User;

const ROUTE: &str = "POST /jobs/{id}/repairs";
/// With these codes, a command is wrong. All others tell of an obstacle, such as a paused step.
const WRONG: [&str; 4] = ["no_such_run", "no_occurrence", "no_such_step", "invalid_value"];

/// The notes of all operators. Their requests share them.
#[derive(Clone, Default)]
pub struct Desk(Arc<Mutex<Notes>>);

#[derive(Default)]
struct Notes {
    /// The advice that nobody has pasted yet.
    inbox: VecDeque<Advised>,
    /// Each with its meaning for the oracle. None: it has started nothing, and claims nothing.
    repairs: Vec<Option<(Repair, Vec<Call>)>>,
    pastes: Vec<Paste>,
    /// One for each step of a mark of all steps.
    marks: Vec<Call>,
}

impl Desk {
    pub fn receive(&self, advised: impl IntoIterator<Item = Advised>) {
        self.0.lock().unwrap().inbox.extend(advised);
    }

    pub fn add_to(&self, story: &mut Story) {
        let notes = std::mem::take(&mut *self.0.lock().unwrap());
        for (repair, calls) in notes.repairs.into_iter().flatten() {
            story.repairs.push(repair);
            story.calls.extend(calls);
        }
        story.calls.extend(notes.marks);
        story.pastes = notes.pastes;
    }
}

/// One request for a repair.
struct Errand {
    job: JobId,
    asked: RepairJob,
    /// The step that `asked.from` names.
    from: Option<JobId>,
    /// The client shows a plan first, and then names exactly its occurrences.
    is_by_client: bool,
    advised: Option<Advised>,
    requester: Requester,
    number: u64,
    random: Random,
    desk: Desk,
    sent: (Ms, Instant),
}

impl User<'_> {
    fn desk(&self) -> Desk {
        self.sim.observer.as_ref().unwrap().desk.clone()
    }

    pub fn use_repair(&mut self) -> Option<()> {
        let ledger = self.sim.witness.ledger.clone();
        let wants_failure = self.random.chance(75);
        let rows = self.sim.witness.history.rows.values().map(|(_, run)| run);
        let row = any(&mut self.random, rows.filter(|run| run.state.is_failure() || !wants_failure))?.clone();
        let root = ledger.job(ledger.graph().root_of(row.job_id))?;
        let step = any(&mut self.random, ledger.later_steps(root.id).into_iter().chain([root.id]))?;

        let mut asked = RepairJob::default();
        match self.random.below(12) {
            0 => {}
            1..=2 => asked.when.push(row.scheduled_at.to_string()),
            3 => asked.when.push(LocalClock::of(&root.spec).date(row.scheduled_at).to_string()),
            4..=6 => {
                asked.all = true;
                asked.since = self.random.chance(40).then_some(row.scheduled_at);
            }
            7 => return self.open_page(&row),
            choice => match row.key.as_deref() {
                Some(key) if choice < 10 => asked.key.push(key.into()),
                _ => asked.run.push(row.id),
            },
        }
        asked.from = ledger.job(step).filter(|_| self.random.chance(15)).map(|step| step.spec.name.to_string());
        asked.again = !asked.all && self.random.chance(12);
        asked.force = asked.names_work() && self.random.chance(12);
        asked.dry_run = self.random.chance(8);
        let job = self.random.pick(&[row.job_id, root.id, step]);
        for _ in 0..self.random.pick(&[1, 1, 1, 2]) {
            self.ask_for_repair(job, asked.clone(), None);
        }
        Some(())
    }

    /// Pages and "Why?" advise by the occurrence.
    fn open_page(&mut self, row: &Run) -> Option<()> {
        let ledger = &self.sim.witness.ledger;
        let (job, root) = (ledger.job(row.job_id)?, ledger.job(ledger.graph().root_of(row.job_id)));
        let (run, desk) = (row.id, self.desk());
        self.sim.ask(self.controller, async move |engine, _| {
            let family = engine.occurrences_with(run).await.unwrap_or_default();
            for it in family.iter().filter(|it| it.job_id == job.id && it.needs_repair()) {
                let command = Advice::repair(&job.spec.name, Work::of(it, root.as_ref())).command;
                desk.receive([Advised { job: job.id, due: it.due_at, command }]);
            }
        });
        Some(())
    }

    /// Pastes the oldest advice. Some of it is pasted again later.
    pub fn follow_advice(&mut self) -> Option<()> {
        let desk = self.desk();
        let advised = desk.0.lock().unwrap().inbox.pop_front()?;
        desk.receive(self.random.chance(15).then(|| advised.clone()));
        let requester = self.with_key();
        match Pasted::read(&advised.command) {
            Pasted::Repair { job, asked } => {
                // The job may have got another name since.
                let job = self.sim.job_named(&job)?.id;
                self.ask_for_repair(job, asked, Some(advised));
            }
            Pasted::MarkDone { run, reason, all_steps: true } => self.mark_all_steps(run, reason, requester),
            Pasted::MarkDone { run, reason, all_steps: false } => {
                self.job = Some(self.sim.witness.history.rows.get(&run)?.1.job_id);
                self.means(Ask::MarkDone, advised.due.0..=advised.due.0);
                let request = RepairRequest::MarkDone { steps: Vec::new(), reason, values: Values::new() };
                self.send("POST /runs/{run}/mark-done", async move |engine| {
                    engine.repair(engine.plan_repair(run, request, &requester).await?, requester).await
                });
            }
            Pasted::Backfill { job, from, until } => {
                self.job = Some(job);
                self.means(Ask::Resume, from.0..=until.0);
                let request = BackfillRequest { from, until, only: Only::default(), parallel_max: 1, dry_run: false };
                self.send("POST /jobs/{id}/backfills", async move |engine| engine.start_backfill(job, request, requester).await);
            }
        }
        Some(())
    }

    pub fn mark_all_steps(&mut self, run: RunId, reason: String, requester: Requester) {
        let (desk, at) = (self.desk(), self.now.0);
        self.send("POST /runs/{run}/mark-done", async move |engine| {
            let plan = engine.plan_repair(run, RepairRequest::mark(true, reason, Values::new()), &requester).await?;
            // If no answer comes, the steps may be marked.
            let due = plan.root.due_at.0;
            let steps = plan.command.iter().flat_map(|repair| repair.action.jobs());
            let calls = steps.map(|step| Call { at, ask: Ask::MarkDone, job: Some(step.0), times: due..=due });
            desk.0.lock().unwrap().marks.extend(calls);
            engine.repair(plan, requester).await
        });
    }

    pub fn ask_for_repair(&mut self, job: JobId, asked: RepairJob, advised: Option<Advised>) -> Option<()> {
        assert_eq!(asked.misfit(), None, "{asked:?} from {advised:?}");
        let from = match &asked.from {
            Some(name) => Some(self.sim.job_named(name)?.id),
            None => None,
        };
        let errand = Errand {
            job,
            asked,
            from,
            is_by_client: advised.is_some() || self.random.chance(40),
            advised,
            requester: self.with_key(),
            number: self.random.next(),
            random: Random(self.random.next()),
            desk: self.desk(),
            sent: (self.now.0, Instant::now()),
        };
        self.job = Some(job);
        self.send(ROUTE, |engine| errand.run(engine));
        Some(())
    }
}

impl Errand {
    async fn run(mut self, engine: EngineHandle) -> Result<(), EngineError> {
        let mut plans = self.plan(&engine, Vec::new()).await?;
        if self.is_by_client && self.may_begin(&plans) {
            let run: Vec<RunId> =
                plans.iter().filter(|plan| plan.shown.state == RepairState::Planned).map(|plan| plan.shown.run_id).collect();
            if !run.is_empty() {
                let planned = run.iter().map(|run| run.instant().0).collect();
                self.asked = RepairJob { run, when: Vec::new(), key: Vec::new(), all: false, since: None, ..self.asked };
                plans = self.plan(&engine, planned).await?;
            }
        }
        if !self.may_begin(&plans) {
            return Ok(());
        }
        // If no answer comes, each of them may have started.
        let first = self.note(&engine, &plans);
        engine.begin_repairs(&mut plans, &self.requester).await?;
        let mut notes = self.desk.0.lock().unwrap();
        for (noted, plan) in notes.repairs[first..].iter_mut().zip(&plans) {
            let answer = match plan.shown.state {
                RepairState::Started => RepairAnswer::Started,
                RepairState::Done => RepairAnswer::Done,
                _ => RepairAnswer::None,
            };
            noted.take_if(|_| answer == RepairAnswer::None);
            let Some((repair, calls)) = noted else { continue };
            repair.answer = answer;
            repair.answered = self.now();
            repair.flow = plan.shown.flow_id.map(|flow| flow.to_string());
            calls.retain(|_| answer == RepairAnswer::Started);
        }
        Ok(())
    }

    fn now(&self) -> Ms {
        self.sent.0 + self.sent.1.elapsed().as_millis() as Ms
    }

    fn may_begin(&self, plans: &[PlannedRepair]) -> bool {
        let is_stopped = plans.iter().any(|plan| matches!(plan.shown.state, RepairState::InDoubt | RepairState::Refused));
        !self.asked.dry_run && (self.asked.all || !is_stopped)
    }

    /// Reads the plan as a person would: takes some ways out of doubts, and notes advice that is wrong.
    async fn plan(&mut self, engine: &EngineHandle, planned: Vec<Ms>) -> Result<Vec<PlannedRepair>, EngineError> {
        let plans = engine.plan_repairs(self.job, &self.asked, self.from, &self.requester).await;
        let is_wrong = |error: &&FlowError| WRONG.contains(&error.code);
        let error = match &plans {
            Ok(plans) => plans.iter().filter_map(|plan| plan.refusal.as_ref()).find(is_wrong).map(ToString::to_string),
            Err(EngineError::Flow(error)) => Some(&**error).filter(is_wrong).map(ToString::to_string),
            Err(error @ EngineError::NoSuchRun) => Some(error.to_string()),
            Err(_) => None,
        };
        if let Some(Advised { job, due, command }) = self.advised.clone() {
            let paste = Paste { at: self.sent.0, job: job.0, due: due.0, command, planned, answered: self.now(), error };
            self.desk.0.lock().unwrap().pastes.push(paste);
        }
        for shown in plans.iter().flatten().map(|plan| &plan.shown).filter(|shown| shown.state == RepairState::InDoubt) {
            let way_out = any(&mut self.random, shown.doubts.iter().flat_map(|doubt| &doubt.ways_out)).filter(|_| self.random.chance(60));
            self.desk.receive(way_out.map(|it| Advised { job: shown.job_id, due: shown.due_at, command: it.command.clone() }));
        }
        plans
    }

    /// Returns the place of the first note.
    fn note(&self, engine: &EngineHandle, plans: &[PlannedRepair]) -> usize {
        let mut notes = self.desk.0.lock().unwrap();
        let first = notes.repairs.len();
        for shown in plans.iter().map(|plan| &plan.shown) {
            let repair = Repair {
                request: self.number,
                job: shown.job_id.0,
                due: shown.due_at.0,
                sent: self.now(),
                answered: Ms::MAX,
                answer: RepairAnswer::None,
                keep: shown.keep.iter().filter_map(|name| engine.job_named(name)).map(|job| job.id.0).collect(),
                flow: None,
            };
            let calls = if shown.state == RepairState::Planned { self.calls(shown) } else { Vec::new() };
            notes.repairs.push(Some((repair, calls)));
        }
        first
    }

    fn calls(&self, shown: &OccurrenceRepair) -> Vec<Call> {
        let UnixMs(due) = shown.due_at;
        let mut asks = vec![(Ask::Repair, shown.job_id)];
        asks.extend(self.from.map(|step| (if self.asked.again { Ask::Again } else { Ask::From }, step)));
        asks.extend(self.asked.again.then_some((Ask::Again, self.job)));
        // Without a doubt, `force` changes nothing.
        asks.extend((!shown.doubts.is_empty()).then_some((Ask::Again, shown.job_id)));
        asks.into_iter().map(|(ask, job)| Call { at: self.sent.0, ask, job: Some(job.0), times: due..=due }).collect()
    }
}
