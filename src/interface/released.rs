//! The engines of other programs. They implement `Engine`, whose list of methods never changes.
//!
//! The fallbacks below that list answer all other calls for them: most refuse or find nothing. The defaults of `CalendarsApi` do the same.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::{
    AuditEnd, BackupStart, CalendarsApi, Changed, ClockApi, ClockWait, ClusterApi, ClusterInfo, Coming, DeadlineQuery, EngineApi,
    EngineError, FailedFlows, FlowError, FlowsApi, HooksApi, JobChange, JobList, JobsApi, LiveOutput, Measures, Notifications,
    NotificationsApi, NotificationsChange, OccurrencePage, OccurrenceQuery, OccurrencesApi, Plan, PlannedRepair, Relation, RepairPlan,
    Requester, RightsApi, RunsApi, SecretInfo, SortedJobs, Sorting, Spellings, TimerEdited, TimerInfo, TimerQueue, TimersApi, Triggered,
    WorkersApi,
};
use chrono_flow_api::views::jobs::folders::PolicyInfo;
use chrono_flow_model::hooks::{Call, CallCount, CallResult, Hook, HookAnswer, HookInfo, Refused};
use chrono_flow_model::limits::PAGE_ROWS_MAX;
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::occurrences::repair::{RepeatTimers, RepeatedTimers};
use chrono_flow_model::occurrences::repairs::RepairJob;
use chrono_flow_model::schedule::JobFires;
use chrono_flow_model::worker::LabelChange;
use chrono_flow_model::{
    AccessRule, Deadline, Flow, Folder, FolderInfo, Invitation, Job, JobFilter, JobFlow, JobHealth, JobId, JobRecord, JobSpec, Lock,
    LockInfo, NodeId, Occurrence, PausedBy, Policy, RepairRequest, Repaired, Rule, Run, RunCursor, RunFilter, RunId, TimerEdit, Token,
    UnixMs, Values, Warning, WorkerId, WorkerInfo,
};
use chrono_flow_store::released_trait;

type Outcome<T> = Result<T, EngineError>;

