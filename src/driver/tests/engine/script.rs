//! The commands of the transcripts.

use std::error::Error;

use chrono_flow_ledger::{Assign, Command as Entry, Forgive, Reply, Request};
use chrono_flow_model::settings::{FOLDER, LOCK};
use chrono_flow_model::{CatchUp, Folder, JobId, JobSpec, Lock, OnWorkerLost, Overlap, Pause, Reason, Retry, RunId, SessionId};
use goldenscript::{Argument, Command, Context, Runner};
use uuid::Uuid;

use super::world::{CLUSTER, DAY, Habit, World, at};

struct Script {
    world: World,
}

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn word<T: serde::de::DeserializeOwned>(text: &str) -> Result<T> {
    Ok(serde_json::from_value(serde_json::Value::String(text.to_owned()))?)
}

/// The first argument without a key.
fn first(command: &Command) -> Result<&str> {
    Ok(command.consume_args().next_pos().ok_or("an argument is missing")?)
}

/// The `key=value` arguments.
fn pairs(command: &Command) -> impl Iterator<Item = (&str, &str)> {
    command.args.iter().filter_map(|argument| match argument {
        Argument::KeyValue(key, value) => Some((key.as_str(), value.as_str())),
        _ => None,
    })
}

/// Applies `key=value` arguments to a job.
fn set(spec: &mut JobSpec, key: &str, value: &str) -> Result<()> {
    match key {
        "schedule" => spec.schedule = Some(value.into()),
        "overlap" => spec.overlap = word::<Overlap>(value)?,
        "catch_up" => spec.catch_up = word::<CatchUp>(value)?,
        "catch_up_max" => spec.catch_up_max = value.parse()?,
        "window" => spec.catch_up_window_s = value.parse()?,
        "selector" => {
            let (label, value) = value.split_once(':').ok_or("label:value")?;
            spec.worker_selector = [(label.to_owned(), value.to_owned())].into();
        }
        "on_lost" => spec.on_worker_lost = word::<OnWorkerLost>(value)?,
        "lost_after" => spec.lost_after_s = value.parse()?,
        "kill_grace" => spec.kill_grace_s = value.parse()?,
        "deadline" => spec.start_deadline_s = value.parse()?,
        "attempts" => spec.retry = Retry { max_attempts: value.parse()?, backoff_s: 2, max_backoff_s: 60 },
        "backoff" => (spec.retry.backoff_s, spec.retry.max_backoff_s) = (value.parse()?, value.parse()?),
        "enabled" => spec.is_enabled = value.parse()?,
        "ends_at" => spec.ends_at = Some(at(value)?),
        "starts_at" => spec.starts_at = Some(at(value)?),
        // Uses the name of the field.
        _ => {
            let mut fields = serde_json::to_value(&*spec)?;
            *fields.get_mut(key).ok_or(format!("no such setting: {key}"))? = serde_json::from_str(value)?;
            *spec = serde_json::from_value(fields)?;
        }
    }
    Ok(())
}

impl Script {
    fn job(&self, name: &str) -> Result<JobId> {
        let found = self.world.specs.values().find(|job| &*job.spec.name == name);
        Ok(found.ok_or(format!("no job {name}"))?.id)
    }

    fn create(&mut self, command: &Command) -> Result<()> {
        let mut spec = JobSpec::new(first(command)?, "* * * * * *", "true");
        let mut habit = Habit { lasts_ms: 100, succeeds: true };
        for (key, value) in pairs(command) {
            match key {
                "lasts" => habit.lasts_ms = (value.parse::<f64>()? * 1000.0) as i64,
                "fails" => habit.succeeds = !value.parse::<bool>()?,
                _ => set(&mut spec, key, value)?,
            }
        }
        self.world.create(spec, habit);
        Ok(())
    }

    fn edit(&mut self, command: &Command) -> Result<()> {
        let id = self.job(first(command)?)?;
        let mut failure = None;
        self.world.edit(id, |spec| {
            for (key, value) in pairs(command) {
                if let Err(error) = set(spec, key, value) {
                    failure = Some(error.to_string());
                }
            }
        });
        failure.map_or(Ok(()), |failure| Err(failure.into()))
    }

    /// `worker up|away|dies|cut|back [NAME] [label=value…]`. NAME' is another process with the same name.
    fn worker(&mut self, command: &Command) -> Result<()> {
        let mut args = command.consume_args();
        let word = args.next_pos().ok_or("a word")?;
        let name: &'static str = args.next_pos().map_or("w", |name| name.to_owned().leak());
        match word {
            "up" => {
                let labels = pairs(command).map(|(label, value)| (label.to_owned(), value.to_owned()));
                if !self.world.worker_up(name, labels.collect()) {
                    self.world.diary.push(format!("         {name} has to wait"));
                }
            }
            "away" => self.world.worker_down(name),
            "dies" => self.world.worker_dies(name),
            "cut" => self.world.workers.get_mut(name).ok_or("no such worker")?.is_cut = true,
            "back" => self.world.workers.get_mut(name).ok_or("no such worker")?.is_cut = false,
            other => return Err(format!("worker {other}?").into()),
        }
        Ok(())
    }

