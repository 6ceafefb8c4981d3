//! Chooses the worker for a run: the one with the fewest outstanding runs for each slot, among those that take runs, have the labels, and
//! may run jobs of this folder. Workers that are full or don't acknowledge orders are used only if there is no other. Pure.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};
use std::sync::Arc;

use chrono_flow_ledger::{Ledger, OpenRun, Session};
use chrono_flow_model::containers::Backend;
use chrono_flow_model::jobs::folder::folders_of;
use chrono_flow_model::level::{FLOWS, level_max};
use chrono_flow_model::rights::invitation;
use chrono_flow_model::time::{MINUTE_MS, SECOND_MS};
use chrono_flow_model::worker::{label_of, selector_text, selects};
use chrono_flow_model::{
    Code, Container, Job, JobId, JobSpec, Reason, SessionId, Wait, WaitKind, Warning, WorkerId, WorkerLimits, has_labels,
};

/// The longest wait of a manual run for a worker.
pub const MANUAL_WAIT_MS: i64 = 10 * MINUTE_MS;

/// Up to this many workers, a look at each is faster than the index.
const FEW_WORKERS: usize = 8;

/// The state of the open sessions, in addition to the ledger.
#[derive(Default, Clone, Debug)]
pub struct Fleet {
    pub sessions: HashMap<SessionId, Health>,
    /// Workers that this node has last heard as a follower, some seconds ago. Runs wait for their next heartbeat (PROTOCOL C3).
    /// Also those that have returned with the results of lost runs. Runs wait for that report.
    pub unheard: BTreeSet<SessionId>,
    pub index: FleetIndex,
    /// The policies and the users of the workers (`Ledger::roster`).
    pub roster: Ledger,
}

/// Spares a look at every worker for every run. It is built on demand, and holds as long as only `outstanding` grows.
#[derive(Default, Clone, Debug)]
pub struct FleetIndex {
    /// For the name of a label, the sessions with each value.
    labelled: foldhash::HashMap<String, foldhash::HashMap<String, Vec<SessionId>>>,
    /// All folders in invitations, in policies with `workers`, in `--run-as`, and in rules for containers.
    folders: Option<BTreeSet<Box<str>>>,
    has_older_workers: Option<bool>,
    takers: foldhash::HashMap<Demand, BinaryHeap<Reverse<Rank>>>,
}

/// Jobs with the same selector, innermost one of those folders, user, level and container have the same takers.
type Demand = (BTreeMap<String, String>, Option<Box<str>>, Option<String>, u32, Option<ContainerDemand>);

/// The fields of a job that the rules for containers read, apart from its folder and its user.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct ContainerDemand {
    image: Box<str>,
    mounts: Vec<Box<str>>,
    network: Option<Box<str>>,
    template: Option<Box<str>>,
    limits_processes: bool,
}

impl ContainerDemand {
    fn of(job: &JobSpec) -> Option<ContainerDemand> {
        let Container { image, mounts, network, template, pull: _, args: _, login: _ } = job.container.as_deref()?.clone();
        Some(ContainerDemand { image, mounts, network, template, limits_processes: job.processes_max.is_some() })
    }
}

/// The lowest gets the next run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Rank {
    is_slow: bool,
    is_full: bool,
    /// Runs for each slot, with 32 binary places.
    load: u64,
    id: SessionId,
}

#[derive(Clone, PartialEq, Debug)]
pub struct Health {
    pub session: Arc<Session>,
    /// The highest level of jobs that the worker can run.
    pub level: u32,
    /// Limits of an invited worker.
    pub limits: Option<WorkerLimits>,
    /// The worker is in contact, not draining, has no trouble, and its clock is right.
    pub takes_work: bool,
    /// The worker acknowledges its orders in time.
    pub answers: bool,
    /// Due runs are waiting there.
    pub is_full: bool,
    /// Open runs that are assigned to it.
    pub outstanding: u32,
}

/// Whether a worker with these labels and folders may run a job, whatever its name is. No folders: all jobs.
pub fn may_run(job: &JobSpec, labels: &BTreeMap<String, String>, folders: &[Box<str>]) -> bool {
    has_labels(job, labels) && invitation::allow(folders, &job.name)
}

