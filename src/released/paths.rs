//! The public paths of the library, besides `cli` and `config`. A program that was written against a release still compiles.
//!
//! The list is frozen, and `dev/tidy` checks that. Each name is listed, so that an item does not become a promise only because
//! another crate of ours needs it.

/// A module whose names all come from one place.
macro_rules! module {
    ($name:ident = $($place:ident)::+: $($item:ident $(as $old:ident)?),+) => {
        pub mod $name {
            pub use $($place)::+::{$($item $(as $old)?),+};
        }
    };
}

module! { authority = chrono_flow_platform::tls::authority: Authority, Certified, KEY_BYTES, NodeKey, anchor_of_nodes, new_node_key }
module! { clock = chrono_flow_platform::os::clock: Clock, Moment, boottime_ms, boottime_ns, wall_now, wall_us }
module! { controller = crate::node::controller: migrate, run }
module! { failpoint = chrono_flow_model::testing::failpoint: NAMES, UPGRADE_NAMES, pass }
module! { health = crate::node::healthcheck: check }
module! { membership = crate::node::worker::identity: Membership }
module! { metrics = chrono_flow_platform::telemetry::metrics: command_ended, database_written, log_written, request_answered, run_ended,
start }
module! { mutation = chrono_flow_model::testing::mutation: Mutation, is, switch }
module! { oidc = chrono_flow_http::oidc: ATTEMPT_S_MAX, Attempt, Providers, Settings, Trouble }
module! { premises = crate::node::self_check: SelfCheck as Premises, SelfCheck }
module! { privacy = chrono_flow_platform::os::privacy: begin, hide_memory, open_file, take_dir, umask_before }
module! { role = crate::node::setup: ApiTls, STOP_WAIT, Signals, api_certificate, api_tls, block_on, cluster_secret, credentials,
give_back_memory, host_name, print_authority, take_data_dir }
module! { schedule = chrono_flow_model::schedule: Agenda, ClockChange, Due, Entry, Field, JobFires, Part, Schedule, ScheduleCache,
ScheduleError, ZoneDataVersion, days_in_words, foreign_warning, in_words, names_zone, seed, zone_of }
module! { secrets = chrono_flow_platform::os::secrets: Filled, fill_in, read_one }
module! { shutdown = chrono_flow_platform::os::shutdown: Shutdown }
module! { standalone = crate::node::standalone: run }
module! { telemetry = chrono_flow_platform::telemetry: start }
module! { ui = chrono_flow_ui: ASSETS, AccessPage, Ahead, BACK, Clock, Day, Draft, Exception, Explained, Frame, Goal, JobPage, JobRow,
JobsPage, Overview, Place, Question, RunPage, RunsPage, Search, Sent, Sheet, SignIn, Tab, TargetsPage, TokensPage, Explained as Told,
Wrong, access, audit, changes, cluster, confirm, definition, document, edit, empty, fields_of_form, going_on, job, jobs, last_day,
overview, partly_done, plan, preview, refill, refused, run, runs, sign_in, targets, tokens, why }
module! { worker = crate::node::worker: run }

pub mod agent {
    pub use chrono_flow_agent::{
        Agent, AgentConfig, AgentContext, AgentRequest, AgentStatus, DRAIN_MS_DEFAULT, Extras, GrantWish, HELD_RUNS_MAX, OUTPUT_TARGET,
        PendingReply, ReportQueue, SPOOL_BYTES_MAX_DEFAULT, SessionRequest, begin, begin_with, read_spooled,
    };
    module! { calls = chrono_flow_agent::cluster::calls: CLOSE_DEADLINE, Caller, HEARTBEAT_DEADLINE, LEAVE_PATIENCE, OPEN_DEADLINE,
    REPORT_DEADLINE, granted }
    module! { clock = chrono_flow_platform::os::clock: Clock, Moment, boottime_ms, boottime_ns, wall_now, wall_us }
    module! { fuzz = chrono_flow_agent::fuzz: are_valid_values, read_journal, read_spool, read_values, recover_spool }
    module! { guardian = chrono_flow_agent::guardian: End, Enforced, Guardian, GuardianError, Hang, Launch, Launched, Leftover, Limit,
    Named, Notice, SUBCOMMAND, Setuid, Spawn, SpawnError, Spawned, Waiting, kill_leftover, run_process }
    module! { links = chrono_flow_agent::cluster::links: Link, Links, Missed }
    module! { recover = chrono_flow_agent::recover: OnThisMachine, Past, Remains, recover }
    module! { request = chrono_flow_agent::http_request: SUBCOMMAND, encode, run_process }
    module! { runs = chrono_flow_agent::runs: Action, Captured, Claims, Counts, Ended, Ending, Exit, Granted, Hang, KeptEvent, KeptJob,
    LINGER_US, Launch, Limit, Limits, Now, OutputPlace, Record, Runs, SpawnFailure, Token }
    module! { tasks = chrono_flow_agent::cluster::tasks: drain, hand_back, start }
}

