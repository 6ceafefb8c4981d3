//! The containers of a simulated worker (PROTOCOL E8, E9). The run table, the recovery and the `Course` of each container are the agent's.
//! This file stands in for the tasks that connect them with the back end, and for the files with the notes.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono_flow_agent::containers::course::{Course, Events, Limits, Stop};
use chrono_flow_agent::recover::Past;
use chrono_flow_agent::runs::{Action, ContainerEnd, ContainerEvent, ContainerStage, KeptContainer, Launch, Now, Runs, Token};
use chrono_flow_model::{Accounts, RunId, UnixMs, Values};

use crate::random::Random;

use super::backend::{Backend, Name};
use super::{Event, captured};

#[derive(Default)]
pub struct Containers {
    /// None in histories without containers.
    pub accounts: Option<Accounts>,
    pub backend: Backend,
    /// They are synced, so only the loss of the data directory removes them.
    pub notes: BTreeMap<Name, Note>,
    tasks: BTreeMap<RunId, Task>,
    permit_end_us: i64,
}

pub struct Note {
    launch: Arc<Launch>,
    kept: KeptContainer,
    events: Events,
}

struct Task {
    name: Name,
    /// Set when the run has its turn.
    token: Option<Token>,
    stop: Option<Stop>,
    phase: Phase,
    told_wait: Option<String>,
}

enum Phase {
    Pulling {
        until_us: i64,
    },
    /// The clock of the course never jumps. It showed `boot` when the machine started.
    Watching {
        course: Box<Course>,
        boot: UnixMs,
        has_told_start: bool,
    },
    Ended,
}

impl Containers {
    pub fn lose_worker(&mut self) {
        self.tasks.clear();
        self.permit_end_us = 0;
    }

    pub fn take_over(&mut self, past: &mut Past, runs: &mut Runs, now: Now) {
        for (name, note) in &self.notes {
            let Some((token, _)) = past.take_over_container(now, &note.kept, runs) else { continue };
            let phase = note.watch(now, &self.backend);
            self.tasks.insert(name.0, Task { name: *name, token: Some(token), stop: None, phase, told_wait: None });
        }
    }

    /// Returns the action unless it is only for a container.
    pub fn perform(&mut self, now: Now, action: Action, random: &mut Random) -> Option<Action> {
        match &action {
            Action::Prepare { launch, epoch } => {
                let name = (launch.run, *epoch);
                let events = Events::due_at(now.wall());
                self.notes.insert(name, Note { launch: launch.clone(), kept: KeptContainer::of(launch, *epoch), events });
                self.backend.create(name, launch.clone(), random);
                let phase = Phase::Pulling { until_us: now.boot_us + if random.chance(10) { 4_000_000 } else { 0 } };
                self.tasks.insert(launch.run, Task { name, token: None, stop: None, phase, told_wait: None });
            }
            Action::Unprepare { run } => drop(self.tasks.remove(run)),
            Action::Forget(ended) => drop(self.tasks.remove(&ended.run)),
            Action::SetLease { permit_end_us, .. } => self.permit_end_us = *permit_end_us,
            Action::ReportEnded(ended) | Action::ReportAgain(ended) if self.may_have_started((ended.run, ended.epoch)) => {
                self.backend.check_end(now, (ended.run, ended.epoch));
            }
            Action::Spawn { token, launch, .. } if let Some(accounts) = &self.accounts => {
                let has_containers = accounts.containers.is_some();
                let fits = if launch.spec.container.is_some() { has_containers } else { !has_containers || !accounts.rules.is_empty() };
                check!(RightKindOfWorker, fits, "run {} has come to a worker with {accounts:?}", launch.run);
                if launch.spec.container.is_some() {
                    self.tasks.get_mut(&launch.run).expect("it was prepared").token = Some(*token);
                    return None;
                }
            }
            Action::Stop { token, grace_ms, why } if let Some(task) = self.tasks.values_mut().find(|it| it.token == Some(*token)) => {
                task.stop = Some(Stop { why: task.stop.map_or(*why, |first| first.why), grace_ms: *grace_ms });
                return None;
            }
            _ => {}
        }
        Some(action)
    }

    fn may_have_started(&self, name: Name) -> bool {
        self.notes.get(&name).is_some_and(|note| note.kept.stage == ContainerStage::Starting)
    }