/// Tells whether a worker can take a run of this job now.
fn taker_of<'a>(roster: &'a Ledger, job: &'a JobSpec) -> impl Fn(&Health) -> bool + 'a {
    // Costly, and needed only while there are older workers.
    let level = LazyCell::new(|| roster.workers().level_to_run(job));
    let suits = roster.workers().suits(job);
    move |health| {
        let is_allowed = health.matches(job) && invitation::allow(health.folders(), &job.name) && suits(&health.session);
        health.takes_work && health.session.slots > 0 && is_allowed && (health.level >= level_max() || health.level >= *level)
    }
}

/// The wait of a job that matches connected workers, if a policy, `--run-as` or `--containers` keeps it from all of them.
pub(super) fn lacking_worker(ledger: &Ledger, job: &JobSpec) -> Option<Wait> {
    let suits = ledger.workers().suits(job);
    let matching = || ledger.sessions().filter(|session| ledger.workers().matches(job, session));
    if matching().any(|session| suits(session)) || matching().next().is_none() {
        return None;
    }
    let allowed = matching().filter(|session| ledger.workers().allows_worker(&job.name, &session.worker));
    if let Some(nearest) = allowed.max_by_key(|session| ledger.workers().runs_kind_of(job, session)) {
        let text = match ledger.workers().container_refusal(job, nearest) {
            None => "a worker whose --run-as has a user for this job".into(),
            Some(why) if ledger.workers().runs_kind_of(job, nearest) => {
                format!("a worker that allows its container. On {}, {why}", nearest.worker)
            }
            Some(_) if job.container.is_some() => "a worker with --containers".into(),
            Some(_) => "a worker for jobs without `container`. One with --containers runs them only with --run-as".into(),
        };
        return Some(Wait { kind: WaitKind::Worker, text, locks: Vec::new() });
    }
    let binding = ledger.policies().policies_of(&job.name).filter(|(_, policy)| !policy.workers.is_empty());
    let demands =
        Vec::from_iter(binding.map(|(folder, it)| format!("{} (`workers` in the policy of `{folder}`)", selector_text(&it.workers))));
    let own = if job.worker_selector.is_empty() { String::new() } else { format!(" with {}", selector_text(&job.worker_selector)) };
    let text = format!("a worker{own} to which an admin has granted {}", demands.join(" and "));
    Some(Wait { kind: WaitKind::Policy, text, locks: Vec::new() })
}

/// For a `command`, the shell around it makes up for these.
fn hidden_by(backend: Backend, job: &JobSpec) -> Option<Warning> {
    /// The default of a kubelet's `containerLogMaxSize`.
    const POD_LOG_BYTES: u32 = 10 << 20;
    let (field, text) = match backend {
        _ if job.container.is_none() || job.command.is_some() && job.shell.is_none() => return None,
        Backend::Podman if job.memory_max_bytes.is_some() => (
            "memory_max_bytes",
            "Podman may not report a child process that is killed for its memory. The run can then succeed without it.",
        ),
        Backend::Kubernetes if job.max_output_bytes > POD_LOG_BYTES => {
            ("max_output_bytes", "If its Pod writes more than 10 MiB in its first seconds, Kubernetes may drop them without a sign.")
        }
        _ => return None,
    };
    Some(Code::BackEndHides.warn(text, "Write the call in `command`, without `shell`. Then the worker notices it.").at(field))
}