pub mod client {
    pub use crate::program::dispatch::run;

    pub mod completion {
        pub use crate::released::functions::{answer, man};
        pub use chrono_flow_client::completion::script;
    }

    module! { fuzz = chrono_flow_documents::fuzz: import, read_documents }
}

pub mod consensus {
    pub use chrono_flow_consensus::{
        Applied, Core, Directory, Disk, Effects, Failure, Handle, Identity, Input, Limits, Member, MemberChange, MemberRecord, MemberRole,
        Membership, NoPeers, NodeConfig, PeerQueues, ProposeError, Queued, ReadAt, ReadError, RequestError, Role, StartError, StateMachine,
        Status, Stepper, StorageError, StoredLog, StoredSnapshot, Token, Transport, Work, WorkDone, describe, start, start_on,
    };
    module! { fuzz = chrono_flow_consensus::fuzz: read_frame, read_snapshot }
}

pub mod engine {

    pub mod api {
        pub use chrono_flow_interface::released::Engine;
        pub use chrono_flow_interface::{
            AuditEnd, BackupStart, CalendarChange, CalendarEffects, CalendarsApi, Changed, ClockWait, ClusterInfo, Coming, DatabaseInfo,
            EngineError, FailedFlows, FlowError, JobChange, JobList, JobMeasures, LiveOutput, Measures, MemberInfo, Notifications,
            NotificationsChange, Peak, Plan, Requester as Asker, Requester, Triggered,
        };
    }

    module! { clock = chrono_flow_engine::clock: ClockJudge, Reading, Source }
    module! { core = chrono_flow_engine::core: Core, FATES_PER_ENTRY_MAX, MANUAL_WAIT_MS, TurnCommands as Plan, Settings, TurnCommands }
    module! { desk = chrono_flow_engine::notify_queue: NotifyQueue as Desk, Next, NotifyQueue, Outcome }
    module! { driver = chrono_flow_driver: Call, CallResult, Delivery, EngineConfig, EngineHandle, IN_PROCESS, LinkEvent, Machine,
    NobodyElse, OrderBatch, Parts, Peers, Request, SharedLedger, Spools, Surroundings, Todo, Turns, Update, assemble, reading, start }
    module! { due = chrono_flow_engine::query::due: count, instants, read, stood_for, without_row }
    module! { leases = chrono_flow_engine::leases: FRESH_MS, LEASE_OVER_MS, Leases, PERMIT_OVER_MS, unstarted_after }
    module! { placement = chrono_flow_engine::placement: Fleet, FleetIndex, Health, MANUAL_WAIT_MS, may_run }
    module! { plan = chrono_flow_engine::query::plan: Peak, Plan, Shortage, Spread, plan }
    module! { policy = chrono_flow_engine::policy: Fates, Span, missed_for_want_of_a_worker, resolve }
    module! { search = chrono_flow_engine::query::search: Coming, FolderCounts, JobList, as_it_fires, coming, folders, jobs, next_run,
    page }
    module! { staging = chrono_flow_engine::staging: Orders, STAGES_PER_BATCH_MAX, Staging }
    module! { steady = chrono_flow_engine::steady: Steady }
    module! { timers = chrono_flow_engine::fires: NextFires as Timers, fires }
    module! { upcoming = chrono_flow_engine::query::upcoming: Upcoming }
    module! { verdict = chrono_flow_engine::query::troubles: Facts, HostFacts, HostFacts as Premises, Queue, Since, troubles }
}

