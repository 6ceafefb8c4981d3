//! Turns a change of a job into commands, and their reply into its result.

use std::time::Duration;

use tokio::time::Instant;

use crate::requests::flows::refusals::{Subject, refusal};
use crate::requests::timers::parameter_edit::ParameterEdit;
use crate::state::shared::{EngineHandle, EngineState};
use chrono_flow_engine::query::search;
use chrono_flow_interface::{Changed, EngineError, JobChange, JobsApi, Requester};
use chrono_flow_ledger::{Change, Command, Definition, Ledger, PackedJob, Reply, Write, Written};
use chrono_flow_model::jobs::namer::Namer;
use chrono_flow_model::level::FLOWS;
use chrono_flow_model::{JobId, UnixMs};

/// How long a pause or a deletion waits for workers to confirm that pending runs won't start (PROTOCOL B5).
const PROOF_WAIT: Duration = Duration::from_secs(1);
const PROOF_LOOK: Duration = Duration::from_millis(5);

/// A change that has passed the checks of this controller.
pub struct Prepared {
    name: String,
    subject: Subject,
    takes_back: bool,
    /// The change, and its record for the audit.
    pub commands: Vec<Command>,
}

impl EngineHandle {
    pub(crate) async fn change_job(&self, change: JobChange, requester: Requester) -> Result<Changed, EngineError> {
        let Some(edit) = ParameterEdit::of(&self.inner.shared.current(), &change).filter(|_| !self.is_repeated(&requester)) else {
            return self.change_job_unchecked(change, requester).await;
        };
        let mut prepared = self.prepare(change, requester).await?;
        let reply = self.inner.propose_beside_timers(edit, std::mem::take(&mut prepared.commands)).await?;
        self.finish(prepared, reply).await
    }

    /// Does not look at the parameters of timers.
    pub(crate) async fn change_job_unchecked(&self, change: JobChange, requester: Requester) -> Result<Changed, EngineError> {
        let mut prepared = self.prepare(change, requester).await?;
        let reply = self.inner.propose_all(std::mem::take(&mut prepared.commands)).await?;
        self.finish(prepared, reply).await
    }

    pub(super) async fn prepare(&self, change: JobChange, requester: Requester) -> Result<Prepared, EngineError> {
        let (name, subject) = match &change {
            JobChange::Create(spec) | JobChange::PutByName { spec, .. } | JobChange::Replace { spec, .. } => {
                let (after, needs, locks) = (spec.after.clone(), spec.needs.clone(), spec.locks.clone());
                (spec.name.to_string(), Subject { after, needs, locks, calendar: spec.calendar.clone(), ..Subject::default() })
            }
            JobChange::Delete { id, .. } | JobChange::ForceDelete { id, .. } => (String::new(), Subject { job: *id, ..Subject::default() }),
        };
        if let JobChange::Create(spec) | JobChange::PutByName { spec, .. } | JobChange::Replace { spec, .. } = &change {
            let old = |ledger: &Ledger| match &change {
                JobChange::Replace { id, .. } => ledger.job(*id)?.spec.notify.to,
                _ => ledger.job_named(&spec.name)?.unpack().spec.notify.to,
            };
            self.inner.check_targets(Namer::Job(spec.name.clone()), spec.notify.to.as_deref(), old).await?;
        }
        let request = self.inner.request(&requester);
        let action = match &change {
            JobChange::Create(_) => "create_job",
            JobChange::Replace { .. } => "change_job",
            JobChange::PutByName { .. } => "put_job",
            JobChange::Delete { .. } | JobChange::ForceDelete { .. } => "delete_job",
        };
        let audit = requester.clone();
        let change = self.inner.defined(change).map_err(|error| EngineError::Conflict(format!("can't save the job: {error}")))?;
        let takes_back = !change.may_fire();
        let write =
            Write { request, author: requester.author.into(), at: self.inner.clock.wall(), beyond: UnixMs::MIN, change, missed: None };
        let commands = [Command::Write(write)].into_iter().chain(self.inner.audited(&audit, action, String::new()));
        Ok(Prepared { name, subject, takes_back, commands: commands.collect() })
    }

    pub(super) async fn finish(&self, Prepared { name, subject, takes_back, .. }: Prepared, reply: Reply) -> Result<Changed, EngineError> {
        let written = match reply {
            Reply::Written(written) => written,
            Reply::NoSuchJob => return Err(EngineError::NoSuchJob),
            Reply::Stale { current } => return Err(EngineError::Stale { current }),
            Reply::NameTaken { by } => return Err(EngineError::NameTaken { name, by }),
            Reply::Unfit(unfit) => return Err(refusal(&self.inner.shared.current(), unfit, &Subject { name, ..subject }).into()),
            Reply::Full => {
                return Err(EngineError::Busy("all jobs together have reached their size limit. Delete some, or make them smaller".into()));
            }
            other => return Err(EngineError::Unavailable(format!("unexpected response from the leader: {other:?}"))),
        };
        let pending = if takes_back { self.proved(written.job).await } else { self.pending(written.job) };
        let Written { job, effective_from, is_new, .. } = written;
        let ledger = self.inner.shared.current();
        Ok(Changed { job: ledger.packed_job(job).map(|job| search::as_it_fires(&ledger, job)), effective_from, is_new, pending })
    }

    async fn proved(&self, job: JobId) -> u32 {
        let until = Instant::now() + PROOF_WAIT;
        loop {
            let pending = self.pending(job);
            if pending == 0 || Instant::now() >= until {
                return pending;
            }
            tokio::time::sleep(PROOF_LOOK).await;
        }
    }
}

impl EngineState {
    fn defined(&self, change: JobChange) -> Result<Change, serde_json::Error> {
        let ledger = self.shared.current();
        let replaced = |job: Option<&PackedJob>| job.map(PackedJob::text);
        Ok(match change {
            JobChange::Create(spec) => Change::Create(Definition::of(&spec, None)?),
            JobChange::Replace { id, expected, spec } => {
                let definition = Definition::of(&spec, replaced(ledger.packed_job(id)).as_ref())?;
                Change::Replace { job: id, expected, definition }
            }
            JobChange::PutByName { expected, spec } => {
                let definition = Definition::of(&spec, replaced(ledger.job_named(&spec.name)).as_ref())?;
                Change::PutByName { expected, definition }
            }
            JobChange::ForceDelete { id, expected } if ledger.level() >= FLOWS => Change::ForceDelete { job: id, expected },
            JobChange::Delete { id, expected } | JobChange::ForceDelete { id, expected } => Change::Delete { job: id, expected },
        })
    }
}