/// The warning for a job that `--containers`, the lack of it, or its rules keep from all workers, or of which a back end hides
/// something. Workers that are away count, too.
pub fn container_warning(ledger: &Ledger, job: &JobSpec) -> Option<Warning> {
    if job.container.is_none() && !ledger.workers().has_container_workers() {
        return None;
    }
    let is_candidate =
        |session: &&Arc<Session>| ledger.workers().allows_worker(&job.name, &session.worker) && ledger.workers().matches(job, session);
    let candidates = || ledger.sessions().chain(ledger.ended_sessions()).filter(is_candidate);
    let mut willing = candidates().filter(|session| ledger.workers().container_refusal(job, session).is_none()).peekable();
    if willing.peek().is_some() {
        return willing.find_map(|session| hidden_by(ledger.workers().accounts_of(session)?.containers.as_ref()?.backend, job));
    }
    let warning = match candidates().find(|session| ledger.workers().runs_kind_of(job, session)) {
        Some(session) => Code::RunsNowhere.warn(
            format!(
                "No worker allows its container, so its runs fail. On {}, {}.",
                session.worker,
                ledger.workers().container_refusal(job, session)?
            ),
            "Change the job, or ask the owner of the worker to allow it.",
        ),
        None if job.container.is_some() => Code::RunsNowhere.warn(
            "It can run nowhere, because no worker for this job has --containers.",
            "Start one with `--containers docker`, `podman` or `kubernetes`.",
        ),
        None if candidates().next().is_some() => Code::RunsNowhere.warn(
            "It can run nowhere, because the workers for this job run only containers.",
            "Give the job a `container`, give a worker --run-as, or start one without --containers.",
        ),
        None => return None,
    };
    Some(warning.at("container"))
}

fn by_value(sessions: &HashMap<SessionId, Health>, label: &str) -> foldhash::HashMap<String, Vec<SessionId>> {
    let mut found: foldhash::HashMap<String, Vec<SessionId>> = Default::default();
    for (id, Health { session, .. }) in sessions {
        label_of(label, &session.worker, &session.labels).into_iter().for_each(|value| found.entry(value.clone()).or_default().push(*id));
    }
    found
}

/// The level that a worker needs for a job, apart from its fields. An older worker would lose the values of a root.
pub(super) fn level_for(ledger: &Ledger, job: JobId) -> u32 {
    if ledger.children_of(job).next().is_some() { FLOWS } else { 1 }
}

impl Health {
    fn rank(&self, id: SessionId) -> Rank {
        let load = (u64::from(self.outstanding) << 32) / u64::from(self.session.slots.max(1));
        Rank { is_slow: !self.answers, is_full: self.is_full, load, id }
    }

    fn matches(&self, job: &JobSpec) -> bool {
        selects(&job.worker_selector, &self.session.worker, &self.session.labels)
    }

    /// The folders whose jobs this worker may run. Empty: all jobs.
    fn folders(&self) -> &[Box<str>] {
        self.limits.as_ref().map(|limits| limits.folders.as_slice()).unwrap_or_default()
    }
}

impl FleetIndex {
    fn takers(
        &mut self,
        sessions: &HashMap<SessionId, Health>,
        unheard: &BTreeSet<SessionId>,
        roster: &Ledger,
        job: &JobSpec,
        level: u32,
    ) -> &mut BinaryHeap<Reverse<Rank>> {
        let FleetIndex { labelled, folders, has_older_workers, takers } = self;
        // The stored level of a job does not cover the variables that it names.
        let has_older_workers = *has_older_workers.get_or_insert_with(|| sessions.values().any(|health| health.level < level_max()));
        let level = if has_older_workers { level.max(roster.workers().level_to_run(job)) } else { level };
        let invited_for = sessions.values().flat_map(Health::folders).cloned();
        let folders =
            folders.get_or_insert_with(|| invited_for.chain(roster.workers().folders_with_own_workers().map(Into::into)).collect());
        let folder = folders_of(&job.name).find_map(|folder| folders.get(folder)).cloned();
        let demand = (job.worker_selector.clone(), folder, job.user.as_deref().map(str::to_owned), level, ContainerDemand::of(job));
        takers.entry(demand).or_insert_with(|| {
            for name in job.worker_selector.keys() {
                labelled.entry(name.clone()).or_insert_with(|| by_value(sessions, name));
            }
            let having = job.worker_selector.iter().map(|(name, value)| labelled[name].get(value).map_or(&[][..], Vec::as_slice));
            let may_take = taker_of(roster, job);
            let rank = |(id, health): (&SessionId, &Health)| {
                (health.level >= level && may_take(health) && !unheard.contains(id)).then(|| Reverse(health.rank(*id)))
            };
            match having.min_by_key(|ids| ids.len()) {
                Some(fewest) => fewest.iter().filter_map(|id| rank(sessions.get_key_value(id)?)).collect(),
                None => sessions.iter().filter_map(rank).collect(),
            }
        })
    }