pub mod http {
    pub use chrono_flow_http::released::Services;
    pub use chrono_flow_http::{
        ANSWERS_BYTES_MAX_DEFAULT, BODIES_BYTES_MAX_DEFAULT, BODY_MS_DEFAULT, CONNECTIONS_MAX_DEFAULT, DRAIN_MS_DEFAULT,
        FOLLOW_COMMENT_MS_DEFAULT, FOLLOWERS_MAX_DEFAULT, IDLE_MS_DEFAULT, Server, Settings, routes,
    };
    module! { fuzz = chrono_flow_http::fuzz: read_job, read_patch, read_preview, read_query, show_job }
}

pub mod ledger {
    pub use chrono_flow_ledger::{
        About, Assign, Assignment, Audit, Begin, CalendarCommand, Change, Closing, Command, Decide, Definition, Effect, End, EntryError,
        Fate, Fire, Floor, FlowCommand, ForeignRun, ForeignRun as Stranger, Forgive, Forgiven, Group, Head, Import, Imported, Jobs, Lane,
        Ledger, Link, Member, Message, NotificationUpdate, NotificationUpdate as Tell, OpenBackfill, OpenRun, Output, PackedJob,
        PartialDecision as Half, PartialDecision, Reply, Request, Session, Skip, SnapshotError, Ties, Unfit, Waiting, WaitingFate,
        WaitingKind, Write, Written, decode_entry, encode_entry,
    };
    use chrono_flow_model::settings;

    pub const ACCESS: &str = settings::ACCESS.name;
    pub const ANNOUNCEMENTS: &str = settings::ANNOUNCEMENTS.name;
    pub const DRAINED: &str = settings::DRAINED.name;
    pub const FOLDER: &str = settings::FOLDER.name;
    pub const INVITATION: &str = settings::INVITATION.name;
    pub const INVITED_WORKER: &str = settings::INVITED_WORKER.name;
    pub const LOCK: &str = settings::LOCK.name;
    pub const TARGET: &str = settings::TARGET.name;
    pub const TOKEN: &str = settings::TOKEN.name;
    pub const WORKER_LABELS: &str = settings::WORKER_LABELS.name;
}

pub mod level {
    pub use crate::released::functions::is_earlier_version;
    pub use chrono_flow_model::level::level_max;
}

pub mod model {
    pub use chrono_flow_model::{
        AccessRule, Action, Announcements, AuditRecord, Backfill, BackfillAction, BackfillPreview, BackfillRequest, BackfillState,
        Calendar, CalendarRevision, CatchUp, ClusterId, ClusterTrouble, Cores, Date, DeliveryState, DeliveryState as Standing, Edge,
        EnvValue, Epoch, Event, FanOut, Fates, Flow, Folder, FolderInfo, Grant, HttpRequest, Identity, Invitation, InvitedWorker, Job,
        JobFlow, JobId, JobRecord, JobSpec, JobStep, JobTrouble, Lock, LockInfo, LockUser, Marks, Membership, Method, Misfit, Move, Need,
        NodeId, NotInvited, Notify, On, OnWorkerLost, Only, Origin, Outcome, OutputPart, Overlap, Part, Pause, PausedBy, Per, Reason,
        RequestPart, Retry, Revision, Rights, Role, Rule, Run, RunId, RunState, Scope, SessionId, SkipOrder, SpecText, Step, StepEdge,
        Stream, Target, TargetKind, Token, Trigger, Trouble, Unexplained, UnixMs, Usage, Values, Weekday, WhenClosed, Window, WorkerId,
        WorkerInfo, WorkerLimits, WorkerState, has_labels,
    };
    module! { access = chrono_flow_model::rights::access: Grant, Rights, Role }
    pub use chrono_flow_model::jobs::request::Signing;
    pub use chrono_flow_model::{GrantedJob, Permit, Permits, Reach, Sponsor};
    module! { actor = chrono_flow_model::rights::actor: LOCAL, NOBODY, SOMEBODY, distinct, looks_like, of_target }
    module! { audit = chrono_flow_model::rights::audit: AuditRecord, changed }
    pub use chrono_flow_model::containers::Backend;
    pub use chrono_flow_model::{Container, Login, Pull};
    module! { cores = chrono_flow_model::jobs::cores: Cores }
    module! { ending = chrono_flow_model::runs::ending: is_of_outage, sentence, size, span }
    module! { env_value = chrono_flow_model::env_value: EnvValue }
    module! { fates = chrono_flow_model::fates: Fates, STEP_MS, Scope, Unexplained, start_of, step_of }
    module! { folder = chrono_flow_model::jobs::folder: Folder, FolderInfo, Pause, PausedBy, folders_of, is_path, lies_in, split }
    module! { folder_change = chrono_flow_model::rights::folder_change: ACTION, FolderState, object }
    module! { form = chrono_flow_model::form: Misfit, allowed, check, choices, has_type, is_private_url, kind, nearest, properties,
    schema_of, shown, takes, unknown, value_of_pair }
    module! { identity = chrono_flow_model::rights::identity: AccessRule, Identity, granted, host, is_same_issuer }
    module! { ids = chrono_flow_model::ids: ClusterId, Epoch, JobId, NodeId, Revision, RunId, SessionId, WorkerId }
    module! { invitation = chrono_flow_model::rights::invitation: Directions, Invitation, InvitedWorker, KEY_BYTES, NotInvited, Parts,
    SECRET_BYTES, WorkerLimits, allow, read, short, write }

