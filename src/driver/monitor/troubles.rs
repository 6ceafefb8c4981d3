//! The state of the cluster: collects the facts about members and troubles. `engine::query::troubles` judges them.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::state::members::IN_PROCESS;
use crate::state::shared::{EngineHandle, EngineState};
use crate::turns::CHANGES_BYTES_MAX;
use crate::volatile::workers::still_drained;
use chrono_flow_consensus::{Member, MemberRole, Status};
use chrono_flow_engine::api::{ClusterInfo, DatabaseInfo, MemberInfo};
use chrono_flow_engine::query::recorded;
use chrono_flow_engine::query::target_health;
use chrono_flow_engine::query::time_zones;
use chrono_flow_engine::query::troubles::{Facts, HostFacts, Queue, troubles};
use chrono_flow_ledger::Ledger;
use chrono_flow_model::level::level_max;
use chrono_flow_model::schedule::ZoneDataVersion;
use chrono_flow_model::worker::NodeVersion;
use chrono_flow_model::{NodeId, Trouble};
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
const DAY_MS: i64 = 86_400_000;

impl EngineHandle {
    /// Sets the facts from other parts of the process.
    pub fn set_premises(&self, premises: HostFacts) {
        *self.inner.trouble_facts.host.locked() = premises;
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
        let (mut premises, secret) = (self.trouble_facts.host.locked().clone(), self.peers.secret());
        if secret.as_ref().is_some_and(|secret| secret.old().is_some()) && known.settings.sealed_with != secret {
            premises.old_secret.push("the database".into());
        }
        let mut found = troubles(&Facts {
            now,
            starting: None,
            leader: status.leader,
            voters: voters.map(|member| (member.id, member.reachable)).collect(),
            zone_data: members.iter().filter_map(|member| Some((member.id, self.zone_data_of(member.id, status)?))).collect(),
            newer_zones: self.trouble_facts.newer_zones.locked().clone(),
            is_standalone: is_standalone(members),
            workers: self.workers(ledger),
            still_drained: still_drained(ledger),
            stopped: self.volatile.workers.stopped(ledger),
            stuck: self.volatile.runs.stuck().into_iter().filter_map(with_worker).collect(),
            clock: self.volatile.clocks.trouble(),
            shut_out: known.shut_out_by.map(|newer| (ledger.number(), newer)),
            is_importing: !ledger.has_begun(),
            runs: Queue { is: ledger.unrecorded_len(), max: self.settings.unrecorded_max },
            changes: Queue { is: ledger.changes_bytes(), max: CHANGES_BYTES_MAX },
            jobs: Queue { is: ledger.jobs_bytes(), max: self.settings.jobs_bytes_max },
            store: known.trouble,
            waits_until: ledger.waits_until(now),
            left_out: known.left_out,
            unexplained: self.trouble_facts.unexplained.load(Ordering::Relaxed),
            unreached: self.trouble_facts.unreached.locked().clone(),
            premises,
            on_hold_since: ledger.on_hold_since(),
            lacks_secret: secret.is_none() && recorded::has_settings(ledger),
            settings_left_out: known.settings.left_out,
            settings_missing: recorded::listed(&recorded::missing(ledger, now)),
        });
        found.extend(target_health::troubles(ledger, now));
        found.extend(super::calendars::troubles(ledger, now).map(|trouble| Trouble { since: now, ..trouble }));
        found.extend(self.job_health.broken_ties.locked().iter().map(|trouble| Trouble { since: now, ..trouble.clone() }));
        if ledger.restored().is_some() {
            let takes_workers = !is_standalone(members) || self.authority().is_ok();
            found.extend(recorded::not_returned(ledger, &self.workers(ledger), takes_workers, now));
        }
        self.trouble_facts.since.locked().date(&mut found);
        // The hold began with the ledger.
        found.iter_mut().filter(|trouble| trouble.code == "on_hold").for_each(|hold| hold.since = now.min(ledger.founded_at()));
        found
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
                inner.trouble_facts.unexplained.store(runs.len() as u64, Ordering::Relaxed);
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
        () = shutdown.requested() => {}
    }
}