    /// Like `Fleet::take_room_beside`, for many runs. It drops the workers without room, so it needs an index of its own.
    pub(super) fn take_room(&mut self, fleet: &Fleet, job: &JobSpec, level: u32, room: &mut BTreeMap<SessionId, u32>) -> bool {
        let ranks = self.takers(&fleet.sessions, &fleet.unheard, &fleet.roster, job, level);
        while let Some(Reverse(best)) = ranks.peek() {
            if let Some(free) = room.get_mut(&best.id).filter(|free| **free > 0) {
                *free -= 1;
                return true;
            }
            ranks.pop();
        }
        false
    }
}

impl Fleet {
    pub fn new(sessions: HashMap<SessionId, Health>) -> Fleet {
        Fleet { sessions, ..Fleet::default() }
    }

    /// Chooses a session, and adds a run to its count.
    pub fn choose(&mut self, job: &JobSpec) -> Option<SessionId> {
        self.choose_among(job, |_| true)
    }

    /// Like `choose`, for a run that is late: only workers that are not full. At a full worker it would wait even longer, and newer fires
    /// could not replace it.
    pub fn choose_with_room(&mut self, job: &JobSpec) -> Option<SessionId> {
        self.choose_among(job, |health| !health.is_full)
    }

    /// Like `choose` or `choose_with_room`, by the ties of the job. None if its runs must pass the gate.
    #[doc(hidden)]
    pub fn choose_for(&mut self, ledger: &Ledger, job: &Job, is_late: bool) -> Option<SessionId> {
        self.choose_from(level_for(ledger, job.id), ledger, job, is_late)
    }

    /// The same, among the workers that have at least this level.
    pub(super) fn choose_from(&mut self, level: u32, ledger: &Ledger, job: &Job, is_late: bool) -> Option<SessionId> {
        if ledger.is_gated_job(job.id) {
            return None;
        }
        if self.sessions.len() > FEW_WORKERS {
            let best = self.best(&job.spec, level.max(ledger.packed_job(job.id)?.level()))?;
            if !(is_late && best.is_full) {
                self.sessions.get_mut(&best.id)?.outstanding += 1;
                return Some(best.id);
            }
        }
        self.choose_among(&job.spec, |health| health.level >= level && !(is_late && health.is_full))
    }

    /// Finds the taker with the lowest rank by the index.
    fn best(&mut self, job: &JobSpec, level: u32) -> Option<Rank> {
        let (sessions, ranks) = (&self.sessions, self.index.takers(&self.sessions, &self.unheard, &self.roster, job, level));
        // A noted rank can only be too low.
        loop {
            let mut noted = ranks.peek_mut()?;
            let rank = sessions.get(&noted.0.id)?.rank(noted.0.id);
            if rank == noted.0 {
                return Some(rank);
            }
            noted.0 = rank;
        }
    }

    /// The candidates that can take a run of this job now.
    pub(super) fn takers<'a>(&'a self, job: &'a JobSpec, is_candidate: impl Fn(&Health) -> bool) -> impl Iterator<Item = &'a Health> {
        let may_take = taker_of(&self.roster, job);
        self.sessions.values().filter(move |health| is_candidate(health) && may_take(health))
    }

    pub(super) fn choose_among(&mut self, job: &JobSpec, is_candidate: impl Fn(&Health) -> bool) -> Option<SessionId> {
        let may_take = taker_of(&self.roster, job);
        let candidates =
            self.sessions.iter_mut().filter(|(id, health)| is_candidate(health) && may_take(health) && !self.unheard.contains(id));
        let (id, health) = candidates.min_by_key(|(id, health)| health.rank(**id))?;
        health.outstanding += 1;
        Some(*id)
    }

    /// For a retry: a worker with room that has not failed it, or else the one whose failure is oldest.
    pub(super) fn choose_other(
        &mut self,
        job: &JobSpec,
        failed_on: &[WorkerId],
        is_candidate: impl Fn(&Health) -> bool,
    ) -> Option<SessionId> {
        let has_room = |health: &Health| health.answers && !health.is_full && health.outstanding < health.session.slots;
        (0..failed_on.len()).map(|forgiven| &failed_on[forgiven..]).find_map(|avoided| {
            self.choose_among(job, |health| has_room(health) && !avoided.contains(&health.session.worker) && is_candidate(health))
        })
    }

