//! The interface of the engine as releases have it. This list never changes.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{
    AuditEnd, CalendarsApi, Changed, ClockApi, ClockWait, ClusterApi, ClusterInfo, Coming, EngineApi, EngineError, FlowsApi, HooksApi,
    JobChange, JobList, JobsApi, LiveOutput, Measures, Notifications, NotificationsApi, NotificationsChange, OccurrencesApi, Plan,
    Requester, RightsApi, RunsApi, TimersApi, Triggered, WorkersApi,
};
use chrono_flow_model::{
    AccessRule, Folder, FolderInfo, Invitation, Job, JobId, JobRecord, NodeId, PausedBy, Run, RunId, Token, UnixMs, WorkerId, WorkerInfo,
};
use chrono_flow_store::released_trait;
use chrono_flow_store::{JobFilter, RunCursor, RunFilter};

type Outcome<T> = Result<T, EngineError>;

released_trait! {
    /// The engine behind the HTTP server. Each method does the same as in the trait of its topic.
    trait Engine: into_api -> EngineApi;

    ClockApi {
        fn now(&self) -> Outcome<UnixMs>;
        async fn checked_now(&self) -> Outcome<UnixMs>;
        default fn clock_wait(&self) -> Option<ClockWait> {
            None
        }
        default fn forgiven_after(&self) -> Option<UnixMs> {
            None
        }
        default async fn forgive_clock(&self, until: UnixMs, _requester: Requester) -> Outcome<()> {
            Err(EngineError::Conflict(format!("no job waits until {until}")))
        }
    }
    JobsApi {
        async fn change(&self, change: JobChange, requester: Requester) -> Outcome<Changed>;
        fn is_repeated(&self, requester: &Requester) -> bool;
        fn job(&self, id: JobId) -> Option<Job>;
        fn job_named(&self, name: &str) -> Option<Job>;
        fn job_existed(&self, id: JobId) -> bool;
        async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Outcome<JobList>;
        fn pending(&self, job: JobId) -> u32;
        fn unrecorded_changes(&self, job: JobId) -> Vec<JobRecord>;
        async fn coming(&self, folder: Option<String>, now: UnixMs, count: usize) -> Outcome<Vec<Coming>>;
        async fn plan(&self, now: UnixMs) -> Outcome<Plan>;
        async fn folders(&self) -> Outcome<Vec<FolderInfo>>;
        async fn set_folder(&self, path: String, folder: Folder, requester: Requester) -> Outcome<()>;
        fn paused_by(&self, name: &str) -> Option<PausedBy>;
    }
    RunsApi {
        async fn trigger(&self, job: JobId, parameters: BTreeMap<String, String>, requester: Requester) -> Outcome<Triggered>;
        async fn cancel(&self, run: RunId, requester: Requester) -> Outcome<Run>;
        fn live_run(&self, id: RunId) -> Option<Run>;
        async fn live_runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: usize) -> Vec<Run>;
        async fn live_last_runs(&self, jobs: &[JobId]) -> Vec<Run>;
        async fn live_output(&self, run: RunId, from: u64, bytes_max: u32, wait: Duration) -> Outcome<Option<LiveOutput>>;
    }
    TimersApi {}
    FlowsApi {}
    HooksApi {}
    CalendarsApi {}
    OccurrencesApi {}
    WorkersApi {
        fn workers(&self) -> Vec<WorkerInfo>;
        async fn drain_worker(&self, worker: WorkerId, is_drained: bool, requester: Requester) -> Outcome<()>;
        async fn forget_worker(&self, worker: WorkerId, requester: Requester) -> Outcome<()>;
        async fn invite_worker(&self, invitation: Invitation, requester: Requester) -> Outcome<String>;
        fn invitations(&self) -> Vec<(Invitation, Vec<WorkerId>)>;
        async fn revoke_worker(&self, worker: WorkerId, requester: Requester) -> Outcome<()>;
    }
    RightsApi {
        async fn token(&self, id: &str) -> Outcome<Option<Token>>;
        fn tokens(&self) -> Vec<(String, Token)>;
        async fn put_token(&self, id: &str, token: Option<Token>, requester: Requester) -> Outcome<()>;
        async fn access_rules(&self) -> Outcome<Vec<AccessRule>>;
        async fn set_access_rule(&self, name: &str, rule: Option<AccessRule>, requester: Requester) -> Outcome<()>;
        fn audit(&self) -> AuditEnd;
    }
    NotificationsApi {
        fn notifications(&self) -> Notifications;
        async fn change_notifications(&self, change: NotificationsChange, requester: Requester) -> Outcome<()>;
        async fn test_target(&self, name: &str, requester: Requester) -> Outcome<()>;
    }
    ClusterApi {
        async fn catch_up(&self) -> bool;
        fn cluster(&self) -> ClusterInfo;
        async fn measure(&self, jobs_max: usize) -> Measures;
        async fn add_member(&self, id: NodeId, address: String, requester: Requester) -> Outcome<()>;
        async fn remove_member(&self, id: NodeId, requester: Requester) -> Outcome<()>;
        async fn transfer_leadership(&self, to: Option<NodeId>, requester: Requester) -> Outcome<()>;
    }
}