    pub mod job {
        pub use chrono_flow_model::jobs::revision::{Job, JobRecord};
        pub use chrono_flow_model::jobs::spec::{
            Action, CatchUp, GIVEN, HttpRequest, JobSpec, Method, OnWorkerLost, Overlap, RequestPart, Retry, env, labels,
            url_without_secrets,
        };
    }

    module! { job_rules = chrono_flow_model::jobs::rules: check, make_way }
    module! { limits = chrono_flow_model::limits: AFTER_FAILURES_MAX, ARGUMENTS_MAX, ARGUMENT_BYTES_MAX, BACKFILL_INSTANTS_MAX,
    BACKFILL_PARALLEL_MAX, BODY_BYTES_MAX, BUSINESS_DAY_MIN, CALENDARS_MAX, CALENDAR_DATES_MAX, CALENDAR_WARNING_DAYS,
    CALENDAR_WINDOWS_MAX, CATCH_UP_MAX_DEFAULT, CATCH_UP_MAX_MAX, CATCH_UP_WINDOW_S_DEFAULT, CATCH_UP_WINDOW_S_MAX, CLAIMS_MAX,
    CLAIM_CHARS_MAX, CLOCK_SKEW_MS_DEFAULT, COMMAND_BYTES_MAX, CORES_MAX, CORES_MIN, DAY_MS, DESCRIPTION_BYTES_MAX, EDGES_MAX,
    ENDED_BACKFILLS_MAX, ENV_BYTES_MAX, FAN_OUT_VALUES_BYTES_MAX, FILES_BYTES_MAX, FLOW_KEPT_MS, FLOW_SHARDS_MAX, GRANTS_MAX,
    HEARTBEAT_MS, HISTORY_DAYS_DEFAULT, HISTORY_RUNS_DEFAULT, IDEMPOTENCY_KEY_BYTES_MAX, IDEMPOTENCY_KEY_KEPT_MS, JITTER_S_MAX,
    JOBS_BYTES_MAX_DEFAULT, JOB_LOCKS_MAX, KEPT_FLOWS_BYTES_MAX, KILL_GRACE_S_DEFAULT, KILL_GRACE_S_MAX, LABELS_MAX,
    LABEL_NAME_CHARS_MAX, LABEL_VALUE_CHARS_MAX, LATE_AFTER_S_DEFAULT, LOCK_MAX_MAX, LONG_RUNNING_AFTER_S_DEFAULT, LOOKAHEAD_MS_DEFAULT,
    LOST_AFTER_S_DEFAULT, LOST_AFTER_S_MAX, MAX_OUTPUT_BYTES_DEFAULT, MAX_OUTPUT_BYTES_MAX, MEMORY_MAX_BYTES_MAX, MEMORY_MAX_BYTES_MIN,
    METRICS_JOBS_MAX_DEFAULT, MOVES_WAITING_MAX, MOVE_DAYS_MAX, NAME_CHARS_MAX, NEEDS_MAX, NOTIFY_AFTER_S_MAX, NOTIFY_TARGETS_MAX,
    OLD_CALENDARS_BYTES_MAX, OPEN_BACKFILLS_MAX, OUTPUT_LINES_DEFAULT, OUTPUT_LINES_MAX, OVERDUE_AFTER_S_DEFAULT, PAGE_BYTES_MAX,
    PAGE_ROWS_DEFAULT, PAGE_ROWS_MAX, PARAMETERS_MAX, PREVIEW_FIRES_DEFAULT, PREVIEW_FIRES_MAX, PRIORITY_MAX, PRIORITY_MIN,
    PROCESSES_MAX_MAX, QUEUE_MAX_DEFAULT, QUEUE_MAX_MAX, REQUEST_KEPT_MS, RETRY_BACKOFF_S_DEFAULT, RETRY_BACKOFF_S_MAX,
    RETRY_MAX_ATTEMPTS_DEFAULT, RETRY_MAX_ATTEMPTS_MAX, RETRY_MAX_BACKOFF_S_DEFAULT, SCHEDULE_BYTES_MAX, SECRET_NAME_CHARS_MAX,
    SESSION_LEASE_MS, SHARDS_MAX, SHELL_BYTES_MAX, SKIPS_MAX, SMALL_FILE_BYTES_MAX, START_DEADLINE_S_DEFAULT, START_DEADLINE_S_MAX,
    START_PERMIT_MS, STDIN_BYTES_MAX, STEPS_MAX, TARGETS_MAX, TARGET_NAME_CHARS_MAX, TIMEOUT_S_MAX, TOKEN_NAME_CHARS_MAX,
    UNRECORDED_MAX_DEFAULT, URL_BYTES_MAX, VALUES_BYTES_MAX, WAIT_MAX_S_DEFAULT, WAIT_MAX_S_MAX, WITHIN_S_MAX, WORKER_LOSSES_FREE,
    WORKER_SLOTS_DEFAULT, WORKER_SLOTS_MAX, WORKER_STOPS_MAX, WORKING_DIR_BYTES_MAX }
    module! { namer = chrono_flow_model::jobs::namer: Namer, Namers, added }
    module! { notify = chrono_flow_model::notifications::rules: ClusterTrouble, Event, JobTrouble, Notify, Rule }
    module! { output = chrono_flow_model::runs::output: OutputPart, Stream, render }
    module! { run = chrono_flow_model::runs::run: Origin, Outcome, Reason, Run, RunState, Trigger, Usage }
    module! { spec_text = chrono_flow_model::jobs::spec_text: SpecText, read }
    module! { target = chrono_flow_model::notifications::target: Announcements, DeliveryState, HIDDEN, LIMITS_LEVEL,
    DeliveryState as Standing, Target, TargetKind, new_key, read_key }
    module! { text = chrono_flow_model::text: is_deceptive, visible }
    module! { time = chrono_flow_model::time: NotATimestamp, UnixMs }
    module! { token = chrono_flow_model::rights::token: PREFIX, Parts, Token, hash, is_of_provider, made_through, read, write }
    module! { trouble = chrono_flow_model::trouble: Trouble }
    module! { worker = chrono_flow_model::worker: LabelChange, NodeVersion, WorkerInfo, WorkerRefusal, WorkerState, has_labels }
}

