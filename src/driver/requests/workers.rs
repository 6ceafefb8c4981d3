//! Drains, labels, forgets, invites, admits and revokes workers. All of this is in the ledger, so it works without the database.

use std::collections::BTreeMap;

use async_trait::async_trait;
use rustix::rand::{GetRandomFlags, getrandom};

use crate::state::members::IN_PROCESS;
use crate::state::shared::{CREDENTIAL_LOOKUPS_MAX, EngineHandle, EngineState};
use chrono_flow_engine::leases::spared_beats;
use chrono_flow_engine::placement;
use chrono_flow_engine::query::refusals;
use chrono_flow_interface::{ClockApi, EngineError, Requester, WorkersApi};
use chrono_flow_ledger::{Command, Ledger, Reply};
use chrono_flow_model::level;
use chrono_flow_model::rights::invitation;
use chrono_flow_model::settings::{DRAINED, INVITATION, INVITED_WORKER, REFUSED, REVOKED, WORKER_LABELS};
use chrono_flow_model::time::{DAY_MS, SECOND_MS};
use chrono_flow_model::worker::{LabelChange, OWN_WORKER, RefusalCause};
use chrono_flow_model::{Invitation, InvitedWorker, JobSpec, NotInvited, Warning, WorkerId, WorkerInfo, limits};
use chrono_flow_platform::tls::authority::Authority;
use chrono_flow_rpc::offers::Standing;
use chrono_flow_rpc::services::wire::{OpenSession, Refusal};

/// Maximum number of invitations.
const INVITATIONS_MAX: usize = 1_000;
/// Maximum number of expired invitations to delete at once.
const FORGOTTEN_MAX: usize = 50;
/// How long an expired invitation is kept, so that a worker that shows it learns why it is refused.
const KEPT_MS: i64 = 7 * DAY_MS;

#[async_trait]
impl WorkersApi for EngineHandle {
    fn workers(&self) -> Vec<WorkerInfo> {
        self.inner.workers(&self.inner.shared.current())
    }

    fn container_warning(&self, job: &JobSpec) -> Option<Warning> {
        placement::container_warning(&self.inner.shared.current(), job)
    }

    async fn drain_worker(&self, worker: WorkerId, is_drained: bool, requester: Requester) -> Result<(), EngineError> {
        if !self.workers().iter().any(|known| known.id == worker) {
            return Err(EngineError::NoSuchWorker);
        }
        let audit = self.inner.audited(&requester, DRAINED.writer.action(is_drained), worker.0.clone());
        // With the index, a later session shows that the worker was restarted.
        let index = is_drained.then(|| self.inner.shared.current().applied());
        let put = self.inner.put(DRAINED, &worker.0, index.as_ref(), &Requester::default())?;
        self.inner.propose_all([put].into_iter().chain(audit).collect()).await.map(drop)
    }

    async fn label_worker(&self, worker: WorkerId, change: LabelChange, requester: Requester) -> Result<(), EngineError> {
        self.inner.catch_up().await;
        let ledger = self.inner.shared.ledger();
        if !self.inner.workers(&ledger).iter().any(|known| known.id == worker) {
            return Err(EngineError::NoSuchWorker);
        }
        let session = ledger.sessions().chain(ledger.ended_sessions()).find(|session| session.worker == worker);
        let before = ledger.label_overrides(&worker);
        let after = change.applied_to(before.clone(), |name| session.is_some_and(|session| session.labels.contains_key(name)));
        if after.len() > limits::LABELS_MAX {
            return Err(EngineError::Conflict(format!("you can change up to {} labels of a worker. Remove some", limits::LABELS_MAX)));
        }
        // Each label is a setting of its own, so that two admins don't undo each other's changes.
        let gone = before.keys().filter(|name| !after.contains_key(*name)).map(|name| (name, None));
        let changed = after.iter().filter(|(name, value)| before.get(*name) != Some(*value)).map(|(name, value)| (name, Some(value)));
        let put = |(name, value)| self.inner.put(WORKER_LABELS, &format!("{worker}/{name}"), value, &Requester::default());
        let mut commands = gone.chain(changed).map(put).collect::<Result<Vec<_>, _>>()?;
        if commands.is_empty() {
            return Ok(());
        }
        commands.extend(self.inner.audited(&requester, WORKER_LABELS.writer.action(true), worker.0));
        self.inner.keep(commands).await
    }

