//! Notes what users can know: the versions of their jobs, their calls, what commands did, and the messages.
//!
//! Targets need a real network. So a message counts as arrived when the ledger has it, and the observer does the part of the sender.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock};

use chrono_flow_agent::runs::{Exit, Launch};
use chrono_flow_ledger::{self as ledger, About, Ledger, NotificationUpdate, OccurrenceCommand, encode_entry};
use chrono_flow_model::schedule::LocalClock;
use chrono_flow_model::{Event, JobId, Revision, UnixMs, Values};
use chrono_flow_test_support::promises::{Ask, Call, Command, Digest, End, Message, Ms, News, Story, TimerCall, Version, ms};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::clocks::DAY;
use crate::guardian::Started;
use crate::sim::Sim;
use crate::violation::Check;

use super::advice::advice_in;
use super::jobs::CHECK;
use super::parameters;
use super::repairs::Desk;

const SENDS_EVERY_MS: u64 = 2_000;

/// In their order, with their parameters.
pub type TimerCalls = Arc<Mutex<Vec<(TimerCall, Values)>>>;

#[derive(Default)]
pub struct Observer {
    pub(super) story: Story,
    /// Users also make workers permanent or temporary.
    pub(super) has_stays: bool,
    /// Users get the text of each message, and paste its command.
    pub(super) reads_advice: bool,
    pub(super) desk: Desk,
    /// The messages whose text they have got.
    read: BTreeSet<Uuid>,
    pub(super) requests: Vec<Arc<Mutex<Request>>>,
    pub(super) timer_calls: TimerCalls,
    /// The run of each command in the story.
    pub(super) runs: Vec<Arc<Launch>>,
    /// With their places in the story.
    alive: Vec<(usize, Arc<Launch>, Arc<OnceLock<Exit>>)>,
    revisions: BTreeMap<JobId, Revision>,
    /// A lost ledger can use a revision twice.
    parameters: BTreeMap<(JobId, Revision), Vec<Value>>,
    heard: BTreeSet<(Uuid, usize)>,
    applied: u64,
    ledger: Ledger,
    sends_at_ms: u64,
}

pub struct Request {
    pub route: &'static str,
    pub job: Option<JobId>,
    /// Its meaning for the oracle. A refusal removes it.
    pub call: Option<Call>,
    pub is_accepted: bool,
}

impl Observer {
    pub fn started(&mut self, now: UnixMs, worker: &str, Started { launch, exit, .. }: &Started) {
        if !self.verdicts(launch).is_none_or(|all| all.contains(&true)) {
            Check::ValuesObeyRules.fail(format_args!("run {} has started with {:?}", launch.run, launch.spec.parameters));
        }
        self.alive.push((self.runs.len(), launch.clone(), exit.clone()));
        self.note_try(now, worker, launch);
    }

    pub fn refused(&mut self, now: UnixMs, worker: &str, launch: &Arc<Launch>) {
        if !self.verdicts(launch).is_none_or(|all| all.contains(&false)) {
            Check::ValuesObeyRules.fail(format_args!("run {} was refused with {:?}", launch.run, launch.spec.parameters));
        }
        self.fails_at_once(now, worker, launch);
        self.story.commands.last_mut().unwrap().is_refused = true;
    }

    /// For users, a refusal is a try that has failed at once.
    pub fn fails_at_once(&mut self, now: UnixMs, worker: &str, launch: &Arc<Launch>) {
        self.note_try(now, worker, launch);
        let command = self.story.commands.last_mut().unwrap();
        command.ended = now.0;
        command.end = End::Failed;
        command.has_no_process = true;
    }

    /// Whether the revision of a run allows its values. None if it has not been seen.
    fn verdicts(&self, launch: &Launch) -> Option<Vec<bool>> {
        Some(self.parameters.get(&(launch.origin.job, launch.origin.revision))?.iter().map(|it| parameters::allow(it, launch)).collect())
    }

    fn note_try(&mut self, now: UnixMs, worker: &str, launch: &Arc<Launch>) {
        let variable = |name: &str| launch.spec.parameters.get(&format!("CHRONO_FLOW_{name}")).cloned().flatten();
        let number = |name| variable(name).map(|text| text.parse().unwrap());
        let due = launch.origin.scheduled_at;
        self.runs.push(launch.clone());
        self.story.commands.push(Command {
            job: launch.origin.job.0,
            due: due.0,
            moved_from: variable("MOVED_FROM").as_deref().map(ms),
            // The worker adds the date of a plain job.
            date: variable("DATE").or_else(|| Some(LocalClock::of(&launch.spec).date(due).to_string())),
            flow: variable("FLOW_ID"),
            shard: number("SHARD").zip(number("SHARDS")),
            worker: Some(worker.into()),
            result: variable("RESULT"),
            key: variable("KEY"),
            is_first_of_timer: launch.origin.trigger.is_timer(),
            started: now.0,
            ..Command::default()
        });
    }

    fn watch_commands(&mut self, now: UnixMs) {
        self.alive.retain(|(place, launch, exit)| {
            let command = &mut self.story.commands[*place];
            command.ended = now.0;
            if let Some(Exit::Code(code)) = exit.get() {
                let is_success = launch.spec.success_exit_codes.iter().any(|it| i32::from(*it) == *code);
                command.is_idle = launch.spec.idle_exit_codes.iter().any(|it| i32::from(*it) == *code);
                command.end = if is_success || command.is_idle { End::Succeeded } else { End::Failed };
            }
            // A process that is killed with its machine drops its end.
            exit.get().is_none() && Arc::strong_count(exit) > 1
        });
    }

