//! The state of the cluster: collects the facts about members and troubles. `engine::query::troubles` judges them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::state::members::IN_PROCESS;
use crate::state::shared::{EngineHandle, EngineState};
use crate::turns::CHANGES_BYTES_MAX;
use crate::volatile::workers::{absent, still_drained};
use chrono_flow_consensus::{Member, MemberRole, Status};
use chrono_flow_engine::absence;
use chrono_flow_engine::query::recorded;
use chrono_flow_engine::query::target_health;
use chrono_flow_engine::query::time_zones;
use chrono_flow_engine::query::troubles::{Facts, HostFacts, Queue, credentials, troubles};
use chrono_flow_interface::{ClusterInfo, DatabaseInfo, MemberInfo};
use chrono_flow_ledger::Ledger;
use chrono_flow_model::codes::troubles::Ageing;
use chrono_flow_model::level::level_max;
use chrono_flow_model::schedule::ZoneDataVersion;
use chrono_flow_model::settings::FINDINGS;
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::worker::NodeVersion;
use chrono_flow_model::{ClusterTrouble, NodeId, Trouble, TroubleCode, UnixMs};
use chrono_flow_platform::commit;
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_platform::os::shutdown::Shutdown;

/// How often to check for troubles, so that each gets the time when it began.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Each worker makes that pause longer, up to a limit.
const LOOK_PER_SESSION: Duration = Duration::from_millis(10);
const LOOK_EVERY_MAX: Duration = Duration::from_secs(10);
/// The pause between two queries for the version of the database, and for runs without a record.
const UNEXPLAINED_EVERY: Duration = Duration::from_secs(30);
const UNEXPLAINED_MAX: u32 = 10_000;
/// Workers have this long to connect to a new ledger.
const RETURN_MS: i64 = 20_000;

impl EngineHandle {
    /// Sets the facts from other parts of the process.
    pub fn set_premises(&self, premises: HostFacts) {
        *self.inner.trouble_facts.host.locked() = premises;
        self.inner.trouble_facts.knows_host.store(true, Ordering::Relaxed);
    }

    /// Notes what the time zone data of the system would change, if it is newer. Blocks while it reads all jobs.
    #[doc(hidden)]
    pub fn compare_time_zones(&self, system: Option<ZoneDataVersion>, file_of: impl Fn(&str) -> Option<Vec<u8>>) {
        let compare = |newer| time_zones::compare(&self.inner.shared.current(), self.inner.clock.wall(), newer, file_of);
        let found = system.filter(|system| *system > ZoneDataVersion::BUNDLED).and_then(compare);
        *self.inner.trouble_facts.newer_zones.locked() = found;
    }
}

impl EngineState {
    pub fn cluster_info(&self) -> ClusterInfo {
        let (status, ledger) = (self.shared.status(), self.shared.ledger());
        let members: Vec<MemberInfo> = status.members.iter().map(|member| self.member(member, &status)).collect();
        ClusterInfo {
            cluster_id: self.cluster,
            leader: status.leader,
            term: status.term,
            commit: status.commit,
            applied: status.applied,
            level: ledger.level(),
            troubles: self.troubles(&status, &ledger, &members),
            standalone: is_standalone(&members),
            no_invitations: self.authority().err(),
            database: self.database(&ledger),
            members,
        }
    }

    fn database(&self, ledger: &Ledger) -> Option<DatabaseInfo> {
        let ((kind, place), known) = (self.store.kind_and_place()?, self.volatile.database.state());
        Some(DatabaseInfo {
            kind,
            version: known.version,
            place,
            reachable: known.trouble.is_none(),
            unrecorded_runs: ledger.unrecorded_len(),
            unrecorded_changes_bytes: ledger.changes_bytes(),
        })
    }

    fn member(&self, member: &Member, status: &Status) -> MemberInfo {
        let is_this = member.id == status.node_id;
        let heard = self.pulses.of(member.id, self.clock.boot_ms());
        let version = if is_this { Some(NodeVersion::OWN) } else { heard.and_then(|heard| heard.version) };
        let git_commit = if is_this { commit::own() } else { heard.and_then(|heard| heard.git_commit) };
        MemberInfo {
            id: member.id,
            address: member.address.clone(),
            role: match member.role {
                MemberRole::Learner => "learner",
                MemberRole::Voter if status.leader == Some(member.id) => "leader",
                MemberRole::Voter => "follower",
            },
            reachable: is_this || heard.is_some(),
            applied: if is_this { Some(status.applied) } else { heard.map(|heard| heard.applied) },
            level: if is_this { Some(level_max()) } else { heard.map(|heard| heard.level) },
            time_zone_data: self.zone_data_of(member.id, status).map(|version| version.to_string()),
            version: version.map(|version| version.to_string()),
            git_commit: git_commit.map(|commit| commit.to_string()),
        }
    }

