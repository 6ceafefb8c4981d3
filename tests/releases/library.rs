//! The public names of the library that releases have. If one of them no longer resolves, this file does not compile.
//!
//! The library is frozen, so this list never changes. If an item moves or gets another name, change its line in `src/released/paths.rs`.
#![allow(unused_imports)]

/// Imports the names of each module in a scope of their own.
macro_rules! resolve {
    ($($($module:ident)::+: $($name:ident)+;)+) => {
        $(const _: () = { use chrono_flow::$($module)::+::{$($name),+}; };)+
    };
}

use chrono_flow::{Allocator, main as _};

resolve! {
    agent: Agent AgentConfig AgentContext AgentRequest AgentStatus DRAIN_MS_DEFAULT Extras GrantWish HELD_RUNS_MAX OUTPUT_TARGET
        PendingReply ReportQueue SPOOL_BYTES_MAX_DEFAULT SessionRequest begin begin_with read_spooled;
    agent::calls: CLOSE_DEADLINE Caller HEARTBEAT_DEADLINE LEAVE_PATIENCE OPEN_DEADLINE REPORT_DEADLINE granted;
    agent::clock: Clock Moment boottime_ms boottime_ns wall_now wall_us;
    agent::fuzz: are_valid_values read_journal read_spool read_values recover_spool;
    agent::guardian: End Enforced Guardian GuardianError Hang Launch Launched Leftover Limit Named Notice SUBCOMMAND Setuid Spawn SpawnError
        Spawned Waiting kill_leftover run_process;
    agent::links: Link Links Missed;
    agent::recover: OnThisMachine Past Remains recover;
    agent::request: SUBCOMMAND encode run_process;
    agent::runs: Action Captured Claims Counts Ended Ending Exit Granted Hang KeptEvent KeptJob LINGER_US Launch Limit Limits Now
        OutputPlace Record Runs SpawnFailure Token;
    agent::tasks: drain hand_back start;
    authority: Authority Certified KEY_BYTES NodeKey anchor_of_nodes new_node_key;
    cli: CaCli CaCommand Cli CliCommand DatabaseFlags Flags Healthcheck HealthcheckCli HealthcheckCommand MigrateCli MigrateCommand;
    cli::client: AccessCommand Apply AuditCommand BackfillCommand Backup CalendarCommand CalendarImport CalendarSet ClientCli ClientCommand
        ClientOptions ClusterCommand FlowCommand FolderCommand Format ImportCommand ImportFrom JobBackfill JobCommand JobFields JobList
        JobSkip LockCommand Restore RunCommand RunGrep RunList SERVER_DEFAULT ScheduleCommand ScheduleDays ServiceCommand Shell StreamName
        TOKEN_VARIABLE TargetCommand TokenCommand WorkerCommand is_asked_for;
    cli::client: Check HookCommand HookSet JobHistory SecretCommand TimerCommand;
    client: run;
    client::completion: answer man script;
    client::fuzz: import read_documents;
    clock: Clock Moment boottime_ms boottime_ns wall_now wall_us;
    config: CLUSTER_SECRET_VARIABLE Config ControllerConfig DATABASE_PASSWORD_VARIABLE DATABASE_URL_VARIABLE Execution HttpConfig HttpTls
        INVITATION_VARIABLE RpcConfig SecretConfig Secrets Setuid StandaloneConfig WorkerConfig;
    consensus: Applied Core Directory Disk Effects Failure Handle Identity Input Limits Member MemberChange MemberRecord MemberRole
        Membership NoPeers NodeConfig PeerQueues ProposeError Queued ReadAt ReadError RequestError Role StartError StateMachine Status
        Stepper StorageError StoredLog StoredSnapshot Token Transport Work WorkDone describe start start_on;
    consensus::fuzz: read_frame read_snapshot;
    controller: migrate run;
    engine::api: Asker AuditEnd BackupStart CalendarChange CalendarEffects CalendarsApi Changed ClockWait ClusterInfo Coming DatabaseInfo
        Engine EngineError FailedFlows FlowError JobChange JobList JobMeasures LiveOutput Measures MemberInfo Notifications
        NotificationsChange Peak Plan Requester Triggered;
    engine::clock: ClockJudge Reading Source;
    engine::core: Core FATES_PER_ENTRY_MAX MANUAL_WAIT_MS Plan Settings TurnCommands;
    engine::desk: Desk Next NotifyQueue Outcome;
    engine::driver: Call CallResult Delivery EngineConfig EngineHandle IN_PROCESS LinkEvent Machine NobodyElse OrderBatch Parts Peers
        Request SharedLedger Spools Surroundings Todo Turns Update assemble reading start;
    engine::due: count instants read stood_for without_row;
    engine::leases: FRESH_MS LEASE_OVER_MS Leases PERMIT_OVER_MS unstarted_after;
    engine::placement: Fleet FleetIndex Health MANUAL_WAIT_MS may_run;
    engine::plan: Peak Plan Shortage Spread plan;
    engine::policy: Fates Span missed_for_want_of_a_worker resolve;
    engine::search: Coming FolderCounts JobList as_it_fires coming folders jobs next_run page;
    engine::staging: Orders STAGES_PER_BATCH_MAX Staging;
    engine::steady: Steady;
    engine::timers: Timers fires;
    engine::upcoming: Upcoming;
    engine::verdict: Facts HostFacts Premises Queue Since troubles;
    failpoint: NAMES UPGRADE_NAMES pass;
    health: check;
    http: ANSWERS_BYTES_MAX_DEFAULT BODIES_BYTES_MAX_DEFAULT BODY_MS_DEFAULT CONNECTIONS_MAX_DEFAULT DRAIN_MS_DEFAULT FOLLOWERS_MAX_DEFAULT
        FOLLOW_COMMENT_MS_DEFAULT IDLE_MS_DEFAULT Server Services Settings routes;
    http::fuzz: read_job read_patch read_preview read_query show_job;
    ledger: ACCESS ANNOUNCEMENTS About Assign Assignment Audit Begin CalendarCommand Change Closing Command DRAINED Decide Definition Effect
        End EntryError FOLDER Fate Fire Floor FlowCommand ForeignRun Forgive Forgiven Group Half Head INVITATION INVITED_WORKER Import
        Imported Jobs LOCK Lane Ledger Link Member Message NotificationUpdate OpenBackfill OpenRun Output PackedJob PartialDecision Reply
        Request Session Skip SnapshotError Stranger TARGET TOKEN Tell Ties Unfit WORKER_LABELS Waiting WaitingFate WaitingKind Write Written
        decode_entry encode_entry;
    level: is_earlier_version level_max;
    membership: Membership;
    metrics: command_ended database_written log_written request_answered run_ended start;
    model: AccessRule Action Announcements AuditRecord Backfill BackfillAction BackfillPreview BackfillRequest BackfillState Calendar
        CalendarRevision CatchUp ClusterId ClusterTrouble Cores Date DeliveryState Edge EnvValue Epoch Event FanOut Fates Flow Folder
        FolderInfo Grant HttpRequest Identity Invitation InvitedWorker Job JobFlow JobId JobRecord JobSpec JobStep JobTrouble Lock LockInfo
        LockUser Marks Membership Method Misfit Move Need NodeId NotInvited Notify On OnWorkerLost Only Origin Outcome OutputPart Overlap
        Part Pause PausedBy Per Reason RequestPart Retry Revision Rights Role Rule Run RunId RunState Scope SessionId SkipOrder SpecText
        Standing Step StepEdge Stream Target TargetKind Token Trigger Trouble Unexplained UnixMs Usage Values Weekday WhenClosed Window
        WorkerId WorkerInfo WorkerLimits WorkerState has_labels;
    model: Backend Container GrantedJob Login Permit Permits Pull Reach Signing Sponsor;
    model::access: Grant Rights Role;
    model::actor: LOCAL NOBODY SOMEBODY distinct looks_like of_target;
    model::audit: AuditRecord changed;
    model::cores: Cores;
    model::ending: is_of_outage sentence size span;
    model::env_value: EnvValue;
    model::fates: Fates STEP_MS Scope Unexplained start_of step_of;
    model::folder: Folder FolderInfo Pause PausedBy folders_of is_path lies_in split;
    model::folder_change: ACTION FolderState object;
    model::form: Misfit allowed check choices has_type is_private_url kind nearest properties schema_of shown takes unknown value_of_pair;
    model::identity: AccessRule Identity granted host is_same_issuer;
    model::ids: ClusterId Epoch JobId NodeId Revision RunId SessionId WorkerId;
    model::invitation: Directions Invitation InvitedWorker KEY_BYTES NotInvited Parts SECRET_BYTES WorkerLimits allow read short write;
    model::job: Action CatchUp GIVEN HttpRequest Job JobRecord JobSpec Method OnWorkerLost Overlap RequestPart Retry env labels
        url_without_secrets;
    model::job_rules: check make_way;
    model::limits: AFTER_FAILURES_MAX ARGUMENTS_MAX ARGUMENT_BYTES_MAX BACKFILL_INSTANTS_MAX BACKFILL_PARALLEL_MAX BODY_BYTES_MAX
        BUSINESS_DAY_MIN CALENDARS_MAX CALENDAR_DATES_MAX CALENDAR_WARNING_DAYS CALENDAR_WINDOWS_MAX CATCH_UP_MAX_DEFAULT CATCH_UP_MAX_MAX
        CATCH_UP_WINDOW_S_DEFAULT CATCH_UP_WINDOW_S_MAX CLAIMS_MAX CLAIM_CHARS_MAX CLOCK_SKEW_MS_DEFAULT COMMAND_BYTES_MAX CORES_MAX
        CORES_MIN DAY_MS DESCRIPTION_BYTES_MAX EDGES_MAX ENDED_BACKFILLS_MAX ENV_BYTES_MAX FAN_OUT_VALUES_BYTES_MAX FILES_BYTES_MAX
        FLOW_KEPT_MS FLOW_SHARDS_MAX GRANTS_MAX HEARTBEAT_MS HISTORY_DAYS_DEFAULT HISTORY_RUNS_DEFAULT IDEMPOTENCY_KEY_BYTES_MAX
        IDEMPOTENCY_KEY_KEPT_MS JITTER_S_MAX JOBS_BYTES_MAX_DEFAULT JOB_LOCKS_MAX KEPT_FLOWS_BYTES_MAX KILL_GRACE_S_DEFAULT KILL_GRACE_S_MAX
        LABELS_MAX LABEL_NAME_CHARS_MAX LABEL_VALUE_CHARS_MAX LATE_AFTER_S_DEFAULT LOCK_MAX_MAX LONG_RUNNING_AFTER_S_DEFAULT
        LOOKAHEAD_MS_DEFAULT LOST_AFTER_S_DEFAULT LOST_AFTER_S_MAX MAX_OUTPUT_BYTES_DEFAULT MAX_OUTPUT_BYTES_MAX MEMORY_MAX_BYTES_MAX
        MEMORY_MAX_BYTES_MIN METRICS_JOBS_MAX_DEFAULT MOVES_WAITING_MAX MOVE_DAYS_MAX NAME_CHARS_MAX NEEDS_MAX NOTIFY_AFTER_S_MAX
        NOTIFY_TARGETS_MAX OLD_CALENDARS_BYTES_MAX OPEN_BACKFILLS_MAX OUTPUT_LINES_DEFAULT OUTPUT_LINES_MAX OVERDUE_AFTER_S_DEFAULT
        PAGE_BYTES_MAX PAGE_ROWS_DEFAULT PAGE_ROWS_MAX PARAMETERS_MAX PREVIEW_FIRES_DEFAULT PREVIEW_FIRES_MAX PRIORITY_MAX PRIORITY_MIN
        PROCESSES_MAX_MAX QUEUE_MAX_DEFAULT QUEUE_MAX_MAX REQUEST_KEPT_MS RETRY_BACKOFF_S_DEFAULT RETRY_BACKOFF_S_MAX
        RETRY_MAX_ATTEMPTS_DEFAULT RETRY_MAX_ATTEMPTS_MAX RETRY_MAX_BACKOFF_S_DEFAULT SCHEDULE_BYTES_MAX SECRET_NAME_CHARS_MAX
        SESSION_LEASE_MS SHARDS_MAX SHELL_BYTES_MAX SKIPS_MAX SMALL_FILE_BYTES_MAX START_DEADLINE_S_DEFAULT START_DEADLINE_S_MAX
        START_PERMIT_MS STDIN_BYTES_MAX STEPS_MAX TARGETS_MAX TARGET_NAME_CHARS_MAX TIMEOUT_S_MAX TOKEN_NAME_CHARS_MAX
        UNRECORDED_MAX_DEFAULT URL_BYTES_MAX VALUES_BYTES_MAX WAIT_MAX_S_DEFAULT WAIT_MAX_S_MAX WITHIN_S_MAX WORKER_LOSSES_FREE
        WORKER_SLOTS_DEFAULT WORKER_SLOTS_MAX WORKER_STOPS_MAX WORKING_DIR_BYTES_MAX;
    model::namer: Namer Namers added;
    model::notify: ClusterTrouble Event JobTrouble Notify Rule;
    model::output: OutputPart Stream render;
    model::run: Origin Outcome Reason Run RunState Trigger Usage;
    model::spec_text: SpecText read;
    model::target: Announcements DeliveryState HIDDEN LIMITS_LEVEL Standing Target TargetKind new_key read_key;
    model::text: is_deceptive visible;
    model::time: NotATimestamp UnixMs;
    model::token: PREFIX Parts Token hash is_of_provider made_through read write;
    model::trouble: Trouble;
    model::worker: LabelChange NodeVersion WorkerInfo WorkerRefusal WorkerState has_labels;
    mutation: Mutation is switch;
    notify: Background Failure Letter Mailer Settings environment letter test;
    notify::trace: request;
    oidc: ATTEMPT_S_MAX Attempt Providers Settings Trouble;
    peers: Addresses CallError Node PeerCalls PeerLinks PeerRequests PeerServer;
    peers::founding: Founding FoundingError decide judge;
    premises: Premises SelfCheck;
    privacy: begin hide_memory open_file take_dir umask_before;
    role: ApiTls STOP_WAIT Signals api_certificate api_tls block_on cluster_secret credentials give_back_memory host_name print_authority
        take_data_dir;
    rpc: Controller ControllerClient Peer PeerClient Worker WorkerClient bounded within;
    rpc::admission: ADMISSION_BYTES_MAX Admission AdmissionClient AdmissionRequest AdmissionResponse AdmissionStub Admitted Certify
        ServeAdmission;
    rpc::callers: Call Callers Lag;
    rpc::client: Connected Reconnecting;
    rpc::codec: CALL_DEADLINE_MAX Postcard serving transport transport_of;
    rpc::credentials: Caller CredentialFiles Credentials key_text;
    rpc::dial: TcpDial;
    rpc::handshake: HANDSHAKE_TIMEOUT HELLO_BYTES_MAX HandshakeError Hello Name Service accept dial;
    rpc::link: Backoff Connection Dial Io Purpose ToWorker;
    rpc::listen: Listener;
    rpc::peer: AskerStanding CallerState FRAMES_BYTES_MAX MembersWish PEER_CALL_BYTES_MAX Peer PeerClient PeerRequest PeerResponse PeerState
        PeerStub Proposed Pulse SNAPSHOT_BYTES_MAX SNAPSHOT_CHUNK_BYTES_MAX ServePeer SnapshotChunk Standing;
    rpc::secret: ClusterSecret SECRET_BYTES_MAX SECRET_BYTES_MIN SecretError;
    rpc::wire: Cancel CloseSession Controller ControllerClient ControllerRequest ControllerResponse ControllerStub FRAME_BYTES_MAX Grant
        Heartbeat HeldPhase HeldRun INLINE_OUTPUT_BYTES_MAX Keeping Layout OUTPUT_PAGE_BYTES_MAX OpenSession Order OutputPage
        PROTOCOL_VERSION REPORT_BATCH_RUNS_MAX ReadOutput Refusal Report ReportAck RevokeAck RunEvent RunRef RunReport STAGE_BATCH_BYTES_MAX
        STAGE_BATCH_RUNS_MAX ServeController ServeWorker SessionOpened Stage StageAck StageResult Worker WorkerClient WorkerHealth
        WorkerRequest WorkerResponse WorkerStub;
    schedule: Agenda ClockChange Due Entry Field JobFires Part Schedule ScheduleCache ScheduleError ZoneDataVersion days_in_words
        foreign_warning in_words names_zone seed zone_of;
    secrets: Filled fill_in read_one;
    shutdown: Shutdown;
    standalone: run;
    store: AUDIT_OF_FOLDER_MAX AUDIT_OF_RUN_MAX ChangeRecord Claim JobFilter JobPage OutputRecord PastPage PastRevision RecordBatch Recorded
        RestoreMark Result Retention RunCursor RunFilter RunRecord SetAside SettingRow SettingsChange Standing Step Store StoreError
        StoredOutput StoredSettings;
    store::postgres: POOL_MAX_DEFAULT PostgresConfig PostgresStore migrate;
    store::sqlite: SqliteStore;
    telemetry: start;
    tls: authorities provider system_authorities trusted_by_clients trusting_file trusting_system;
    tls::certificate: Shown ShownCertificate Source;
    ui: ASSETS AccessPage Ahead BACK Clock Day Draft Exception Explained Frame Goal JobPage JobRow JobsPage Overview Place Question RunPage
        RunsPage Search Sent Sheet SignIn Tab TargetsPage TokensPage Told Wrong access audit changes cluster confirm definition document
        edit empty fields_of_form going_on job jobs last_day overview partly_done plan preview refill refused run runs sign_in targets
        tokens why;
    worker: run;
}
