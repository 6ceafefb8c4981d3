//! Starts the job of a `job` target for a message. The message is delivered only when that run has started.
//!
//! Each try has a request id that follows from the message, and the ledger remembers those. So any leader finds the last try, and makes
//! another one only if that was skipped.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use uuid::Uuid;

use crate::notify::{self, Letter, Setback};
use crate::state::shared::EngineState;
use chrono_flow_interface::Requester;
use chrono_flow_ledger::{Command, Ledger, Reply, Request};
use chrono_flow_model::{AuditObject, Cause, JobId, OccurrenceResult, Overlap, RunId, Target, Values, Verdict};

/// After this wait for a busy job or for the start of a run, the target counts as failing. The message stays.
const WAIT_MAX: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(50);

/// The state of the run for a message.
enum Fate {
    Waiting,
    /// It has started, or somebody has cancelled it.
    Handled,
    Dropped(Cause),
}

impl EngineState {
    /// Returns the run for a letter. If it is new, the audit names `requester` and `cause`.
    pub(crate) async fn trigger_for(&self, target: &Target, letter: &Letter, requester: &Requester, cause: &str) -> Result<RunId, Setback> {
        let name = target.job.as_deref().unwrap_or_default();
        let tries = (0..u32::MAX).take_while(|number| self.shared.current().has_made(&ids(letter, *number).0)).count() as u32;
        if let Some((_, last)) = tries.checked_sub(1).map(|number| ids(letter, number))
            && !matches!(self.fate(last).await?, Fate::Dropped(_))
        {
            return Ok(last);
        }

        let (job, _turn) = self.await_free_job(name).await?;
        let checked = self.check_values(job, &Values::new(), false);
        checked.map_err(|error| Setback::away(format!("a target gives no values to the job `{name}`, but {error}")))?;
        let (request, run) = ids(letter, tries);
        let mut commands = vec![Command::Trigger { at: self.clock.wall(), request, job, run, session: None }];
        commands.extend(self.audited(requester, "run_job", AuditObject::Run { job, label: &format!("{name}, for {cause}"), run }));
        commands.push(Command::SetParameters { run, parameters: notify::environment(letter).into_iter().collect() });
        match self.propose_all(commands).await {
            Ok(Reply::Triggered { run, .. }) => Ok(run),
            Ok(_) => Err(Setback::away(format!("the job `{name}` did not start"))),
            Err(error) => Err(Setback::away(error.to_string())),
        }
    }

    pub(crate) async fn await_start(&self, target: &Target, run: RunId) -> Result<(), Setback> {
        let name = target.job.as_deref().unwrap_or_default();
        let until = Instant::now() + WAIT_MAX;
        while Instant::now() < until {
            match self.fate(run).await? {
                Fate::Waiting => sleep(LOOK).await,
                Fate::Handled => return Ok(()),
                Fate::Dropped(cause) => return Err(Setback::away(format!("the run of the job `{name}` {}", cause.words()))),
            }
        }
        Err(Setback::away(format!("the run of the job `{name}` has not started within {} s", WAIT_MAX.as_secs())))
    }

    /// Waits until the job can take a run. No other message starts one as long as the guard lives.
    async fn await_free_job(&self, name: &str) -> Result<(JobId, tokio::sync::MutexGuard<'_, ()>), Setback> {
        let until = Instant::now() + WAIT_MAX;
        while Instant::now() < until {
            let turn = self.volatile.job_targets.lock().await;
            let ledger = self.shared.ledger();
            let job = ledger.job_named(name).ok_or_else(|| Setback::away(format!("there is no job `{name}`")))?.head();
            if is_free(&ledger, job.id, job.overlap) {
                return Ok((job.id, turn));
            }
            drop(turn);
            sleep(LOOK).await;
        }
        Err(Setback::away(format!("the job `{name}` has been busy for {} s, and its `overlap` allows no other run", WAIT_MAX.as_secs())))
    }

    async fn fate(&self, run: RunId) -> Result<Fate, Setback> {
        let live = self.shared.ledger().run(run);
        let row = match live {
            None => self.store.run(run).await.map_err(|error| Setback::away(error.to_string()))?,
            live => live,
        };
        Ok(match row.as_ref().map_or(Verdict::NO_RECORD, Verdict::of_run) {
            Verdict { result: OccurrenceResult::Open, .. } if !self.volatile.runs.has_started(run) => Fate::Waiting,
            Verdict { result, cause: Some(cause), .. } if !result.has_run() && cause != Cause::Requested => Fate::Dropped(cause),
            _ => Fate::Handled,
        })
    }
}

/// The request and the run of a try, counted from 0.
fn ids(letter: &Letter, number: u32) -> (Request, RunId) {
    let id = if number == 0 { letter.id } else { Uuid::new_v5(&letter.id, &number.to_be_bytes()) };
    (Request { id, is_named: true }, RunId::at(letter.at, id.as_u128()))
}

/// Whether `overlap` would neither skip a new run nor let it replace another one.
fn is_free(ledger: &Ledger, job: JobId, overlap: Overlap) -> bool {
    matches!(overlap, Overlap::Allow | Overlap::QueueAll) || !ledger.is_blocked(job, overlap) && ledger.fan_outs_of(job).next().is_none()
}