    /// Like `choose_for`, for a run that may be a retry.
    pub(super) fn choose_for_run(&mut self, ledger: &Ledger, job: &Job, run: &OpenRun, is_late: bool) -> Option<SessionId> {
        let level = level_for(ledger, job.id).max(ledger.kind_of(run).level_of_worker());
        let other = self.choose_other(&job.spec, ledger.retries().failed_on(run.id), |health| health.level >= level);
        other.or_else(|| self.choose_from(level, ledger, job, is_late))
    }

    /// The number of free slots of each worker. `due` returns how many due runs a session has.
    pub fn room(&self, due: impl Fn(SessionId) -> u32) -> BTreeMap<SessionId, u32> {
        let free = |(id, health): (&SessionId, &Health)| (*id, health.session.slots.saturating_sub(due(*id)));
        self.sessions.iter().filter(|(_, health)| health.takes_work && health.answers).map(free).collect()
    }

    /// Takes a free slot of another worker that can run this job. Returns whether there was one.
    pub fn take_room_beside(&self, session: SessionId, job: &JobSpec, room: &mut BTreeMap<SessionId, u32>) -> bool {
        let is_taker = taker_of(&self.roster, job);
        let may_take = |id: &SessionId| *id != session && self.sessions.get(id).is_some_and(&is_taker);
        match room.iter_mut().find(|(id, free)| **free > 0 && may_take(id)) {
            Some((_, free)) => {
                *free -= 1;
                true
            }
            None => false,
        }
    }

    /// The workers that can run this job, if all of them are full.
    pub fn full_workers(&self, job: &JobSpec) -> Option<BTreeSet<SessionId>> {
        let may_take = taker_of(&self.roster, job);
        let able = || self.sessions.iter().filter(|(_, health)| may_take(health));
        let is_full = able().next().is_some() && able().all(|(_, health)| health.outstanding >= health.session.slots);
        is_full.then(|| able().map(|(id, _)| *id).collect())
    }

    /// Explains why no worker has taken a run. `holders` names the jobs that use all slots, if that is the reason.
    pub fn why_nobody(&self, job: &JobSpec, waited_ms: i64, holders: Option<&str>) -> (Reason, String) {
        self.why_nobody_from(1, job, waited_ms, holders)
    }

    /// The same for a run that needs a worker of at least this level.
    pub(super) fn why_nobody_from(&self, level: u32, job: &JobSpec, waited_ms: i64, holders: Option<&str>) -> (Reason, String) {
        let s = waited_ms / SECOND_MS;
        if let Some(wait) = lacking_worker(&self.roster, job) {
            return (Reason::NoWorker, format!("it waited {s} s for {}", wait.text));
        }
        let suits = self.roster.workers().suits(job);
        let mut fitting = self.sessions.values().filter(|health| health.matches(job)).peekable();
        let whom = if fitting.peek().is_some() {
            let allowed = Vec::from_iter(fitting.filter(|health| invitation::allow(health.folders(), &job.name) && suits(&health.session)));
            if let Some(newest) = allowed.iter().map(|health| health.level).max() {
                if newest < self.roster.workers().level_to_run(job).max(level) {
                    return (Reason::NoWorker, format!("all workers for this job had a version that is too old for it, for {s} s"));
                }
                let cause = match holders {
                    Some(holders) => format!("for {s} s, {holders} used all slots of the workers for this job"),
                    None if allowed.iter().all(|health| health.is_full || health.outstanding >= health.session.slots) => {
                        format!("all workers for this job were busy for {s} s")
                    }
                    None => format!("it could not start for {s} s: the controllers were down, or its workers took no runs"),
                };
                return (Reason::Missed, cause);
            }
            match folders_of(&job.name).next() {
                Some(folder) => format!("no connected worker may run jobs of the folder `{folder}`"),
                None => "no connected worker may run jobs without a folder".into(),
            }
        } else if job.worker_selector.is_empty() {
            "no worker was connected".into()
        } else {
            format!("no connected worker has the labels {}", selector_text(&job.worker_selector))
        };
        (Reason::NoWorker, format!("{whom} for {s} s"))
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use chrono_flow_model::UnixMs;

    fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn job(name: &str, pairs: &[(&str, &str)]) -> JobSpec {
        let mut job = JobSpec::new(name, "@daily", "true");
        job.worker_selector = labels(pairs);
        job
    }

    /// Session, slots, whether it takes work, labels.
    type Worker<'a> = (u64, u32, bool, &'a [(&'a str, &'a str)]);

