//! The parts of the public types of the server that the client reads.
//!
//! The client can't read these types themselves: they refuse unknown values of enums, and some have static texts.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::views::status::{ClusterInfo, DatabaseInfo, MemberInfo};
use chrono_flow_model::containers::Backend;
use chrono_flow_model::occurrences::advice::Advice;
use chrono_flow_model::occurrences::doubt::Doubt;
use chrono_flow_model::occurrences::repairs::{OccurrenceRepair, RepairRefusal, RepairState};
use chrono_flow_model::worker::WorkerRefusal;
use chrono_flow_model::{
    AccessRule, Cause, Date, FolderInfo, Grant, GrantedJob, JobId, JobSpec, NodeId, Notify, Occurrence, OccurrenceResult, Pause, Policy,
    Reason, Repaired, Role, Run, RunId, RunState, Target, TargetKind, Trigger, Trouble, UnixMs, Wait, WaitKind, WorkerId, WorkerInfo,
    WorkerState,
};

use super::fields::fields;
use super::jobs::JobView;
use super::open::Open;

/// Defines structs with some fields of other types. Does not compile if the other type has no such field.
macro_rules! summaries {
    ($($name:ident of $whole:ty { $($(#[$attribute:meta])* $field:ident: $type:ty,)+ })+) => {$(
        #[derive(Deserialize)]
        pub struct $name {
            $($(#[$attribute])* pub $field: $type,)+
        }

        const _: &[&str] = &fields!($whole, $($field),+);
    )+};
}

pub type JobSummary = JobView<SpecSummary, OccurrenceSummary>;

summaries! {
    SpecSummary of JobSpec {
        name: String,
        schedule: Option<String>,
        time_zone: String,
        is_enabled: bool,
        labels: BTreeMap<String, String>,
        // Release 1 does not send it.
        #[serde(default)]
        parameters: BTreeMap<String, IgnoredAny>,
    }

    RunSummary of Run {
        id: RunId,
        job_id: JobId,
        job_name: String,
        trigger: Open<Trigger>,
        retry_of: Option<RunId>,
        key: Option<String>,
        scheduled_at: UnixMs,
        // Release 2 does not send it.
        #[serde(default)]
        parameters: BTreeMap<String, String>,
        state: Open<RunState>,
        reason: Option<Open<Reason>>,
        worker_id: Option<WorkerId>,
        started_at: Option<UnixMs>,
        finished_at: Option<UnixMs>,
        exit_code: Option<i32>,
        signal: Option<i32>,
        error: Option<String>,
        cpu_ms: Option<u64>,
        memory_peak_bytes: Option<u64>,
        output_bytes: u64,
        output_missing: Option<String>,
        skipped_count: Option<u64>,
        waits_for: Option<WaitSummary>,
    }

    WaitSummary of Wait {
        kind: Open<WaitKind>,
        text: String,
    }

    OccurrenceSummary of Occurrence {
        job_name: String,
        due_at: UnixMs,
        moved_from: Option<UnixMs>,
        date: Option<Date>,
        result: Open<OccurrenceResult>,
        cause: Option<Open<Cause>>,
        text: String,
        run_id: RunId,
        flow_id: Option<RunId>,
        is_manual: bool,
        key: Option<String>,
        is_partial: bool,
        is_repaired: bool,
        may_be_repaired: bool,
        redone_by: Option<RunId>,
        parameters: BTreeMap<String, String>,
        started_at: Option<UnixMs>,
        finished_at: Option<UnixMs>,
        count: u64,
        first_due_at: Option<UnixMs>,
    }

    RepairedSummary of Repaired {
        occurrence: OccurrenceSummary,
        flow_id: RunId,
        stale: Vec<String>,
        reused: Vec<String>,
        defaulted: Vec<String>,
        old_defaults: Vec<String>,
        undone_by: Vec<String>,
        paused: Vec<String>,
    }

    RepairNotes of Repaired {
        doubts: Option<Vec<String>>,
        #[serde(default)]
        warnings: Vec<String>,
    }

    RepairSummary of OccurrenceRepair {
        job_name: String,
        due_at: UnixMs,
        date: Option<Date>,
        key: Option<String>,
        run_id: RunId,
        result: Open<OccurrenceResult>,
        state: Open<RepairState>,
        run: Vec<String>,
        keep: Vec<String>,
        flow_id: Option<RunId>,
        doubts: Vec<DoubtSummary>,
        refusal: Option<RepairRefusal>,
    }

    DoubtSummary of Doubt {
        text: String,
        ways_out: Vec<Advice>,
    }

    FolderSummary of FolderInfo {
        path: String,
        jobs: u64,
        pause: Option<Pause>,
        policy: Option<Policy>,
        notify: NotifySummary,
    }

    NotifySummary of Notify {
        to: Option<Vec<String>>,
    }

    TargetSummary of Target {
        kind: Open<TargetKind>,
        #[serde(default)]
        folders: Vec<String>,
    }

    GrantSummary of Grant {
        role: Open<Role>,
        folder: Option<String>,
        job: Option<GrantedJob>,
    }

    AccessRuleSummary of AccessRule {
        name: String,
        group: Option<String>,
        person: Option<String>,
        claims: BTreeMap<String, String>,
        issuer: Option<String>,
        grants: Vec<GrantSummary>,
    }

    WorkerSummary of WorkerInfo {
        id: WorkerId,
        address: String,
        labels: BTreeMap<String, String>,
        slots: u32,
        running: u32,
        staged: u32,
        state: Open<WorkerState>,
        lease_expires_at: Option<UnixMs>,
        trouble: Option<String>,
        // Release 2 does not send these two.
        version: Option<String>,
        refusal: Option<WorkerRefusal>,
        // Release 3 does not send these three.
        git_commit: Option<String>,
        containers: Option<Open<Backend>>,
        #[serde(default)]
        only_containers: bool,
    }

    ClusterSummary of ClusterInfo {
        cluster_id: String,
        leader: Option<NodeId>,
        term: u64,
        commit: u64,
        applied: u64,
        members: Vec<MemberSummary>,
        // Release 1 does not send these two.
        level: Option<u32>,
        troubles: Option<Vec<TroubleSummary>>,
        // Release 2 does not send it.
        database: Option<DatabaseSummary>,
    }

    DatabaseSummary of DatabaseInfo {
        kind: String,
        version: Option<String>,
        place: String,
        reachable: bool,
        unrecorded_runs: u64,
        unrecorded_changes_bytes: u64,
    }

    MemberSummary of MemberInfo {
        id: NodeId,
        address: String,
        role: String,
        reachable: bool,
        applied: Option<u64>,
        level: Option<u32>,
        time_zone_data: Option<String>,
        version: Option<String>,
        // Release 3 does not send it.
        git_commit: Option<String>,
    }

    TroubleSummary of Trouble {
        code: String,
        subject: Option<String>,
        since: UnixMs,
        summary: String,
        impact: String,
        action: String,
    }
}