    fn zone_data_of(&self, id: NodeId, status: &Status) -> Option<ZoneDataVersion> {
        if id == status.node_id { Some(ZoneDataVersion::BUNDLED) } else { self.pulses.of(id, self.clock.boot_ms())?.zone_data }
    }

    fn troubles(&self, status: &Status, ledger: &Ledger, members: &[MemberInfo]) -> Vec<Trouble> {
        let (now, known) = (self.clock.wall(), self.volatile.database.state());
        let voters = members.iter().filter(|member| member.role != "learner");
        let with_worker = |(run, why)| {
            let worker = ledger.session(ledger.open_run(run)?.assigned.as_ref()?.session)?.worker.clone();
            Some((worker, run, why))
        };
        let hanging = self.volatile.runs.stuck().into_iter().filter_map(with_worker);
        let (unproven, stuck): (BTreeSet<_>, _) = hanging.partition(|(_, run, _)| ledger.workers().has_container(*run));
        let job_name = |run| Some(ledger.open_run(run)?.job(ledger)?.unpack().spec.name.to_string());
        let (mut premises, secret) = (self.trouble_facts.host.locked().clone(), self.peers.secret());
        let seals = self.trouble_facts.seals.locked().clone();
        if secret.as_ref().is_some_and(|secret| secret.old().is_some()) {
            premises.old_secret.extend((known.settings.sealed_with != secret).then(|| "the database".into()));
            premises
                .old_secret
                .extend((seals.sealed_with != secret && ledger.secrets().has_secrets()).then(|| "the stored secrets".into()));
            premises
                .old_secret
                .extend(self.authority().iter().flat_map(|key| credentials::with_old_secret(ledger, &hex::encode(key), now)));
        }
        let absent = absent(ledger, now);
        let aging = self.aging_troubles(ledger, members, now);
        // The first day after a restore has a trouble of its own for them.
        let is_named = aging.iter().any(|trouble| trouble.is(TroubleCode::WorkersNotReturned));
        let had_time = !is_named && now.since(ledger.founded_at()) >= RETURN_MS;
        let others = members.iter().map(|member| member.id).filter(|id| *id != status.node_id);
        let findings_of = |id: NodeId| ledger.value(FINDINGS, &id.to_string()).into_iter().flatten().map(move |finding| (id, finding));
        let (unexplained, unexplained_jobs) = self.trouble_facts.unexplained.locked().clone();
        let unreached = self.trouble_facts.unreached.locked().clone();
        let mut found = troubles(&Facts {
            now,
            starting: None,
            leader: status.leader,
            voters: voters.map(|member| (member.id, member.reachable)).collect(),
            learners: members.iter().filter(|member| member.role == "learner").map(|member| (member.id, member.address.clone())).collect(),
            own: (!is_standalone(members)).then_some(status.node_id),
            of_controllers: others.flat_map(findings_of).collect(),
            of_workers: self.volatile.workers.findings(),
            drops_output: known.needs_room.is_some(),
            zone_data: members.iter().filter_map(|member| Some((member.id, self.zone_data_of(member.id, status)?))).collect(),
            newer_zones: self.trouble_facts.newer_zones.locked().clone(),
            is_standalone: is_standalone(members),
            workers: self.workers(ledger),
            still_drained: still_drained(ledger),
            stopped: absent.iter().filter(|(_, since)| since.is_none()).map(|(worker, _)| worker.clone()).collect(),
            away_since: absent.iter().filter_map(|(worker, since)| Some((worker.clone(), (*since)?))).collect(),
            never_returned: had_time.then(|| ledger.workers().never_returned()).into_iter().flatten().map(|(worker, _)| worker).collect(),
            stuck,
            unproven_jobs: unproven.iter().filter_map(|(worker, run, _)| Some((worker.clone(), job_name(*run)?))).collect(),
            unproven,
            clock: self.volatile.clocks.trouble(),
            shut_out: known.shut_out_by.map(|newer| (ledger.number(), newer)),
            is_importing: !ledger.has_begun(),
            runs: Queue { is: ledger.unrecorded_len(), max: self.settings.unrecorded_max },
            changes: Queue { is: ledger.changes_bytes(), max: CHANGES_BYTES_MAX },
            jobs: Queue { is: ledger.jobs_bytes(), max: self.settings.jobs_bytes_max },
            store: known.trouble,
            waits_until: ledger.waits_until(now),
            left_out: recorded::unreadable_jobs(ledger, now),
            unexplained,
            unexplained_jobs,
            unreached: unreached.reasons,
            unreached_by: unreached.by,
            premises,
            on_hold_since: ledger.on_hold_since(),
            lacks_secret: secret.is_none() && recorded::has_settings(ledger),
            settings_left_out: known.settings.left_out,
            settings_missing: recorded::listed(&recorded::missing(ledger, now)),
        });
        found.extend(crate::secrets::upkeep::unreadable(&seals).map(|trouble| Trouble { since: now, ..trouble }));
        found.extend(target_health::troubles(ledger, now));
        found.extend(super::calendars::troubles(ledger, now).map(|trouble| Trouble { since: now, ..trouble }));
        found.extend(super::calendars::stopped_backfills(ledger, now).map(|trouble| Trouble { since: now, ..trouble }));
        found.extend(self.job_health.broken_ties.locked().iter().map(|trouble| Trouble { since: now, ..trouble.clone() }));
        found.extend(aging.into_iter().map(|trouble| Trouble { since: now, ..trouble }));
        self.trouble_facts.since.locked().date(&mut found);
        // The hold began with the ledger.
        found.iter_mut().filter(|trouble| trouble.is(TroubleCode::OnHold)).for_each(|hold| hold.since = now.min(ledger.founded_at()));
        found
    }