    pub fn turn(&mut self, now: Now, runs: &mut Runs, random: &mut Random, events: &mut Vec<Event>) {
        self.sweep(now);
        // Each has a watch of its own, so it sees a back end that responds before the next start silences that again.
        for task in self.tasks.values_mut() {
            if let Phase::Watching { course, boot, .. } = &mut task.phase {
                course.see(*boot + now.boot_us / 1_000, self.backend.state(now, task.name));
            }
        }
        let may_start = now.boot_us < self.permit_end_us && self.backend.responds(now);
        for task in self.tasks.values_mut() {
            let Some((token, note)) = task.token.zip(self.notes.get_mut(&task.name)) else { continue };
            let news = match task.phase {
                Phase::Pulling { .. } if let Some(stop) = task.stop => Some(task.end(ContainerEnd::stopped(now.wall(), stop.why))),
                Phase::Pulling { .. } if let Some((why, event)) = refusal(self.accounts.as_ref(), &note.launch) => {
                    events.push(event);
                    Some(task.end(ContainerEnd::failed(now.wall(), why)))
                }
                Phase::Pulling { until_us } if now.boot_us < until_us || !may_start => task.waits(Some("pulling the image".into())),
                Phase::Pulling { .. } => {
                    note.kept.stage = ContainerStage::Starting;
                    note.events.due_at = now.wall();
                    self.backend.start(now, task.name, random);
                    events.extend(self.backend.run(now, random).into_iter().map(Event::Started));
                    task.phase = note.watch(now, &self.backend);
                    None
                }
                Phase::Watching { .. } | Phase::Ended => task.follow(now, note, &mut self.backend, random),
            };
            if matches!(news, Some(ContainerEvent::Ended(_))) {
                runs.captured(token, captured(Some(note.launch.clone())));
            }
            news.into_iter().for_each(|event| runs.container_event(now, token, event));
        }
    }

    /// Removes the containers without a task, and those that were given up.
    fn sweep(&mut self, now: Now) {
        if !self.backend.responds(now) {
            return;
        }
        let is_needed = |name: &Name| self.tasks.get(&name.0).is_some_and(|task| task.name == *name);
        self.notes.retain(|name, note| is_needed(name) && note.kept.stage != ContainerStage::Over);
        for name in Vec::from_iter(self.backend.containers.keys().copied().filter(|name| !self.notes.contains_key(name))) {
            self.backend.remove(name);
        }
    }
}

fn refusal(accounts: Option<&Accounts>, launch: &Arc<Launch>) -> Option<(String, Event)> {
    let of_rules = accounts?.check_containers(&launch.spec).err().map(|why| (why, Event::NotAllowed(launch.clone())));
    of_rules.or_else(|| Some((launch.spec.declared().check(&Values::new()).err()?.to_string(), Event::Refused(launch.clone()))))
}

impl Note {
    fn watch(&self, now: Now, backend: &Backend) -> Phase {
        let job = &self.launch.spec;
        let limits = Limits {
            start_s: 600,
            timeout_s: job.timeout_s,
            kill_grace_s: job.kill_grace_s,
            lost_after_s: job.lost_after_s,
            stops_directly: true,
        };
        let course = Course::new(now.wall(), self.events.clone(), limits, backend.state(now, (self.kept.run, self.kept.epoch)));
        Phase::Watching { course: Box::new(course), boot: now.wall() - now.boot_us / 1_000, has_told_start: false }
    }
}

impl Task {
    fn follow(&mut self, now: Now, note: &mut Note, backend: &mut Backend, random: &mut Random) -> Option<ContainerEvent> {
        let Phase::Watching { course, boot, has_told_start } = &mut self.phase else { return None };
        let at = *boot + now.boot_us / 1_000;
        course.see(at, backend.state(now, self.name));
        if let Some(started_at) = course.events.started_at.filter(|_| !std::mem::replace(has_told_start, true)) {
            return Some(ContainerEvent::Started(started_at));
        }
        if let Some(call) = course.decide(at, self.stop) {
            backend.call(now, self.name, call, random);
            course.done(call);
        }
        note.events = course.events.clone();
        if !course.is_over(at) {
            let wait = course.wait(at);
            return self.waits(wait);
        }
        backend.check_end(now, self.name);
        if !course.has_proof() {
            note.kept.stage = ContainerStage::Over;
        }
        let end = course.end(at, Some(&[]));
        Some(self.end(end))
    }

    fn waits(&mut self, why: Option<String>) -> Option<ContainerEvent> {
        (std::mem::replace(&mut self.told_wait, why.clone()) != why).then_some(ContainerEvent::Waits(why))
    }

    fn end(&mut self, end: ContainerEnd) -> ContainerEvent {
        self.phase = Phase::Ended;
        ContainerEvent::Ended(end)
    }
}