    async fn forget_worker(&self, worker: WorkerId, requester: Requester) -> Result<(), EngineError> {
        // An invited worker is still known when its session is long gone.
        let is_invited = self.inner.shared.current().invited_worker(&worker).is_some_and(|invited| invited.key.is_some());
        if !is_invited && !self.workers().iter().any(|known| known.id == worker) {
            return Err(EngineError::NoSuchWorker);
        }
        let name = worker.0.clone();
        if let Some(left_ms) = self.inner.volatile.workers.kept_ms(&self.inner.shared.current(), &worker, self.inner.clock.boot_ms()) {
            let left_s = left_ms / SECOND_MS + 1;
            let why = if self.inner.shared.current().sessions().any(|session| session.worker == worker) {
                format!("worker {name} may still be running. Stop it. Its commands can then go on for {left_s} s (--keep-runs-s)")
            } else {
                format!("commands of worker {name} may still be running (--keep-runs-s). If it has stopped, try again in {left_s} s")
            };
            return Err(EngineError::Conflict(why));
        }
        let audit = self.inner.audited(&requester, "forget_worker", name.clone());
        let forget = Command::ForgetWorker { at: self.inner.clock.wall(), worker, author: requester.author.into() };
        match self.inner.propose_all([forget].into_iter().chain(audit).chain([self.inner.unset(REFUSED, &name)]).collect()).await? {
            Reply::Refused => {
                let why = format!("worker {name} may still be running. Stop it, and try again after 20 s");
                Err(EngineError::Conflict(why))
            }
            _ => Ok(()),
        }
    }

    /// The text of the invitation is not stored.
    async fn invite_worker(&self, mut invitation: Invitation, requester: Requester) -> Result<String, EngineError> {
        let now = self.checked_now().await?;
        let authority = self.inner.authority().map_err(|why| EngineError::Conflict(why.into()))?;
        if self.inner.peers.own_address().is_some() && *invitation.worker == *OWN_WORKER {
            return Err(EngineError::Conflict(format!("`{OWN_WORKER}` is the name of this server's own worker. Choose another name")));
        }
        match self.inner.needs_stays() {
            Ok(()) => invitation.authority = Some(hex::encode(authority).into()),
            Err(error) if invitation.stay.is_some() => return Err(error),
            Err(_) => {}
        }
        let mut random = [0; invitation::SECRET_BYTES];
        let unwritable = |error: &dyn std::fmt::Display| EngineError::Conflict(format!("can't create the invitation: {error}"));
        // Up to 256 bytes are never a partial read (getrandom(2)).
        getrandom(&mut random, GetRandomFlags::empty()).map_err(|error| unwritable(&error))?;
        let text = invitation::write(random, &authority);
        let hash = invitation::read(&text).ok_or_else(|| unwritable(&"it can't be read"))?.hash();
        let mut commands = vec![self.inner.put(INVITATION, &hash, Some(&invitation), &Requester::default())?];
        commands.extend(self.inner.audited(&requester, INVITATION.writer.action(true), invitation.worker.to_string()));
        let ledger = self.inner.shared.ledger();
        let now = now.min(self.inner.volatile.clocks.steady(&self.inner.clock));
        let (over, valid): (Vec<_>, Vec<_>) = ledger.invitations().partition(|(_, invitation)| now.since(invitation.expires_at) > KEPT_MS);
        if valid.len() >= INVITATIONS_MAX {
            return Err(EngineError::Conflict(format!("there are already {INVITATIONS_MAX} invitations, which is the limit. Revoke some")));
        }
        commands.extend(over.iter().take(FORGOTTEN_MAX).map(|(hash, _)| self.inner.unset(INVITATION, hash)));
        self.inner.keep(commands).await?;
        // An older controller can't reach a worker that only dials out.
        let is_enough = self.inner.shared.current().level() >= level::WORKERS_DIAL_OUT;
        let directions = invitation::Directions { worker: invitation.worker.into(), controllers: self.inner.controllers() };
        Ok(if is_enough { directions.added_to(&text) } else { text })
    }

    fn invitations(&self) -> Vec<(Invitation, Vec<WorkerId>)> {
        self.inner.shared.current().invitations_with_workers()
    }

    fn authorities(&self) -> Vec<String> {
        let secret = self.inner.peers.secret().filter(|_| self.inner.authority().is_ok());
        let secrets = secret.iter().flat_map(|secret| [secret.bytes()].into_iter().chain(secret.old()));
        secrets.map(|secret| hex::encode(Authority::of_nodes(secret).key())).collect()
    }

    async fn revoke_only_worker(&self, worker: WorkerId, requester: Requester) -> Result<(), EngineError> {
        self.inner.needs_stays()?;
        if worker.0.ends_with('*') {
            return Err(EngineError::Conflict(format!("`{worker}` names an invitation. To keep it, name one of its workers")));
        }
        self.revoke(worker, SharedInvitation::Keep, requester).await
    }

    async fn revoke_worker(&self, worker: WorkerId, requester: Requester) -> Result<(), EngineError> {
        self.revoke(worker, SharedInvitation::Revoke, requester).await
    }
}

#[derive(Clone, Copy, PartialEq)]
enum SharedInvitation {
    Keep,
    Revoke,
}