    /// The troubles that end after some time, even if their cause remains. Their codes have [`Ageing::IfFoundEarlier`].
    fn aging_troubles(&self, ledger: &Ledger, members: &[MemberInfo], now: UnixMs) -> Vec<Trouble> {
        let mut found = credentials::troubles(ledger, now);
        if ledger.restored().is_some() {
            let takes_workers = !is_standalone(members) || self.authority().is_ok();
            found.extend(recorded::not_returned(ledger, &self.workers(ledger), takes_workers, now));
            found.extend(recorded::backfills::troubles(ledger, now));
        }
        found
    }

    /// Those of these ended alarms whose cause remains.
    pub(super) fn given_up<'a>(&self, ledger: &Ledger, ended: impl Iterator<Item = &'a ClusterTrouble>) -> Vec<Box<str>> {
        // With today's facts, an earlier time shows what only the passing time has ended.
        let earlier = self.clock.wall() - DAY_MS / 2;
        let aged = Vec::from_iter(self.aging_troubles(ledger, &[], earlier).iter().map(Trouble::alarm));
        // A newer leader may have opened an alarm with a code that this program does not know.
        let ageing = |alarm: &ClusterTrouble| TroubleCode::from_name(alarm.kind()).map_or(Ageing::Never, TroubleCode::ageing);
        let remains = |alarm: &&ClusterTrouble| match ageing(alarm) {
            Ageing::Never => false,
            Ageing::Always => true,
            Ageing::IfWorkerIsGivenUp => absence::is_given_up(ledger, alarm.subject()),
            Ageing::IfWorkerIsNotConnected => ledger.sessions().all(|session| session.worker.0 != alarm.subject()),
            Ageing::IfSettingsAreMissing => !recorded::missing(ledger, earlier).is_empty(),
            Ageing::IfFoundEarlier => aged.iter().any(|code| **code == *alarm.code),
        };
        ended.filter(remains).map(|alarm| alarm.code.clone()).collect()
    }
}

fn is_standalone(members: &[MemberInfo]) -> bool {
    members.iter().any(|member| member.address == IN_PROCESS)
}

/// Checks for troubles until shutdown.
pub async fn watch(inner: Arc<EngineState>, shutdown: Shutdown) {
    let looking = async {
        loop {
            inner.cluster_info();
            let sessions = inner.shared.current().sessions_len() as u32;
            inner.clock.rest(LOOK_EVERY_MAX.min(LOOK_EVERY + LOOK_PER_SESSION * sessions)).await;
        }
    };
    let asking = async {
        // Until the first answer, the list of troubles would miss these runs.
        let mut pause = LOOK_EVERY;
        loop {
            let now = inner.clock.wall();
            // While the database is down, the last answer counts.
            if let Ok(runs) = inner.store.unexplained(now - DAY_MS, now, UNEXPLAINED_MAX).await {
                let jobs = BTreeSet::from_iter(runs.iter().map(|run| run.job_name.clone()));
                *inner.trouble_facts.unexplained.locked() = (runs.len() as u64, jobs.into_iter().collect());
                if let Ok(version) = inner.store.version().await {
                    inner.volatile.database.set_version(version);
                }
                pause = UNEXPLAINED_EVERY;
            }
            inner.clock.rest(pause).await;
        }
    };
    tokio::select! {
        () = looking => {}
        () = asking => {}
        () = super::broken_ties::watch(&inner) => {}
        () = super::refusals::write(&inner) => {}
        () = super::notes::write(&inner) => {}
        () = super::notes::write_zone_rules(&inner) => {}
        () = shutdown.requested() => {}
    }
}