const NO_FLOWS: &str = "this server has no flows and no locks";
const NO_HOOKS: &str = "this server has no hooks";
const NO_REPAIRS: &str = "this server can't repair occurrences";
const NO_TIMERS: &str = "this server has no timers";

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

    // The answers for an engine of another program. A new method of a topic needs one here.
    @fallbacks

    ClockApi {}
    JobsApi {
        async fn create_all(&self, jobs: Vec<(JobSpec, Requester)>) -> Vec<Result<Changed, EngineError>> {
            let mut results = Vec::new();
            for (spec, requester) in jobs {
                results.push(self.0.change(JobChange::Create(spec), requester).await);
            }
            results
        }
        async fn spellings(&self, _: String) -> Spellings {
            Spellings::default()
        }
        async fn sorted_jobs(&self, sorting: Sorting) -> Outcome<SortedJobs> {
            // There is no index, so this reads all matching jobs.
            let mut all: Vec<Job> = Vec::new();
            loop {
                let page = self.0.jobs(&sorting.filter, all.last().map(|job| job.id), PAGE_ROWS_MAX).await?;
                all.extend(page.jobs);
                if !page.has_more {
                    break;
                }
            }
            let next_run = |job: &Job| {
                if !job.spec.is_enabled || self.0.paused_by(&job.spec.name).is_some() {
                    return None;
                }
                JobFires::of(job).ok()?.next_after(sorting.as_of)
            };
            Ok(sorting.page_of(all, next_run))
        }
        fn job_names(&self, ids: &[JobId]) -> Vec<Box<str>> {
            ids.iter().filter_map(|id| Some(self.0.job(*id)?.spec.name)).collect()
        }
        fn notification_rule(&self, id: JobId) -> Option<Rule> {
            Rule::of(&[(None, self.0.job(id)?.spec.notify)])
        }
        fn edit_warnings(&self, _: &Job, _: Option<&JobSpec>) -> Vec<Warning> {
            Vec::new()
        }
        fn policies(&self, _: Option<&str>) -> Vec<PolicyInfo> {
            Vec::new()
        }
        async fn set_policy(&self, _: String, _: Policy, _: Requester) -> Outcome<()> {
            refuse("this server has no policies")
        }
    }
    RunsApi {}
    TimersApi {
        async fn edit_timers(&self, _: JobId, _: Vec<TimerEdit>, _: String, _: bool) -> Outcome<Vec<Result<TimerEdited, EngineError>>> {
            refuse(NO_TIMERS)
        }
        async fn change_by_force(&self, _: JobChange, _: Requester) -> Outcome<Changed> {
            refuse(NO_TIMERS)
        }
        async fn check_timers(&self, _: JobId, _: &JobSpec) -> Outcome<()> {
            Ok(())
        }
        fn timer(&self, _: JobId, _: &str) -> Option<TimerInfo> {
            None
        }
        fn timer_of_run(&self, _: JobId, _: RunId) -> Option<TimerInfo> {
            None
        }
        fn timers(&self, _: JobId, _: Option<(UnixMs, u64)>, _: usize) -> Vec<TimerInfo> {
            Vec::new()
        }
        fn timer_queues(&self, _: Option<JobId>) -> Vec<TimerQueue> {
            Vec::new()
        }
        fn timer_memory(&self) -> usize {
            0
        }
    }
    FlowsApi {
        async fn flow(&self, _: RunId) -> Outcome<Option<Flow>> {
            Ok(None)
        }
        async fn trigger_flow(&self, _: JobId, _: Values, _: Requester) -> Outcome<Triggered> {
            refuse(NO_FLOWS)
        }
        async fn resume_flow(&self, _: &Flow, _: Option<JobId>, _: Requester) -> Outcome<()> {
            refuse(NO_FLOWS)
        }
        async fn cancel_flow(&self, _: &Flow, _: Requester) -> Outcome<()> {
            refuse(NO_FLOWS)
        }
        async fn failed_flows(&self, _: UnixMs) -> BTreeMap<JobId, FailedFlows> {
            BTreeMap::new()
        }
        fn job_flow(&self, _: JobId) -> JobFlow {
            JobFlow::default()
        }
        fn related(&self, _: Relation<'_>) -> Vec<String> {
            Vec::new()
        }
        fn warning_of_rules(&self, _: Option<&Job>, _: &JobSpec) -> Option<Warning> {
            None
        }
        fn warning_of_refusals(&self, _: JobId) -> Option<Warning> {
            None
        }
        async fn note_refused_timer(&self, _: JobId, _: &FlowError) {}
        async fn note_forced_rules(&self, _: JobId) {}
        fn locks(&self) -> Vec<LockInfo> {
            Vec::new()
        }
        async fn set_lock(&self, _: String, _: Option<Lock>, _: Requester) -> Outcome<()> {
            refuse(NO_FLOWS)
        }
    }
    HooksApi {
        fn hook_names(&self, _: Option<JobId>) -> Vec<String> {
            Vec::new()
        }
        fn hooks_reaching(&self, _: &[String]) -> BTreeSet<String> {
            BTreeSet::new()
        }
        fn job_of_hook(&self, _: &str) -> Option<JobId> {
            None
        }
        fn hook(&self, _: &str, _: &dyn Fn(&str) -> bool) -> Option<HookInfo> {
            None
        }
        async fn dismiss_step_refusal(&self, _: &str) -> Outcome<bool> {
            Ok(false)
        }
        async fn hook_calls(&self, _: &[String]) -> BTreeMap<String, Vec<CallCount>> {
            BTreeMap::new()
        }
        async fn set_hook(&self, _: &str, _: Hook, _: JobId, _: Option<&str>, _: Requester) -> Outcome<()> {
            refuse(NO_HOOKS)
        }
        async fn set_hook_key(&self, _: &str, _: &str, _: Requester) -> Outcome<()> {
            refuse(NO_HOOKS)
        }
        async fn delete_hook(&self, _: &str, _: Requester) -> Outcome<()> {
            refuse(NO_HOOKS)
        }
        async fn call_hook(&self, _: &str, _: &Call) -> Result<HookAnswer, Refused> {
            Err(CallResult::Unverified.because(NO_HOOKS))
        }
        fn count_unread_call(&self, _: &str, _: Refused) {}
    }
    CalendarsApi {}
    OccurrencesApi {
        async fn occurrences(&self, _: OccurrenceQuery) -> Outcome<OccurrencePage> {
            Ok(OccurrencePage::default())
        }
        async fn occurrences_with(&self, _: RunId) -> Outcome<Vec<Occurrence>> {
            Ok(Vec::new())
        }
        async fn last_occurrences(&self, _: &[JobId]) -> Outcome<Vec<Occurrence>> {
            Ok(Vec::new())
        }
        async fn recent_occurrences(&self, _: &[JobId], _: usize) -> Outcome<Vec<Occurrence>> {
            Ok(Vec::new())
        }
        async fn families_at(&self, _: &[(JobId, UnixMs)]) -> Outcome<Vec<Family>> {
            Ok(Vec::new())
        }
        async fn passed_undone_times(&self) -> Vec<(JobId, UnixMs)> {
            Vec::new()
        }
        async fn unfinished_flows(&self) -> Vec<(JobId, UnixMs)> {
            Vec::new()
        }
        fn jobs_in_trouble(&self, _: Option<JobId>) -> Vec<(JobId, Arc<JobHealth>)> {
            Vec::new()
        }
        async fn plan_repair(&self, _: RunId, _: RepairRequest, _: &Requester) -> Outcome<RepairPlan> {
            refuse(NO_REPAIRS)
        }
        async fn repair(&self, _: RepairPlan, _: Requester) -> Outcome<Repaired> {
            refuse(NO_REPAIRS)
        }
        async fn plan_repairs(&self, _: JobId, _: &RepairJob, _: Option<JobId>, _: &Requester) -> Outcome<Vec<PlannedRepair>> {
            refuse(NO_REPAIRS)
        }
        async fn begin_repairs(&self, _: &mut [PlannedRepair], _: &Requester) -> Outcome<()> {
            refuse(NO_REPAIRS)
        }
        async fn repeat_timers(&self, _: JobId, _: RepeatTimers, _: Requester) -> Outcome<RepeatedTimers> {
            refuse(NO_REPAIRS)
        }
        async fn dismiss_timers(&self, _: JobId, _: Requester) -> Outcome<()> {
            refuse(NO_REPAIRS)
        }
    }
    WorkersApi {
        fn container_warning(&self, _: &JobSpec) -> Option<Warning> {
            None
        }
        async fn label_worker(&self, _: WorkerId, _: LabelChange, _: Requester) -> Outcome<()> {
            Err(EngineError::NoSuchWorker)
        }
        fn authorities(&self) -> Vec<String> {
            Vec::new()
        }
        async fn revoke_only_worker(&self, _: WorkerId, _: Requester) -> Outcome<()> {
            Err(EngineError::NoSuchWorker)
        }
    }
    RightsApi {
        fn note_token_use(&self, _: &str, _: &Token) {}
        async fn secrets(&self) -> Vec<SecretInfo> {
            Vec::new()
        }
        async fn set_secret(&self, _: &str, _: Option<&str>, _: Requester) -> Outcome<()> {
            refuse("this server stores no secrets")
        }
        async fn workers_exposing(&self, _: String) -> Vec<WorkerId> {
            Vec::new()
        }
        fn workers_with_file(&self, _: &str) -> Vec<WorkerId> {
            Vec::new()
        }
        fn secrets_instead_of(&self, _: &JobSpec, _: &str) -> Option<Vec<String>> {
            None
        }
    }
    NotificationsApi {
        async fn deadlines(&self, _: DeadlineQuery) -> Vec<Deadline> {
            Vec::new()
        }
        fn deadline(&self, _: JobId) -> Option<Deadline> {
            None
        }
    }
    ClusterApi {
        fn hold(&self) -> Option<UnixMs> {
            None
        }
        async fn resume(&self, _: Requester) -> Outcome<UnixMs> {
            refuse("the cluster is not on hold")
        }
        async fn begin_backup(&self, _: Requester) -> Outcome<BackupStart> {
            refuse("this server can't make backups")
        }
    }
}

fn refuse<T>(why: &str) -> Outcome<T> {
    Err(EngineError::Conflict(why.into()))
}