impl EngineHandle {
    /// Revokes a worker, and deletes the invitations for its name.
    async fn revoke(&self, worker: WorkerId, shared: SharedInvitation, requester: Requester) -> Result<(), EngineError> {
        let ledger = self.inner.shared.ledger();
        let invited = ledger.invited_worker(&worker);
        let is_void = |(hash, invitation): &(&str, Invitation)| {
            let has_joined_by_it = invited.as_ref().is_some_and(|invited| *invited.invitation == **hash);
            *invitation.worker == *worker.0 || has_joined_by_it && shared == SharedInvitation::Revoke
        };
        let hashes: Vec<&str> = ledger.invitations().filter(is_void).take(FORGOTTEN_MAX).map(|(hash, _)| hash).collect();
        let mut commands: Vec<Command> = hashes.iter().map(|hash| self.inner.unset(INVITATION, hash)).collect();
        if !hashes.is_empty() {
            commands.push(self.inner.put(REVOKED, "", Some(&refusals::with_revoked(&ledger, &hashes)), &Requester::default())?);
        }
        if let Some(invited) = &invited {
            let revoked = InvitedWorker { key: None, ..invited.clone() };
            commands.insert(0, self.inner.put(INVITED_WORKER, &worker.0, Some(&revoked), &Requester::default())?);
        }
        if commands.is_empty() {
            let is_there = ledger.sessions().any(|session| session.worker == worker);
            let why = format!("worker {worker} has no invitation, because it uses the cluster secret. To remove it, replace the secret");
            return Err(if is_there { EngineError::Conflict(why) } else { EngineError::NoSuchWorker });
        }
        // The next machine with this name must not inherit them.
        let labels = ledger.label_overrides(&worker).into_keys().filter(|_| invited.is_some());
        let labels: Vec<Command> = labels.map(|name| self.inner.unset(WORKER_LABELS, &format!("{worker}/{name}"))).collect();
        if !labels.is_empty() {
            self.inner.keep(labels).await?;
        }
        if let Some(audit) = self.inner.audited(&requester, INVITATION.writer.action(false), worker.0) {
            commands.insert(1, audit);
        }
        self.inner.propose_all(commands).await.map(drop)
    }
}

impl EngineState {
    pub fn workers(&self, ledger: &Ledger) -> Vec<WorkerInfo> {
        self.volatile.workers.list_with_refused(ledger, self.is_led(), self.clock.wall(), self.clock.boot_ms())
    }

    fn needs_stays(&self) -> Result<(), EngineError> {
        let is_enough = self.shared.current().level() >= level::STAYS;
        is_enough.then_some(()).ok_or_else(|| EngineError::Conflict("this needs a newer version on all controllers. Upgrade them".into()))
    }

    /// The key that an invitation names, or the reason why this server can't invite workers.
    pub fn authority(&self) -> Result<[u8; 32], &'static str> {
        self.peers.authority().ok_or_else(|| match self.shared.status().members.iter().any(|member| member.address == IN_PROCESS) {
            true => "this server runs in one process, and does not listen for workers. Start it with `--rpc-listen 0.0.0.0:12000`",
            false => "invitations need a cluster with a cluster secret, and don't work with `--rpc-cert-file`",
        })
    }

    /// The addresses at which workers reach the controllers.
    pub fn controllers(&self) -> Vec<String> {
        let mut members = self.shared.with_status(|status| Vec::from_iter(status.members.iter().map(|member| member.address.clone())));
        members.retain(|address| address != IN_PROCESS);
        members.extend(self.peers.own_address());
        members
    }
}

impl EngineHandle {
    /// Admits a worker that shows an invitation. Idempotent, in case the worker misses the answer.
    pub async fn join(&self, worker: &WorkerId, key: &str, invitation: &str) -> Result<(), Refusal> {
        self.inner.admits_workers()?;
        let Some(parts) = invitation::read(invitation) else {
            return Err(Refusal::Conflict("this is not a valid invitation. Check that you have copied all of it".into()));
        };
        let hash = parts.hash();
        if self.inner.shared.current().invitation(&hash).is_none() {
            // Another controller may just have created it. Limited, because anybody can send an invitation id.
            let Ok(_place) = self.inner.reads.credential_lookups.try_acquire() else {
                return Err(Refusal::Busy { what: format!("{CREDENTIAL_LOOKUPS_MAX} unknown invitations are already being checked") });
            };
            if !self.inner.catch_up().await && self.inner.shared.current().invitation(&hash).is_none() {
                return Err(Refusal::Busy { what: "the controller can't check invitations now".into() });
            }
        }
        let at = self.checked_now().await.map_err(|error| self.refusal(error))?;
        let may_join = || {
            let ledger = self.inner.shared.ledger();
            let Err(why) = ledger.may_join(at, &hash, worker, key) else { return Ok(()) };
            if refusals::knows_invitation(&ledger, &hash) {
                self.note_refusal(worker, &RefusalCause::Invitation(why), Some(&hash));
            }
            Err(if why == NotInvited::NameInUse { Refusal::Busy { what: why.to_string() } } else { Refusal::Conflict(why.to_string()) })
        };
        may_join()?;
        let mut commands = vec![Command::Join { at, invitation: hash.as_str().into(), worker: worker.clone(), key: key.into() }];
        let requester = Requester { author: format!("worker {worker}"), address: "RPC".into(), key: None };
        commands.extend(self.inner.audited(&requester, "join", worker.0.clone()));
        match self.inner.propose_all(commands).await.map_err(|error| self.refusal(error))? {
            Reply::Done => {
                log::info!("worker {worker} has a valid invitation, and gets a certificate");
                Ok(())
            }
            _ => may_join().and(Err(Refusal::Busy { what: "another worker uses the same invitation".into() })),
        }
    }