pub mod notify {
    pub use chrono_flow_driver::notify::{Background, Failure, Letter, Mailer, Settings, environment, letter, test};
    module! { trace = chrono_flow_driver::notify::trace: request }
}

pub mod peers {
    pub use chrono_flow_consensus::peers::{Addresses, CallError, Node, PeerCalls, PeerLinks, PeerRequests, PeerServer};
    module! { founding = chrono_flow_consensus::peers::founding: Founding, FoundingError, decide, judge }
}

pub mod rpc {
    pub use chrono_flow_rpc::{Controller, ControllerClient, Peer, PeerClient, Worker, WorkerClient, bounded, within};
    module! { admission = chrono_flow_rpc::services::admission: ADMISSION_BYTES_MAX, Admission, AdmissionClient, AdmissionRequest,
    AdmissionResponse, AdmissionStub, Admitted, Certify, ServeAdmission }
    module! { callers = chrono_flow_rpc::released::callers: Call, Callers, Lag }
    module! { client = chrono_flow_rpc::client: Connected, Reconnecting }
    module! { codec = chrono_flow_rpc::codec: CALL_DEADLINE_MAX, Postcard, serving, transport, transport_of }
    module! { credentials = chrono_flow_rpc::auth::credentials: Caller, CredentialFiles, Credentials, key_text }
    module! { dial = chrono_flow_rpc::tcp::dial: TcpDial }
    module! { handshake = chrono_flow_rpc::released::handshake: HANDSHAKE_TIMEOUT, HELLO_BYTES_MAX, HandshakeError, Hello, Name, Service,
    accept, dial }
    module! { link = chrono_flow_rpc::link: Backoff, Connection, Dial, Io, Purpose, ToWorker }
    module! { listen = chrono_flow_rpc::tcp::listen: Listener }
    module! { peer = chrono_flow_rpc::services::peer: CallerState as AskerStanding, CallerState, FRAMES_BYTES_MAX, MembersWish,
    PEER_CALL_BYTES_MAX, Peer, PeerClient, PeerRequest, PeerResponse, PeerState, PeerStub, Proposed, Pulse, SNAPSHOT_BYTES_MAX,
    SNAPSHOT_CHUNK_BYTES_MAX, ServePeer, SnapshotChunk, PeerState as Standing }
    module! { secret = chrono_flow_rpc::auth::secret: ClusterSecret, SECRET_BYTES_MAX, SECRET_BYTES_MIN, SecretError }
    module! { wire = chrono_flow_rpc::services::wire: Cancel, CloseSession, Controller, ControllerClient, ControllerRequest,
    ControllerResponse, ControllerStub, FRAME_BYTES_MAX, Grant, Heartbeat, HeldPhase, HeldRun, INLINE_OUTPUT_BYTES_MAX, Keeping, Layout,
    OUTPUT_PAGE_BYTES_MAX, OpenSession, Order, OutputPage, PROTOCOL_VERSION, REPORT_BATCH_RUNS_MAX, ReadOutput, Refusal, Report,
    ReportAck, RevokeAck, RunEvent, RunRef, RunReport, STAGE_BATCH_BYTES_MAX, STAGE_BATCH_RUNS_MAX, ServeController, ServeWorker,
    SessionOpened, Stage, StageAck, StageResult, Worker, WorkerClient, WorkerHealth, WorkerRequest, WorkerResponse, WorkerStub }
}

pub mod store {
    pub use chrono_flow_model::PastRevision;
    pub use chrono_flow_store::released::Store;
    pub use chrono_flow_store::{
        AUDIT_OF_FOLDER_MAX, AUDIT_OF_RUN_MAX, ChangeRecord, Claim, Claim as Standing, JobFilter, JobPage, OutputRecord, PastPage,
        RecordBatch, Recorded, RestoreMark, Result, Retention, RunCursor, RunFilter, RunRecord, SetAside, SettingRow, SettingsChange, Step,
        StoreError, StoredOutput, StoredSettings,
    };
    module! { postgres = chrono_flow_store::postgres: POOL_MAX_DEFAULT, PostgresConfig, PostgresStore, migrate }
    module! { sqlite = chrono_flow_store::sqlite: SqliteStore }
}

pub mod tls {
    pub use crate::released::functions::trusted_by_clients;
    pub use chrono_flow_platform::tls::{authorities, provider, system_authorities, trusting_file, trusting_system};
    module! { certificate = chrono_flow_platform::tls::certificate: Shown, ShownCertificate, Source }
}
