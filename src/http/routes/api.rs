//! The table of the JSON API, with the descriptions for `/openapi.json` and docs/api.md.

use std::sync::{Arc, LazyLock};

use hyper::StatusCode;
use serde_json::{Value, json};

use crate::api::calendars::{self, backfills, skips};
use crate::api::cluster::{self, backup, clock, health, invitations, metrics};
use crate::api::jobs::revisions::{self, RevisionView};
use crate::api::jobs::{self, batch, deadlines, folders, plan, schedules, timers, why};
use crate::api::rights::{access, audit, secrets, tokens};
use crate::api::runs::fates::{self, FatesView};
use crate::api::runs::{self, output, search};
use crate::api::{flows, hooks, occurrences, repairs, targets};
use crate::context::Context;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::parameters::{
    BACKFILL, CALENDAR_AT, CASCADE, COMPACT, COUNT, CURSOR, DRY_RUN, ENABLED, EXPLAIN_AT, FATES_FROM, FATES_TO, FOLDER, FOLLOW, FORCE_JOB,
    FORCE_SECRET, FORCE_TARGET, FROM_BYTE, FROM_FILE, HOOK_KEY, JOB, JOB_NAME, KEEP_INVITATION, KEY, LABEL, LAST_OCCURRENCE, LIMIT,
    MADE_BY, NAME, NEEDS_WORKER, OWNER_OF_TARGET, PAUSE_ORIGIN, Parameter, REDONE, RESULT, SINCE, SORT, STATE, STEP_S, STEPS, STREAM, TEXT,
    TIMERS_OF_JOB, TRIGGER, UNTIL, WITH_OUTPUT, WITH_POLICY, WORKER,
};
use chrono_flow_api::views::calendars::{CalendarChanged, CalendarView, SkipRequest};
use chrono_flow_api::views::cluster::{
    ClockWaitView, ForgiveClock, InvitationView, ListedInvitation, NewInvitation, NewMember, Resumed, Transfer,
};
use chrono_flow_api::views::jobs::FolderListed;
use chrono_flow_api::views::jobs::batch::{BatchResults, BatchWarnings, NewJobs};
use chrono_flow_api::views::jobs::folders::{FolderSettings, PolicyInfo};
use chrono_flow_api::views::jobs::timers::{SetTimer, TimerBatch, TimerQueueView, TimerResults, TimerView};
use chrono_flow_api::views::jobs::{FolderChanged, JobView, Next, Preview};
use chrono_flow_api::views::rights::{NewToken, TokenView, WhoAmI};
use chrono_flow_api::views::runs::{CancelRun, Explanation, MarkDone, OutputSearch, RepeatRun, ResumeFlow, StartRun};
use chrono_flow_api::views::secrets::{SecretInfo, SecretValue};
use chrono_flow_api::views::targets::{CompareSecrets, SameSecrets, TargetView};
use chrono_flow_api::views::warnings::Warned;
use chrono_flow_interface::{ClusterInfo, Coming, Plan};
use chrono_flow_model::hooks::{HookAnswer, HookInfo, HookKey, NewHook};
use chrono_flow_model::occurrences::repair::{RepeatTimers, RepeatedTimers};
use chrono_flow_model::occurrences::repairs::{RepairJob, Repairs};
use chrono_flow_model::worker::LabelChange;
use chrono_flow_model::{
    AccessRule, Announcements, AuditRecord, Backfill, BackfillPreview, BackfillRequest, Calendar, Deadline, Flow, FolderInfo, JobFlow,
    JobSpec, Lock, LockInfo, Occurrence, Repaired, Run, SkipOrder, Target, WorkerInfo,
};

use super::openapi::{self, named};
use super::route::{ADMIN, ANY_ROLE, ANYONE, Content, EDITOR, OPERATOR, OWNER, RUNNER, Route, VIEWER, by, route};
use Content::{Json, Page};

const JOB_FILTERS: &[Parameter] = &[NAME, ENABLED, LABEL, FOLDER, SORT, LAST_OCCURRENCE, LIMIT, CURSOR];
const OCCURRENCE_FILTERS: &[Parameter] = &[RESULT, FOLDER, SINCE, UNTIL, KEY, STEPS, LIMIT, CURSOR];
const RUN_FILTERS: &[Parameter] = &[STATE, SINCE, UNTIL, FOLDER, JOB_NAME, WORKER, TRIGGER, BACKFILL, KEY, LIMIT, CURSOR];
const IDEMPOTENT: &[&str] = &["Idempotency-Key"];
const GUARDED: &[&str] = &["If-Match", "Idempotency-Key"];