    fn fleet(workers: &[Worker]) -> Fleet {
        let health = |(id, slots, takes_work, pairs): &Worker| {
            let session = Session {
                id: SessionId(*id),
                worker: WorkerId(format!("w{id}")),
                data_dir: Uuid::from_u128(u128::from(*id)),
                address: String::new(),
                labels: labels(pairs),
                slots: *slots,
                opened_at: UnixMs(0),
                ended_at: None,
            };
            (
                SessionId(*id),
                Health {
                    session: Arc::new(session),
                    level: level_max(),
                    limits: None,
                    takes_work: *takes_work,
                    answers: true,
                    is_full: false,
                    outstanding: 0,
                },
            )
        };
        Fleet::new(workers.iter().map(health).collect())
    }

    #[test]
    fn the_worker_with_the_least_load_per_slot_gets_the_next_run() {
        let mut fleet = fleet(&[(1, 2, true, &[]), (2, 4, true, &[]), (3, 64, false, &[]), (4, 0, true, &[])]);
        let chosen: Vec<u64> = (0..6).map(|_| fleet.choose(&job("x", &[])).unwrap().0).collect();
        assert_eq!(chosen, [1, 2, 2, 1, 2, 2]);
        assert_eq!(Fleet::default().choose(&job("x", &[])), None);
    }

    #[test]
    fn only_full_workers_are_called_busy() {
        let mut fleet = fleet(&[(1, 1, true, &[])]);
        assert!(fleet.why_nobody(&job("x", &[]), 45_000, None).1.starts_with("it could not start for 45 s"));
        fleet.choose(&job("x", &[]));
        assert_eq!(fleet.why_nobody(&job("x", &[]), 45_000, None).1, "all workers for this job were busy for 45 s");
    }

    #[test]
    fn an_unresponsive_worker_is_chosen_only_if_there_is_no_other() {
        let mut fleet = fleet(&[(1, 64, true, &[]), (2, 1, true, &[]), (3, 64, false, &[])]);
        fleet.sessions.get_mut(&SessionId(1)).unwrap().answers = false;
        assert!((0..5).all(|_| fleet.choose(&job("x", &[])) == Some(SessionId(2))));
        fleet.sessions.remove(&SessionId(2));
        assert_eq!(fleet.choose(&job("x", &[])), Some(SessionId(1)));
    }

    #[test]
    fn a_worker_needs_every_label_with_its_value() {
        let mut fleet = fleet(&[(1, 1, true, &[("zone", "eu")]), (2, 1, true, &[("zone", "eu"), ("gpu", "yes")]), (3, 9, true, &[])]);
        let mut choose = |pairs: &[(&str, &str)]| fleet.choose(&job("x", pairs)).map(|id| id.0);
        assert_eq!(choose(&[("zone", "eu"), ("gpu", "yes")]), Some(2));
        assert_eq!(choose(&[("zone", "eu"), ("gpu", "yes")]), Some(2), "there is no other, however busy it is");
        assert_eq!(choose(&[("zone", "eu")]), Some(1));
        assert_eq!(choose(&[("zone", "us")]), None);
        assert_eq!(choose(&[("zone", "")]), None);
    }

    #[test]
    fn the_label_worker_is_the_name_unless_a_worker_has_such_a_label() {
        let mut fleet = fleet(&[(1, 9, true, &[]), (2, 1, true, &[]), (3, 1, true, &[("worker", "big")])]);
        let chosen = ["w2", "big", "w3"].map(|name| fleet.choose(&job("x", &[("worker", name)])).map(|id| id.0));
        assert_eq!(chosen, [Some(2), Some(3), None]);
    }