    fn trigger(&mut self, command: &Command) -> Result<()> {
        let job = self.job(first(command)?)?;
        let key = command.consume_args().take_key("key");
        let number = self.world.starts.len() + self.world.diary.len();
        let run = RunId::at(self.world.now, Uuid::new_v5(&CLUSTER.0, &number.to_be_bytes()).as_u128());
        let request = match &key {
            Some(key) => Request { id: Uuid::new_v5(&CLUSTER.0, key.as_bytes()), is_named: true },
            None => Request { id: run.0, is_named: false },
        };
        let replies = self.world.apply(vec![Entry::Trigger { at: self.world.now, request, job, run, session: None }]);
        let replies: Vec<_> = replies.iter().map(|reply| matches!(reply, Reply::Triggered { is_new: true, .. })).collect();
        self.world.diary.push(format!("         new: {replies:?}"));
        Ok(())
    }

    fn cancel(&mut self, command: &Command) -> Result<()> {
        let job = self.job(first(command)?)?;
        let open = self.world.ledger.open_runs_of(job).map(|run| run.id).collect::<Vec<_>>();
        let now = self.world.now;
        for run in open {
            self.world.apply(vec![Entry::Cancel { at: now, run, reason: Reason::Requested }]);
        }
        Ok(())
    }
}

impl Runner for Script {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String> {
        let first = || first(command);
        match command.name.as_str() {
            "at" => self.world.now = at(first()?)?,
            "create" => self.create(command)?,
            "level" => drop(self.world.apply(vec![Entry::Raise { level: first()?.parse()? }])),
            // `pause FOLDER [until=TIME]`, `resume FOLDER`
            "pause" | "resume" => {
                let until = command.consume_args().take_key("until").map(at).transpose()?;
                let pause = (command.name == "pause").then_some(Pause { reason: None, until });
                let request =
                    Request { id: Uuid::new_v5(&CLUSTER.0, format!("{} {}", self.world.now, first()?).as_bytes()), is_named: false };
                let value = Some(serde_json::to_string(&Folder { pause, ..Folder::default() })?.into());
                self.world.apply(vec![Entry::Put { request, kind: FOLDER.name.into(), key: first()?.into(), value }]);
            }
            // `lock NAME`: one run at a time can hold it.
            "lock" => {
                let request = Request { id: Uuid::new_v5(&CLUSTER.0, first()?.as_bytes()), is_named: false };
                let value = Some(serde_json::to_string(&Lock::default())?.into());
                self.world.apply(vec![Entry::Put { request, kind: LOCK.name.into(), key: first()?.into(), value }]);
            }
            "forgive" => {
                let (now, request) = (self.world.now, Request { id: Uuid::new_v4(), is_named: false });
                let until = self.world.ledger.waits_until(now).unwrap_or(now);
                let forgive = Forgive { request, author: "admin".into(), until, times: Some((now, now + 2_000)) };
                let replies = self.world.apply(vec![Entry::ForgiveClock(forgive)]);
                self.world.diary.push(format!("         answer {replies:?}"));
            }
            "edit" => self.edit(command)?,
            "delete" => {
                let job = self.job(first()?)?;
                self.world.delete(job);
            }
            "trigger" => self.trigger(command)?,
            "cancel" => self.cancel(command)?,
            "worker" => self.worker(command)?,
            "workers" => {
                let state = |worker: &super::workers::Worker| if worker.has_session() { "session" } else { "none" };
                return Ok(self.world.workers.iter().map(|(name, worker)| format!("{name}: {}\n", state(worker))).collect());
            }
            "slots" => self.world.set_slots(first()?.parse()?),
            "takeover" => self.world.take_over(),
            "run" => self.world.run_to(at(first()?)?),
            "settle" => self.world.settle(),
            "store" => match first()? {
                "away" => self.world.records_automatically = false,
                "back" => {
                    self.world.records_automatically = true;
                    self.world.record();
                }
                other => return Err(format!("store {other}?").into()),
            },
            "lookahead" => self.world.set_lookahead(first()?.parse::<i64>()? * 1000),
            "unrecorded_max" => self.world.set_unrecorded_max(first()?.parse()?),
            "revokes" => match first()? {
                "wait" => self.world.holds_back_revokes = true,
                "answer" => {
                    self.world.holds_back_revokes = false;
                    self.world.answer_revokes();
                }
                other => return Err(format!("revokes {other}?").into()),
            },
            "stale_decide" => {
                let decide = chrono_flow_ledger::Decide { at: self.world.now, to: self.world.ledger.watermark(), ..Default::default() };
                let replies = self.world.apply(vec![Entry::Decide(decide)]);
                self.world.diary.push(format!("         answer {replies:?}"));
            }
            "assign_to_ended_session" => {
                let runs = self.world.ledger.open_runs().map(|run| Assign { run: run.id, session: SessionId(0), is_late: false }).collect();
                self.world.apply(vec![Entry::Assign { runs }]);
            }
            "watermark" => return Ok(super::world::clock(self.world.ledger.watermark()) + "\n"),
            other => return Err(format!("no such word: {other}").into()),
        }
        let diary = std::mem::take(&mut self.world.diary);
        Ok(diary.into_iter().map(|line| line + "\n").collect())
    }
}

fn play(path: &std::path::Path) {
    let mut script = Script { world: World::new(DAY) };
    goldenscript::run(&mut script, path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
}

#[test]
fn transcripts_do_not_change() {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/engine/scripts");
    let mut paths: Vec<_> = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    assert!(paths.len() >= 8, "the transcripts are missing");
    paths.iter().for_each(|path| play(path));
}
