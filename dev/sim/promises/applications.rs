//! Applications that set timers and call hooks, and the operators of their failures (PROTOCOL M, K7).
//!
//! An application has one call for a key under way. If that gets no answer, it only repeats this call.

use std::collections::BTreeMap;

use chrono_flow_interface::*;
use chrono_flow_model::hooks::{self, CallResult};
use chrono_flow_model::occurrences::repair::RepeatTimers;
use chrono_flow_model::{Job, JobId, TimerEdit, UnixMs, Values};
use chrono_flow_test_support::promises::{Answer, Ask, Edit, Ms, TimerCall};
use serde_json::{from_value, json};

use crate::calendars::any;

use super::observer::TimerCalls;
use super::user::{EVER, User, me};

const HOOK_KEY: &str = "the key that the sender of all hooks has";
/// A controller that has not answered in this time has crashed.
const PATIENCE_MS: Ms = 6_000;

impl User<'_> {
    pub fn use_timers(&mut self, job: Job) -> Option<()> {
        let ledger = self.sim.witness.ledger.clone();
        // Most timers are for roots, and join others.
        let busy = any(&mut self.random, ledger.timers().jobs()).filter(|_| self.random.chance(30));
        let id = busy.unwrap_or(if self.random.chance(90) { ledger.graph().root_of(job.id) } else { job.id });
        self.job = Some(id);
        match self.random.below(100) {
            0..=34 => self.set_timers(id),
            35..=74 => self.follow_up()?,
            75..=90 => self.use_hook(ledger.job(id).filter(|job| job.spec.after.is_empty())?),
            choice => {
                let failing = ledger
                    .occurrences()
                    .jobs_in_trouble()
                    .map(|(job, _)| job)
                    .filter(|job| ledger.occurrences().undone_timers(*job).is_some());
                let job = ledger.graph().root_of(any(&mut self.random, failing)?);
                let me = self.with_key();
                self.job = Some(job);
                if choice < 98 {
                    self.means(Ask::Resume, Ms::MIN..=self.now.0);
                    self.send("POST /jobs/{id}/repeat-timers", async move |engine| {
                        engine.repeat_timers(job, RepeatTimers { unknown: true, ..RepeatTimers::default() }, me).await
                    });
                } else {
                    self.means(Ask::Dismiss, EVER);
                    self.send("POST /jobs/{id}/dismiss-timers", async move |engine| engine.dismiss_timers(job, me).await);
                }
            }
        }
        Some(())
    }

    fn calls(&self) -> TimerCalls {
        self.sim.observer.as_ref().unwrap().timer_calls.clone()
    }

    pub fn call_of(&self, job: JobId, key: String, edit: Edit) -> TimerCall {
        TimerCall { job: job.0, key, edit, is_by_stranger: false, sent: self.now.0, answered: Ms::MAX, answer: Answer::None }
    }

    /// Schedules have even times.
    fn due(&mut self) -> Ms {
        (self.now.0 + self.random.pick(&[-5_000, 0, 1_500, 3_000, 5_000, 9_000]) + self.random.below(1_000) as i64) | 1
    }

    fn values_for(&mut self, job: JobId) -> Values {
        let declared = self.sim.witness.ledger.job(job).map(|job| job.spec.parameters).unwrap_or_default();
        let mut values = self.values();
        values.retain(|name, _| declared.contains_key(name) || self.random.chance(10));
        values
    }

    /// Some timers of a batch share their time.
    fn set_timers(&mut self, job: JobId) {
        let mut due = self.due();
        let mut batch = Vec::new();
        for place in 0..self.random.pick(&[1, 1, 2, 3]) {
            due = if self.random.chance(30) { due } else { self.due() };
            let key = format!("timer {}", self.calls().lock().unwrap().len() + place);
            batch.push((self.call_of(job, key, Edit::Set(due)), self.values_for(job)));
        }
        self.send_edits(job, batch);
    }

    /// Repeats the last call for a recent key, or replaces or deletes its timer.
    fn follow_up(&mut self) -> Option<()> {
        let calls = self.calls().lock().unwrap().clone();
        let recent = calls.iter().skip(calls.len().saturating_sub(self.random.pick(&[4, 20]))).filter(|(call, _)| !call.is_by_stranger);
        let lasts = BTreeMap::from_iter(recent.map(|it| (&it.0.key, it))).into_values();
        let (last, values) = any(&mut self.random, lasts.filter(|(it, _)| it.answered.min(it.sent + PATIENCE_MS) < self.now.0))?.clone();
        let is_unsure = calls.iter().any(|(it, _)| it.key == last.key && it.answer == Answer::None);
        let job = JobId(last.job);
        let again = self.call_of(job, last.key, last.edit);
        self.job = Some(job);
        let next = match self.random.below(10) {
            _ if matches!(last.edit, Edit::Deliver(_)) => {
                self.deliver(job, again.key);
                return Some(());
            }
            choice if choice < 3 || is_unsure => (again, values),
            3..=5 => {
                let edit = Some(Edit::Set(self.due())).filter(|edit| calls.iter().all(|(it, _)| it.edit != *edit))?;
                (TimerCall { edit, ..again }, self.values_for(job))
            }
            choice => (TimerCall { edit: Edit::Delete, is_by_stranger: choice == 9, ..again }, Values::new()),
        };
        self.send_edits(job, vec![next]);
        Some(())
    }

    pub fn send_edits(&mut self, job: JobId, batch: Vec<(TimerCall, Values)>) {
        let route = match &batch[..] {
            [(TimerCall { edit: Edit::Delete, .. }, _)] => "DELETE /jobs/{id}/timers/{key}",
            [_] => "PUT /jobs/{id}/timers/{key}",
            _ => "POST /jobs/{id}/timers",
        };
        let owner = if batch[0].0.is_by_stranger { "stranger" } else { "application" };
        let edits = Vec::from_iter(batch.iter().cloned().map(|(TimerCall { key, edit, .. }, parameters)| match edit {
            Edit::Set(at) => TimerEdit::Set { key, at: UnixMs(at), parameters },
            _ => TimerEdit::Delete { key },
        }));
        if self.sim.witness.ledger.job(job).is_some_and(|job| !job.spec.after.is_empty()) {
            for due in batch.iter().filter_map(|(call, _)| call.edit.due()) {
                self.means(Ask::RunAlone, due..=due);
                self.sim.observer.as_mut().unwrap().story.calls.extend(self.call.take());
            }
        }
        let count = batch.len();
        let answer = self.note(batch);
        self.send(route, async move |engine| {
            let results = engine.edit_timers(job, edits, owner.into(), false).await;
            (0..count).for_each(|place| answer(place, answer_of(results.as_ref().and_then(|all| all[place].as_ref())), None));
            results
        });
    }

    /// Returns the function that notes the answer to one of these calls, with the due time of a delivery.
    fn note(&mut self, batch: Vec<(TimerCall, Values)>) -> impl Fn(usize, Answer, Option<Ms>) + use<> {
        let calls = self.calls();
        let first = calls.lock().unwrap().len();
        let sent = tokio::time::Instant::now();
        calls.lock().unwrap().extend(batch);
        move |place, answer, due| {
            let call = &mut calls.lock().unwrap()[first + place].0;
            call.answered = call.sent + sent.elapsed().as_millis() as Ms;
            call.answer = answer;
            call.edit = due.map_or(call.edit, |due| Edit::Deliver(Some(due)));
        }
    }

    fn use_hook(&mut self, Job { id, spec, .. }: Job) {
        let name = format!("hook-{id}");
        let life = self.sim.controllers[&self.controller].life.as_ref();
        let exists = life.is_some_and(|life| life.engine.hook(&name, &|_| true).is_some());
        match self.random.below(12) {
            choice if choice == 0 || !exists => {
                let parameters = if spec.parameters.contains_key("A") { json!({"A": "/a"}) } else { json!({}) };
                let hook = from_value(json!({"job": spec.name, "parameters": parameters})).unwrap();
                self.send("PUT /hooks/{name}", async move |engine| engine.set_hook(&name, hook, id, Some(HOOK_KEY), me()).await);
            }
            1 => self.send("POST /hook-keys/{name}", async move |engine| engine.set_hook_key(&name, HOOK_KEY, me()).await),
            2 => self.send("DELETE /hooks/{name}", async move |engine| engine.delete_hook(&name, me()).await),
            _ => {
                let key = format!("{name} {}", self.calls().lock().unwrap().len());
                self.deliver(id, key);
            }
        }
    }

    /// The key of a delivery is the name of its hook, and its id.
    fn deliver(&mut self, job: JobId, key: String) {
        let answer = self.note(vec![(self.call_of(job, key.clone(), Edit::Deliver(None)), Values::new())]);
        self.send("POST /hooks/{name}", async move |engine| {
            let (hook, id) = key.split_once(' ').unwrap();
            let headers = vec![("idempotency-key".into(), id.into())];
            let result =
                engine.call_hook(hook, &hooks::Call { headers, key: Some(HOOK_KEY.into()), body: br#"{"a": "by hand"}"#.into() }).await;
            let due = result.as_ref().ok().and_then(|it| it.run_id).map(|run| run.instant().0);
            match result.as_ref().map_or_else(|refused| refused.result, |it| it.result) {
                CallResult::Accepted => answer(0, Answer::Created, due),
                CallResult::Repeated => answer(0, Answer::Repeated, due),
                CallResult::Unavailable => answer(0, Answer::None, None),
                _ => answer(0, Answer::Refused, None),
            }
            result.map_err(|refused| EngineError::Conflict(refused.reason))
        });
    }
}

fn answer_of(result: Result<&TimerEdited, &EngineError>) -> Answer {
    match result {
        Ok(TimerEdited::Created) => Answer::Created,
        Ok(TimerEdited::Replaced | TimerEdited::Deleted) => Answer::Changed,
        Ok(TimerEdited::Repeated) => Answer::Repeated,
        Err(EngineError::NoLeader(_) | EngineError::Unavailable(_)) => Answer::None,
        Err(EngineError::Flow(error)) if error.code == "too_late" => Answer::TooLate,
        Err(_) => Answer::Refused,
    }
}