    #[test]
    fn a_job_that_needs_a_newer_worker_is_never_placed_on_an_older_one() {
        let mut fleet = fleet(&[(1, 64, true, &[]), (2, 1, true, &[])]);
        fleet.sessions.get_mut(&SessionId(1)).unwrap().level = 2;
        let newer = JobSpec { overlap: chrono_flow_model::Overlap::QueueAll, ..job("x", &[]) };
        assert!((0..3).all(|_| fleet.choose(&newer) == Some(SessionId(2))));
        fleet.sessions.remove(&SessionId(2));
        assert_eq!((fleet.choose(&newer), fleet.choose(&JobSpec::default())), (None, Some(SessionId(1))));
        assert!(fleet.why_nobody(&newer, 1, None).1.contains("too old"));
    }

    #[test]
    fn an_invited_worker_gets_only_jobs_of_its_folders_and_a_missing_worker_is_explained() {
        let mut fleet = fleet(&[(1, 9, true, &[]), (2, 1, true, &[("gpu", "yes")])]);
        fleet.sessions.get_mut(&SessionId(1)).unwrap().limits = Some(WorkerLimits { folders: vec!["a".into()], ..WorkerLimits::default() });
        assert_eq!((fleet.choose(&job("a/x", &[])), fleet.choose(&job("b/x", &[]))), (Some(SessionId(1)), Some(SessionId(2))));
        assert_eq!(fleet.why_nobody(&job("b/x", &[]), 1, None).0, Reason::Missed);
        fleet.sessions.remove(&SessionId(2));
        assert_eq!((fleet.choose(&job("b/x", &[])), fleet.choose(&job("x", &[]))), (None, None));
        let why = |name: &str, pairs: &[(&str, &str)]| fleet.why_nobody(&job(name, pairs), 30_000, None);
        assert_eq!(why("b/c/x", &[]), (Reason::NoWorker, "no connected worker may run jobs of the folder `b/c` for 30 s".into()));
        assert!(why("x", &[]).1.starts_with("no connected worker may run jobs without a folder"));
        assert!(why("b/x", &[("gpu", "yes")]).1.contains("has the labels gpu=yes"));
        assert_eq!(why("a/x", &[]).0, Reason::Missed);
    }

    #[test]
    fn the_index_keeps_a_job_that_names_its_date_from_older_workers() {
        let mut fleet = fleet(&[(1, 1, true, &[]), (2, 1, true, &[])]);
        fleet.sessions.get_mut(&SessionId(1)).unwrap().level = 6;
        let jobs = ["true", "echo $CHRONO_FLOW_DATE"].map(|command| JobSpec::new("x", "@daily", command));
        assert_eq!(jobs.map(|job| fleet.best(&job, 1).unwrap().id.0), [1, 2]);
    }

    #[test]
    fn the_index_chooses_like_a_look_at_every_worker() {
        let pairs: [&[(&str, &str)]; 5] =
            [&[], &[("a", "1")], &[("a", "2")], &[("a", "1"), ("b", "1")], &[(chrono_flow_model::worker::NAME_LABEL, "w8")]];
        let mut fleet = fleet(&Vec::from_iter((0..60).map(|id| (id, id as u32 % 7, id % 11 != 0, pairs[id as usize % 4]))));
        for (SessionId(id), health) in &mut fleet.sessions {
            (health.answers, health.is_full, health.level) = (id % 13 != 0, id % 9 == 0, 4 + *id as u32 % 3);
            let folders = ["f", "f/g"].get(*id as usize % 5).map(|folder| vec![(*folder).into()]);
            health.limits = folders.map(|folders| WorkerLimits { folders, ..WorkerLimits::default() });
        }
        fleet.unheard.insert(SessionId(3));
        for n in 0..2_000 {
            let (job, level) = (job(["x", "f/x", "f/g/x", "f/h/x"][n % 4], pairs[n % 5]), 4 + n as u32 % 3);
            let best = fleet.best(&job, level).map(|rank| rank.id);
            assert_eq!(best, fleet.choose_among(&job, |health| health.level >= level), "run {n}");
        }
        assert_eq!(fleet.sessions[&SessionId(3)].outstanding, 0, "it may be dead");
    }
}