fn job() -> Value {
    named::<JobView<&JobSpec>>()
}
fn job_body() -> Value {
    named::<JobSpec>()
}
fn job_patch() -> Value {
    let mut body = job_body();
    body["examples"] = json!([{"is_enabled": false}]);
    body
}
fn payload() -> Value {
    json!({"type": "object", "description": "The sender's own payload.", "examples": [{"ref": "refs/heads/main"}]})
}
/// The name is in the path.
fn job_body_by_name() -> Value {
    let mut body = job_body();
    body["title"] = json!("JobSpecByName");
    body["required"] = json!([]);
    body["examples"] = json!([{"schedule": "@daily", "command": "date"}]);
    body
}
fn pending() -> Value {
    json!({"title": "PendingRevocations", "type": "object", "properties": {"pending_revocations": {
        "type": "integer", "minimum": 1, "description": "How many runs may still start, because their workers have not confirmed that they won't.",
    }}})
}
fn object() -> Value {
    json!({"type": "object"})
}

/// If two patterns match a path, the first one counts.
pub const ROUTES: &[Route] = &[
    route("GET", "/jobs", ANY_ROLE, "Lists jobs, by id or by `sort`.", by!(jobs::list)).takes(JOB_FILTERS).answers(&[(200, Page(job))]),
    route("POST", "/jobs", EDITOR, "Creates a job.", by!(jobs::create))
        .heeds(IDEMPOTENT)
        .reads(job_body)
        .answers(&[(201, Json(job))])
        // If the request is repeated with its key after the job was deleted.
        .fails(&[404, 409]),
    route("POST", "/jobs/batch", EDITOR, "Creates several jobs, with ids in their order. Each has its own result.", by!(batch::create))
        .heeds(IDEMPOTENT)
        .reads(named::<NewJobs>)
        .answers(&[(200, Json(named::<BatchResults>))]),
    route(
        "POST",
        "/jobs/check",
        EDITOR,
        "Checks the secrets, containers and open runs of several jobs. Changes nothing.",
        by!(batch::check),
    )
    .reads(named::<NewJobs>)
    .answers(&[(200, Json(named::<BatchWarnings>))]),
    route("GET", "/jobs/by-name/{name}", ANY_ROLE, "Returns the job with this name.", by!(jobs::read_by_name))
        .takes(&[LAST_OCCURRENCE])
        .answers(&[(200, Json(job))])
        .fails(&[404]),
    route("PUT", "/jobs/by-name/{name}", EDITOR, "Creates the job with this name, or replaces it.", by!(jobs::put_by_name))
        .takes(&[FORCE_JOB])
        .heeds(&["If-Match", "If-None-Match", "Idempotency-Key"])
        .reads(job_body_by_name)
        .answers(&[(200, Json(job)), (201, Json(job))])
        .fails(&[404, 409, 412]),
    route("GET", "/jobs/{id}", ANY_ROLE, "Returns a job.", by!(jobs::read))
        .takes(&[LAST_OCCURRENCE])
        .answers(&[(200, Json(job))])
        .fails(&[404]),
    route("PUT", "/jobs/{id}", EDITOR, "Replaces a job. Fields that are left out take their defaults.", by!(jobs::replace))
        .takes(&[FORCE_JOB])
        .heeds(GUARDED)
        .reads(job_body)
        .answers(&[(200, Json(job))])
        .fails(&[404, 409, 412]),
    route("PATCH", "/jobs/{id}", OPERATOR, "Changes a job by a merge patch (RFC 7396).", by!(jobs::patch))
        .takes(&[FORCE_JOB])
        .heeds(GUARDED)
        .reads(job_patch)
        .answers(&[(200, Json(job))])
        .fails(&[404, 409, 412]),
    route("DELETE", "/jobs/{id}", EDITOR, "Deletes a job. Its history stays.", by!(jobs::delete))
        .takes(&[FORCE_JOB])
        .heeds(GUARDED)
        .answers(&[(204, Content::None), (202, Json(pending))])
        .fails(&[404, 409, 412]),
    route("PUT", "/jobs/{id}/timers/{key}", RUNNER, "Sets a timer: one later run. Replaces the timer with this key.", by!(timers::set))
        .reads(named::<SetTimer>)
        .answers(&[(200, Json(named::<TimerView>)), (201, Json(named::<TimerView>))])
        .fails(&[404, 409]),
    route("GET", "/jobs/{id}/timers/{key}", ANY_ROLE, "Returns a timer that has not ended.", by!(timers::read))
        .answers(&[(200, Json(named::<TimerView>))])
        .fails(&[404]),
    route("DELETE", "/jobs/{id}/timers/{key}", RUNNER, "Deletes a timer, unless it is too late to prevent its run.", by!(timers::delete))
        .answers(&[(204, Content::None)])
        .fails(&[404, 409]),
    route("GET", "/jobs/{id}/timers", ANY_ROLE, "Lists the timers and deliveries of a job, the earliest first.", by!(timers::list))
        .takes(&[LIMIT, CURSOR])
        .answers(&[(200, Page(named::<TimerView>))])
        .fails(&[404]),
    route("POST", "/jobs/{id}/timers", RUNNER, "Sets and deletes several timers. Each has its own result.", by!(timers::batch))
        .reads(named::<TimerBatch>)
        .answers(&[(200, Json(named::<TimerResults>))])
        .fails(&[404, 409]),
    route("GET", "/timers", ANY_ROLE, "Counts the timers and deliveries of each job, and says why due ones wait.", by!(timers::queues))
        .takes(&[TIMERS_OF_JOB, LIMIT, CURSOR])
        .answers(&[(200, Page(named::<TimerQueueView>))]),
    route("POST", "/jobs/{id}/preview", EDITOR, "Checks a new version of a job against its timers. Changes nothing.", by!(timers::preview))
        .reads(job_body)
        .answers(&[(204, Content::None)])
        .fails(&[404, 409]),
    route("POST", "/jobs/{id}/run", RUNNER, "Starts a run now. Works for a paused job too.", by!(runs::run_now))
        .heeds(IDEMPOTENT)
        .reads(named::<StartRun>)
        .answers(&[(202, Json(named::<Run>))])
        .fails(&[404, 409]),
    route(
        "GET",
        "/jobs/{id}/runs",
        ANY_ROLE,
        "Lists the runs of a job, newest first. Works for a deleted job too.",
        by!(runs::list_of_job),
    )
    .takes(RUN_FILTERS)
    .answers(&[(200, Page(named::<Run>))])
    .fails(&[404]),
    route("GET", "/jobs/{id}/next", ANY_ROLE, "Lists the next runs of a job.", by!(schedules::next_of_job))
        .takes(&[COUNT])
        .answers(&[(200, Json(named::<Next>))])
        .fails(&[404]),
    route(
        "GET",
        "/jobs/{id}/revisions",
        VIEWER,
        "Lists all versions of a job, newest first, with their authors and changes.",
        by!(revisions::list),
    )
    .takes(&[LIMIT, CURSOR])
    .answers(&[(200, Page(named::<RevisionView>))])
    .fails(&[404]),
    route("GET", "/jobs/{id}/explain", ANY_ROLE, "Explains why a job ran, or did not run, at a given time.", by!(why::explain))
        .takes(&[EXPLAIN_AT])
        .answers(&[(200, Json(named::<Explanation>))])
        .fails(&[404]),
    route("GET", "/jobs/{id}/flow", ANY_ROLE, "Returns the jobs that `after` connects with a job.", by!(flows::of_job))
        .answers(&[(200, Json(named::<JobFlow>))])
        .fails(&[404]),
    route("GET", "/next", ANY_ROLE, "Lists the jobs that run next. Each job is listed once.", by!(schedules::next))
        .takes(&[FOLDER, COUNT])
        .answers(&[(200, Page(named::<Coming>))]),
    route("GET", "/fates", ANY_ROLE, "Counts scheduled runs and their results per interval.", by!(fates::read))
        .takes(&[FATES_FROM, FATES_TO, STEP_S, FOLDER, JOB])
        .answers(&[(200, Json(named::<FatesView>))])
        .fails(&[503]),
    route(
        "GET",
        "/plan",
        VIEWER,
        "Forecasts how many commands run at once in the next 24 hours, compared with the slots of the workers.",
        by!(plan::read),
    )
    .answers(&[(200, Json(named::<Plan>))]),
    route("GET", "/folders", VIEWER, "Lists folders, with the number of jobs in each.", by!(folders::list))
        .takes(&[FOLDER, PAUSE_ORIGIN, WITH_POLICY])
        .answers(&[(200, Page(named::<FolderListed>))]),
    route("GET", "/folders/{path}", VIEWER, "Returns a folder.", by!(folders::read)).answers(&[(200, Json(named::<FolderInfo>))]),
    route(
        "PUT",
        "/folders/{path}",
        OPERATOR,
        "Replaces the pause and the notifications of a folder, and its policy if given.",
        by!(folders::replace),
    )
    .takes(&[FROM_FILE])
    .heeds(IDEMPOTENT)
    .reads(named::<FolderSettings>)
    .answers(&[(200, Json(named::<FolderChanged>))])
    .fails(&[409]),
    route("PATCH", "/folders/{path}", OPERATOR, "Changes the settings of a folder by a merge patch (RFC 7396).", by!(folders::patch))
        .heeds(IDEMPOTENT)
        .reads(named::<FolderSettings>)
        .answers(&[(200, Json(named::<FolderChanged>))])
        .fails(&[409]),
    route("DELETE", "/folders/{path}", OPERATOR, "Removes the settings of a folder. Its jobs and its policy stay.", by!(folders::clear))
        .heeds(IDEMPOTENT)
        .answers(&[(204, Content::None)])
        .fails(&[409]),
    route("GET", "/policies", VIEWER, "Lists policies with their use. With `folder`, those that apply to it.", by!(folders::policies))
        .takes(&[FOLDER])
        .answers(&[(200, Page(named::<PolicyInfo>))]),
    route("GET", "/runs", ANY_ROLE, "Lists the runs of all jobs, newest first.", by!(runs::list))
        .takes(RUN_FILTERS)
        .answers(&[(200, Page(named::<Run>))]),
    route("GET", "/runs/search", ANY_ROLE, "Searches the output of runs for a text, newest first.", by!(search::read))
        .takes(&[TEXT, JOB, STATE, SINCE, UNTIL, FOLDER, JOB_NAME, WORKER, TRIGGER, BACKFILL, KEY, LIMIT, CURSOR])
        .answers(&[(200, Json(named::<OutputSearch>))])
        .fails(&[404]),
    route("GET", "/runs/{run}", ANY_ROLE, "Returns a run.", by!(runs::read)).answers(&[(200, Json(named::<Run>))]).fails(&[404]),
    route(
        "POST",
        "/runs/{run}/cancel",
        OPERATOR,
        "Cancels a run. If its command is running, it is stopped. A run that has ended doesn't change.",
        by!(runs::cancel),
    )
    .reads(named::<CancelRun>)
    .answers(&[(202, Json(named::<Run>))])
    .fails(&[404]),
    route(
        "GET",
        "/runs/{run}/output",
        ANY_ROLE,
        "Returns the output of a run. With `follow=true`, the response continues until the run ends.",
        by!(output::read),
    )
    .takes(&[STREAM, FROM_BYTE, FOLLOW])
    .heeds(&["Last-Event-ID", "X-Chrono-Flow-Bytes"])
    .answers(&[(200, Content::Text)])
    .fails(&[404]),
    route("GET", "/runs/{run}/flow", ANY_ROLE, "Returns the whole flow or fan-out that a run belongs to.", by!(flows::of_run))
        .answers(&[(200, Json(named::<Flow>))])
        .fails(&[404]),
    route("POST", "/runs/{run}/resume", OPERATOR, "Repeats the steps and parts of a flow that did not succeed.", by!(flows::resume))
        .heeds(IDEMPOTENT)
        .reads(named::<ResumeFlow>)
        .answers(&[(202, Json(named::<Flow>))])
        .fails(&[404, 409]),
    route("GET", "/occurrences", ANY_ROLE, "Lists the occurrences of all jobs, newest first.", by!(occurrences::list))
        .takes(OCCURRENCE_FILTERS)
        .answers(&[(200, Page(named::<Occurrence>))]),
    route("GET", "/jobs/{id}/occurrences", ANY_ROLE, "Lists the occurrences of a job, newest first.", by!(occurrences::list_of_job))
        .takes(OCCURRENCE_FILTERS)
        .answers(&[(200, Page(named::<Occurrence>))])
        .fails(&[404]),
    route("GET", "/runs/{run}/occurrence", ANY_ROLE, "Returns the occurrence of its job that a run belongs to.", by!(occurrences::of_run))
        .takes(&[REDONE])
        .answers(&[(200, Json(named::<Occurrence>))])
        .fails(&[404]),
    route("POST", "/jobs/{id}/repairs", OPERATOR, "Runs what is not done, for its own due time.", by!(repairs::create))
        .heeds(IDEMPOTENT)
        .reads(named::<RepairJob>)
        .answers(&[(200, Json(named::<Repairs>)), (202, Json(named::<Repairs>))])
        .fails(&[404, 409]),
    route("POST", "/runs/{run}/repeat", OPERATOR, "Runs the same due time again, with the same parameters.", by!(occurrences::repeat))
        .heeds(IDEMPOTENT)
        .reads(named::<RepeatRun>)
        .answers(&[(202, Json(named::<Repaired>))])
        .fails(&[404, 409]),
    route("POST", "/runs/{run}/mark-done", OPERATOR, "Records work as done by hand, and starts later steps.", by!(occurrences::mark_done))
        .heeds(IDEMPOTENT)
        .reads(named::<MarkDone>)
        .answers(&[(202, Json(named::<Repaired>))])
        .fails(&[404, 409]),
    route("POST", "/jobs/{id}/repeat-timers", OPERATOR, "Repeats the timers that are not done.", by!(occurrences::repeat_timers))
        .reads(named::<RepeatTimers>)
        .answers(&[(202, Json(named::<RepeatedTimers>))])
        .fails(&[404, 409]),
    route("POST", "/jobs/{id}/dismiss-timers", OPERATOR, "Gives up the timers that are not done.", by!(occurrences::dismiss_timers))
        .heeds(IDEMPOTENT)
        .answers(&[(204, Content::None)])
        .fails(&[404, 409]),
    route("GET", "/deadlines", ANY_ROLE, "Lists the deadlines of jobs: overdue ones first, then by time.", by!(deadlines::list))
        .takes(&[FOLDER, LIMIT])
        .answers(&[(200, Page(named::<Deadline>))]),
    route("GET", "/jobs/{id}/deadline", ANY_ROLE, "Returns the deadline of a job with `notify.finish_by`.", by!(deadlines::read))
        .answers(&[(200, Json(named::<Deadline>))])
        .fails(&[404]),
    route("GET", "/locks", VIEWER, "Lists locks with their holders and queues.", by!(flows::locks))
        .answers(&[(200, Page(named::<LockInfo>))]),
    route("GET", "/locks/{name}", VIEWER, "Returns a lock.", by!(flows::read_lock))
        .answers(&[(200, Json(named::<LockInfo>))])
        .fails(&[404]),
    route("PUT", "/locks/{name}", EDITOR, "Creates or replaces a lock.", by!(flows::replace_lock))
        .reads(named::<Lock>)
        .answers(&[(200, Json(named::<LockInfo>)), (201, Json(named::<LockInfo>))])
        .fails(&[404, 409]),
    route("DELETE", "/locks/{name}", EDITOR, "Deletes a lock that no job names.", by!(flows::delete_lock))
        .answers(&[(204, Content::None)])
        .fails(&[404, 409]),
    route("GET", "/hooks", VIEWER, "Lists hooks with the counts of their calls.", by!(hooks::list))
        .answers(&[(200, Page(named::<HookInfo>))]),
    route("GET", "/hooks/{name}", VIEWER, "Returns a hook, without its key.", by!(hooks::read))
        .answers(&[(200, Json(named::<HookInfo>))])
        .fails(&[404]),
    route("PUT", "/hooks/{name}", EDITOR, "Creates or replaces a hook. A new key is shown only once.", by!(hooks::replace))
        .reads(named::<NewHook>)
        .answers(&[(200, Json(named::<HookInfo>)), (201, Json(named::<HookInfo>))])
        .fails(&[404, 409]),
    route("POST", "/hooks/{name}", ANYONE, "Starts the job of a hook. It needs the key of the hook, and no other token.", by!(hooks::call))
        .takes(&[HOOK_KEY])
        .heeds(IDEMPOTENT)
        .reads(payload)
        .answers(&[(200, Json(named::<HookAnswer>)), (202, Json(named::<HookAnswer>))])
        .fails(&[401, 409, 429]),
    route("DELETE", "/hooks/{name}", EDITOR, "Deletes a hook. Its accepted deliveries still run.", by!(hooks::delete))
        .answers(&[(204, Content::None)])
        .fails(&[404]),
    route("POST", "/hook-keys/{name}", EDITOR, "Replaces the key of a hook.", by!(hooks::replace_key))
        .reads(named::<HookKey>)
        .answers(&[(200, Json(named::<HookInfo>))])
        .fails(&[404, 409]),
    route("GET", "/secrets", EDITOR, "Lists stored secrets with their jobs, and without their values.", by!(secrets::list))
        .answers(&[(200, Page(named::<SecretInfo>))]),
    route("PUT", "/secrets/{path}", EDITOR, "Stores a secret, or replaces its value.", by!(secrets::replace))
        .reads(named::<SecretValue>)
        .answers(&[(200, Json(named::<Warned<SecretInfo>>)), (201, Json(named::<Warned<SecretInfo>>))])
        .fails(&[404, 409]),
    route("DELETE", "/secrets/{path}", EDITOR, "Deletes a stored secret. If it is in use, this needs `force=true`.", by!(secrets::delete))
        .takes(&[FORCE_SECRET])
        .answers(&[(204, Content::None)])
        .fails(&[404, 409]),
    route("GET", "/calendars", VIEWER, "Lists calendars.", by!(calendars::list)).answers(&[(200, Page(named::<CalendarView>))]),
    route("GET", "/calendars/{name}", VIEWER, "Returns a calendar with its jobs.", by!(calendars::read))
        .takes(&[CALENDAR_AT])
        .answers(&[(200, Json(named::<CalendarView>))])
        .fails(&[404]),
    route("PUT", "/calendars/{name}", EDITOR, "Creates or replaces a calendar.", by!(calendars::replace))
        .takes(&[DRY_RUN])
        .heeds(&["If-Match", "If-None-Match", "Idempotency-Key"])
        .reads(named::<Calendar>)
        .answers(&[(200, Json(named::<CalendarChanged>)), (201, Json(named::<CalendarChanged>))])
        .fails(&[404, 409, 412]),
    route("DELETE", "/calendars/{name}", EDITOR, "Deletes a calendar that no job names.", by!(calendars::delete))
        .heeds(GUARDED)
        .answers(&[(204, Content::None)])
        .fails(&[404, 409, 412]),
    route("GET", "/jobs/{id}/skips", ANY_ROLE, "Lists the coming runs that somebody asked to skip.", by!(skips::list))
        .answers(&[(200, Page(named::<SkipOrder>))])
        .fails(&[404]),
    route("POST", "/jobs/{id}/skips", OPERATOR, "Skips one coming run.", by!(skips::create))
        .heeds(IDEMPOTENT)
        .reads(named::<SkipRequest>)
        .answers(&[(201, Json(named::<SkipOrder>))])
        .fails(&[404, 409]),
    route("DELETE", "/jobs/{id}/skips/{at}", OPERATOR, "Takes a skip back.", by!(skips::undo))
        .heeds(IDEMPOTENT)
        .answers(&[(204, Content::None)])
        .fails(&[404, 409]),
    route("GET", "/jobs/{id}/backfills", VIEWER, "Lists the backfills of a job, newest first.", by!(backfills::list_of_job))
        .answers(&[(200, Page(named::<Backfill>))])
        .fails(&[404]),
    route("POST", "/jobs/{id}/backfills", OPERATOR, "Runs a job for past instants. With `dry_run`, lists them.", by!(backfills::start))
        .heeds(IDEMPOTENT)
        .reads(named::<BackfillRequest>)
        .answers(&[(200, Json(named::<BackfillPreview>)), (201, Json(named::<Backfill>))])
        .fails(&[404, 409, 412]),
    route("GET", "/backfills", VIEWER, "Lists backfills, newest first.", by!(backfills::list)).answers(&[(200, Page(named::<Backfill>))]),
    route("GET", "/backfills/{backfill}", VIEWER, "Returns a backfill with its progress.", by!(backfills::read))
        .answers(&[(200, Json(named::<Backfill>))])
        .fails(&[404]),
    route("POST", "/backfills/{backfill}/pause", OPERATOR, "Pauses a backfill. Its running commands go on.", by!(backfills::pause))
        .heeds(IDEMPOTENT)
        .answers(&[(200, Json(named::<Backfill>))])
        .fails(&[404, 409]),
    route("POST", "/backfills/{backfill}/resume", OPERATOR, "Resumes a paused backfill.", by!(backfills::resume))
        .heeds(IDEMPOTENT)
        .answers(&[(200, Json(named::<Backfill>))])
        .fails(&[404, 409]),
    route("POST", "/backfills/{backfill}/cancel", OPERATOR, "Cancels a backfill and its open runs.", by!(backfills::cancel))
        .heeds(IDEMPOTENT)
        .answers(&[(200, Json(named::<Backfill>))])
        .fails(&[404, 409]),
    route("POST", "/schedules/preview", VIEWER, "Lists the next times of a schedule.", by!(schedules::preview))
        .reads(named::<Preview>)
        .answers(&[(200, Json(named::<Next>))]),
    route("GET", "/workers", VIEWER, "Lists workers.", by!(cluster::workers)).answers(&[(200, Page(named::<WorkerInfo>))]),
    route(
        "DELETE",
        "/workers/{worker}",
        ADMIN,
        "Confirms that a worker is gone for good. Its open runs count as lost.",
        by!(cluster::forget_worker),
    )
    .answers(&[(204, Content::None)])
    .fails(&[404, 409]),
    route(
        "POST",
        "/workers/{worker}/drain",
        ADMIN,
        "Drains a worker: it gets no new runs, and returns the runs that it has not started.",
        by!(cluster::drain_worker),
    )
    .answers(&[(204, Content::None)])
    .fails(&[404, 409]),
    route("DELETE", "/workers/{worker}/drain", ADMIN, "Ends the drain of a worker. It gets new runs again.", by!(cluster::undrain_worker))
        .answers(&[(204, Content::None)])
        .fails(&[404, 409]),
    route("POST", "/workers/{worker}/labels", ADMIN, "Changes the labels of a worker, without a restart.", by!(cluster::label_worker))
        .reads(named::<LabelChange>)
        .answers(&[(200, Json(named::<WorkerInfo>))])
        .fails(&[404, 409]),
    route(
        "POST",
        "/workers/{worker}/invitation",
        ADMIN,
        "Creates an invitation, so that a worker can join without the cluster secret. It is shown only once.",
        by!(invitations::invite),
    )
    .reads(named::<NewInvitation>)
    .answers(&[(201, Json(named::<InvitationView>))])
    .fails(&[409]),
    route(
        "DELETE",
        "/workers/{worker}/invitation",
        ADMIN,
        "Removes an invited worker from the cluster, and revokes its invitation, also one that other workers share.",
        by!(invitations::revoke),
    )
    .takes(&[KEEP_INVITATION])
    .answers(&[(204, Content::None)])
    .fails(&[404, 409]),
    // Not below `/workers/`, where `invitations` can be the name of a worker.
    route("GET", "/invitations", ADMIN, "Lists invitations, and the workers that have joined by them.", by!(invitations::list))
        .answers(&[(200, Page(named::<ListedInvitation>))]),
    route("GET", "/cluster", VIEWER, "Shows the controllers.", by!(cluster::cluster)).answers(&[(200, Json(named::<ClusterInfo>))]),
    route("POST", "/cluster/members", ADMIN, "Adds a controller after it has caught up.", by!(cluster::add_member))
        .reads(named::<NewMember>)
        .answers(&[(201, Json(named::<ClusterInfo>))])
        .fails(&[409]),
    route("DELETE", "/cluster/members/{member}", ADMIN, "Removes a controller.", by!(cluster::remove_member))
        .answers(&[(204, Content::None)])
        .fails(&[404, 409]),
    route("POST", "/cluster/transfer", ADMIN, "Makes another controller the leader.", by!(cluster::transfer))
        .reads(named::<Transfer>)
        .answers(&[(200, Json(named::<ClusterInfo>))])
        .fails(&[404, 409]),
    route("POST", "/backup", ADMIN, "Returns a backup of everything, with the cluster secret.", by!(backup::create))
        .takes(&[WITH_OUTPUT])
        .answers(&[(200, Content::Binary)])
        .fails(&[409]),
    route("POST", "/cluster/resume", ADMIN, "Ends the hold after a restore.", by!(backup::resume))
        .answers(&[(200, Json(named::<Resumed>))])
        .fails(&[409]),
    route("GET", "/cluster/clock-wait", ADMIN, "Shows the wait after a clock that was ahead, and what may run twice.", by!(clock::read))
        .answers(&[(200, Json(named::<ClockWaitView>))]),
    route("POST", "/cluster/forgive-clock", ADMIN, "Lifts the wait after a clock that was ahead.", by!(clock::forgive))
        .reads(named::<ForgiveClock>)
        .answers(&[(200, Json(named::<ClusterInfo>))])
        .fails(&[409]),
    route("GET", "/tokens", OWNER, "Lists tokens and browser sessions, newest first.", by!(tokens::list))
        .takes(&[MADE_BY])
        .answers(&[(200, Page(named::<TokenView>))]),
    route("POST", "/tokens", OWNER, "Creates a token. It is shown only once.", by!(tokens::create))
        .reads(named::<NewToken>)
        .answers(&[(201, Json(named::<Warned<TokenView>>))])
        .fails(&[409]),
    route("DELETE", "/tokens/{token}", OWNER, "Revokes a token, and closes its connections.", by!(tokens::revoke))
        .takes(&[CASCADE])
        .answers(&[(204, Content::None)])
        .fails(&[404]),
    route("GET", "/targets", EDITOR, "Lists notification targets with their latest errors.", by!(targets::list))
        .takes(&[OWNER_OF_TARGET])
        .answers(&[(200, Page(named::<TargetView>))]),
    route("GET", "/targets/{target}", EDITOR, "Returns a notification target.", by!(targets::read))
        .answers(&[(200, Json(named::<TargetView>))])
        .fails(&[404]),
    route("PUT", "/targets/{target}", OWNER, "Creates or replaces a notification target.", by!(targets::replace))
        .reads(named::<Target>)
        .answers(&[(200, Json(named::<Warned<TargetView>>)), (201, Json(named::<Warned<TargetView>>))])
        .fails(&[409]),
    route(
        "DELETE",
        "/targets/{target}",
        OWNER,
        "Deletes a notification target, and the messages that wait for it. If a job, a folder or a rule names it, this needs `force=true`.",
        by!(targets::delete),
    )
    .takes(&[FORCE_TARGET])
    .answers(&[(204, Content::None)])
    .fails(&[404, 409]),
    route("POST", "/targets/{target}/test", OWNER, "Sends a test message to a target, and returns the result.", by!(targets::test))
        .answers(&[(204, Content::None)])
        .fails(&[404, 409]),
    route("GET", "/notifications", EDITOR, "Returns the notification rules for all jobs and for the cluster.", by!(targets::announcements))
        .answers(&[(200, Json(named::<Announcements>))]),
    route("PUT", "/notifications", ADMIN, "Sets the notification rules for all jobs and for the cluster.", by!(targets::announce))
        .reads(named::<Announcements>)
        .answers(&[(200, Json(named::<Announcements>))])
        .fails(&[409]),
    route("POST", "/notifications/compare", OWNER, "Tells which secrets equal the stored ones. Changes nothing.", by!(targets::compare))
        .reads(named::<CompareSecrets>)
        .answers(&[(200, Json(named::<SameSecrets>))]),
    route("DELETE", "/sessions/{person}", ADMIN, "Signs a person out of all browsers.", by!(tokens::sign_out))
        .takes(&[CASCADE])
        .answers(&[(204, Content::None)])
        .fails(&[404]),
    route(
        "GET",
        "/access",
        ADMIN,
        "Lists access rules, which give roles to people and CI systems of identity providers.",
        by!(access::list),
    )
    .answers(&[(200, Page(named::<AccessRule>))]),
    route("GET", "/access/{rule}", ADMIN, "Returns an access rule.", by!(access::read))
        .answers(&[(200, Json(named::<AccessRule>))])
        .fails(&[404]),
    route("PUT", "/access/{rule}", ADMIN, "Creates or replaces an access rule.", by!(access::replace))
        .reads(named::<AccessRule>)
        .answers(&[(200, Json(named::<Warned<AccessRule>>))])
        .fails(&[409]),
    route("DELETE", "/access/{rule}", ADMIN, "Deletes an access rule. People who are signed in stay signed in.", by!(access::delete))
        .answers(&[(204, Content::None)])
        .fails(&[404]),
    route("GET", "/audit", OWNER, "Lists all changes with their authors, newest first.", by!(audit::list))
        .takes(&[LIMIT, CURSOR])
        .answers(&[(200, Page(named::<AuditRecord>))]),
    route("GET", "/whoami", ANY_ROLE, "Returns your identity and your rights.", by!(tokens::whoami))
        .answers(&[(200, Json(named::<WhoAmI>))]),
    route("GET", "/metrics", VIEWER, "Returns metrics in the text format of Prometheus.", by!(metrics::read))
        .answers(&[(200, Content::Text)]),
    route("GET", "/healthz", ANYONE, "Returns 200 while the process runs.", by!(health::alive)).answers(&[(200, Json(object))]),
    route("GET", "/readyz", ANYONE, "Returns 200 if this controller is ready, otherwise 503 with the reasons.", by!(health::ready))
        .takes(&[NEEDS_WORKER])
        .answers(&[(200, Json(object))]),
    route("GET", "/openapi.json", ANYONE, "Returns this description of the API.", by!(describe))
        .takes(&[COMPACT])
        .answers(&[(200, Json(object))]),
    route("GET", "/", ANYONE, "Lists the main paths. Browsers are redirected to `/ui/`.", by!(health::index))
        .answers(&[(200, Json(object))]),
];

/// `GET /openapi.json`
async fn describe(context: Arc<Context>, request: Request) -> Answer {
    static DOCUMENT: LazyLock<Value> = LazyLock::new(|| openapi::document(ROUTES));
    let mut document = DOCUMENT.clone();
    if request.query.boolean(COMPACT)? == Some(true) {
        openapi::make_compact(&mut document["paths"]);
    }
    if !context.site.prefix.is_empty() {
        document["servers"][0]["url"] = json!(context.site.prefix);
    }
    reply::json(StatusCode::OK, &document)
}