    fn watch_jobs(&mut self, now: UnixMs, ledger: &Ledger) {
        let mut note = |job: JobId, spec| self.story.jobs.entry(job.0).or_default().push(Version { at: now.0, spec });
        for job in ledger.jobs_after(JobId(0)) {
            let head = job.head();
            if self.revisions.insert(head.id, head.revision) != Some(head.revision) {
                let spec = json!(job.unpack().spec);
                self.parameters.entry((head.id, head.revision)).or_default().push(spec["parameters"].clone());
                note(head.id, spec);
            }
        }
        self.revisions.extract_if(.., |job, _| !ledger.has_job(*job)).for_each(|(job, _)| note(job, Value::Null));
    }

    fn watch_messages(&mut self, now: UnixMs, ledger: &Ledger) {
        for (_, message) in ledger.messages() {
            let About::Jobs { event, runs, .. } = &message.about else { continue };
            if self.reads_advice && !message.is_open && self.read.insert(message.id) {
                self.desk.receive(advice_in(ledger, message));
            }
            for (place, (run, _)) in runs.iter().enumerate().filter(|(place, _)| self.heard.insert((message.id, *place))) {
                let detail = ledger.notifications().detail(message, place);
                let remark = detail.and_then(|detail| detail.remark.as_ref());
                if let Some(news) = remark.and_then(news_of) {
                    let target = message.target.to_string();
                    self.story.digests.push(Digest { at: now.0, target, job: run.job_id.0, due: run.scheduled_at.0, news });
                    continue;
                }
                let is_ping = *message.target == *CHECK && *event == Event::Recovery;
                self.story.messages.push(Message {
                    at: now.0,
                    target: message.target.to_string(),
                    event: if is_ping { "ping" } else { event.name() }.into(),
                    job: run.job_id.0,
                    due: run.scheduled_at.0,
                    deadline: match detail.map(|detail| (&detail.remark, detail.alarm_since)) {
                        Some((Some(ledger::Remark::Deadline(judged)), None)) if *event == Event::Overdue => Some(judged.day.deadline.0),
                        _ => None,
                    },
                    is_of_backfill: detail.is_some_and(|detail| detail.backfill.is_some()) && remark.is_some_and(|it| it.is_notice()),
                    is_notice: matches!(remark, Some(ledger::Remark::BesideDueTime | ledger::Remark::Displaced)),
                });
            }
        }
    }
}

fn news_of(remark: &ledger::Remark) -> Option<News> {
    match remark {
        ledger::Remark::Timers(..) => Some(News::Undone),
        ledger::Remark::TimersDone => Some(News::AllDone),
        ledger::Remark::TimersDismissed(_) => Some(News::Dismissed),
        _ => None,
    }
}

impl Sim {
    pub fn now(&self) -> UnixMs {
        DAY + self.now_ms as i64
    }

    pub fn observe(&mut self) {
        let now = self.now();
        let Some(observer) = &mut self.observer else { return };
        let ledger = &self.witness.ledger;
        observer.watch_commands(now);
        if observer.story.calls.is_empty() && self.workers.iter().any(|worker| worker.is_leaving()) {
            observer.story.calls.push(Call { at: now.0, ask: Ask::Drain, job: None, times: Ms::MIN..=Ms::MAX });
        }
        if ledger.has_begun() && observer.applied != ledger.applied() {
            let ended = self.witness.history.rows.values().filter(|(index, _)| *index > observer.applied);
            observer.story.ends.extend(ended.map(|(_, run)| ((run.job_id.0, run.scheduled_at.0), now.0)));
            observer.applied = ledger.applied();
            super::policies::check_timers(&observer.ledger, ledger);
            super::policies::check_assignments(&std::mem::replace(&mut observer.ledger, ledger.clone()), ledger);
            observer.watch_jobs(now, ledger);
            observer.watch_messages(now, ledger);
        }
        if self.now_ms >= observer.sends_at_ms {
            observer.sends_at_ms = self.now_ms + SENDS_EVERY_MS;
            self.send_messages();
        }
    }

    /// Closes the messages that collect runs, removes the others, and asks for reminders and for the notices about displaced fires.
    fn send_messages(&mut self) -> Option<()> {
        let at = self.now();
        let ledger = &self.witness.ledger;
        let numbers = |is_open| ledger.messages().filter(|(_, it)| it.is_open == is_open).map(|(number, _)| number).collect();
        let mut commands = Vec::new();
        if ledger.messages().next().is_some() {
            let updates = [NotificationUpdate::Seal { messages: numbers(true) }, NotificationUpdate::Arrived { messages: numbers(false) }];
            commands.extend(updates.map(ledger::Command::Tell));
        }
        commands.extend(
            ledger.notifications().reminders(at).map(|job| ledger::Command::Occurrence(OccurrenceCommand::Remind { at, jobs: vec![job] })),
        );
        let fires = chrono_flow_driver::displaced_fires(ledger);
        if !fires.is_empty() {
            commands.push(ledger::Command::Occurrence(OccurrenceCommand::Displaced { at, fires }));
        }
        let leader = self.leader().filter(|_| !commands.is_empty())?;
        let node = self.controllers[&leader].life.as_ref()?.node.clone();
        self.ask(leader, async move |_, _| drop(node.propose(encode_entry(&commands)).await));
        Some(())
    }
}