    /// The labels in the invitation by which a worker has joined.
    #[doc(hidden)]
    pub fn invited_labels(&self, worker: &WorkerId) -> BTreeMap<String, String> {
        self.inner.shared.current().invited_worker(worker).map(|invited| invited.limits.labels).unwrap_or_default()
    }

    #[doc(hidden)]
    pub fn standing(&self) -> Standing {
        let ledger = self.inner.shared.current();
        let has_invited = ledger.settings_of(INVITED_WORKER.name).next().is_some();
        Standing { leads: self.inner.is_licensed(), is_large_fleet: spared_beats(&ledger) > 0, has_invited }
    }

    /// Whether the ledger lets this worker in. `key` identifies an invited worker.
    #[doc(hidden)]
    pub fn is_welcome(&self, worker: &WorkerId, key: Option<&str>) -> bool {
        match self.inner.shared.current().invited_worker(worker) {
            None => key.is_none(),
            Some(invited) => invited.key.is_some() && key.is_none_or(|key| invited.key.as_deref() == Some(key)),
        }
    }

    /// Checks whether a worker may connect. `key` identifies an invited worker.
    pub fn check_worker(&self, worker: &WorkerId, key: Option<&str>) -> Result<(), Refusal> {
        self.inner.admits_workers()?;
        if self.is_welcome(worker, key) {
            return Ok(());
        }
        let is_replaced = self.inner.shared.current().invited_worker(worker).is_some_and(|invited| invited.key.is_some());
        Err(self.refuse(worker, if is_replaced { &RefusalCause::Replaced } else { &RefusalCause::NoInvitation }))
    }

    /// An invited worker may have only the labels in its invitation, and only its own runs.
    pub(crate) fn check_limits(&self, request: &OpenSession) -> Result<(), Refusal> {
        let (ledger, worker) = (self.inner.shared.ledger(), &request.worker);
        let Some(limits) = ledger.invited_worker(worker).map(|invited| invited.limits) else { return Ok(()) };
        let refuse = |cause| Err(self.refuse(worker, &cause));
        if let Some((name, value)) = request.labels.iter().find(|(name, value)| limits.labels.get(*name) != Some(*value)) {
            return refuse(RefusalCause::Label(format!("{name}={value}")));
        }
        let is_foreign = |job: &str| !limits.allow(job);
        let of_job = |job| ledger.packed_job(job).is_some_and(|job| is_foreign(job.head().name));
        if request.strangers.iter().any(|(_, origin)| is_foreign(&origin.job_name) || of_job(origin.job)) {
            return refuse(RefusalCause::ForeignRuns);
        }
        let mut sessions = ledger.sessions().chain(ledger.ended_sessions()).filter(|session| session.data_dir == request.data_dir);
        match sessions.find(|session| session.worker != *worker) {
            Some(session) => refuse(RefusalCause::DataDirOf(session.worker.clone())),
            None => Ok(()),
        }
    }

    /// Refuses a copy of a data directory: its journal lacks a session that another process is using (PROTOCOL C1).
    pub(crate) fn check_original(&self, request: &OpenSession) -> Result<(), Refusal> {
        let newest = self.inner.is_licensed().then(|| self.inner.shared.current().newest_session(request.data_dir));
        let newer = newest.flatten().filter(|newest| Some(*newest) > request.previous);
        match newer.is_some_and(|session| self.inner.volatile.workers.is_in_use(session)) {
            true => Err(self.refuse(&request.worker, &RefusalCause::Copy)),
            false => Ok(()),
        }
    }

    /// Tells the worker and the users why the worker is refused.
    fn refuse(&self, worker: &WorkerId, cause: &RefusalCause) -> Refusal {
        self.note_refusal(worker, cause, None);
        Refusal::Failed(format!("worker {worker} {}. {}", cause.predicate(), cause.advice(worker)))
    }
}
