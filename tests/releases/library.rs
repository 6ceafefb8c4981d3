//! The public names of the library that releases have. If one of them no longer resolves, this file does not compile.
//!
//! Add the new names of a release here. Never remove one: give it a line in `src/released/paths.rs`.
#![allow(unused_imports)]

/// Imports the names of each module in a scope of their own.
macro_rules! resolve {
    ($($($module:ident)::+: $($name:ident)+;)+) => {
        $(const _: () = { use chrono_flow::$($module)::+::{$($name),+}; };)+
    };
}

resolve! {
    failpoint: NAMES UPGRADE_NAMES pass;
    agent: Agent AgentConfig AgentContext AgentRequest AgentStatus DRAIN_MS_DEFAULT GrantWish HELD_RUNS_MAX OUTPUT_TARGET PendingReply
        ReportQueue SPOOL_BYTES_MAX_DEFAULT SessionRequest begin begin_with clock read_spooled;
    agent::calls: CLOSE_DEADLINE Caller HEARTBEAT_DEADLINE LEAVE_PATIENCE OPEN_DEADLINE REPORT_DEADLINE granted;
    agent::fuzz: read_journal read_spool recover_spool;
    agent::guardian: End Enforced Guardian GuardianError Hang Launch Launched Leftover Limit Named Notice SUBCOMMAND Setuid Spawn SpawnError
        Spawned Waiting kill_leftover run_process;
    agent::links: Link Links Missed;
    agent::recover: OnThisMachine Past Remains recover;
    agent::request: SUBCOMMAND encode run_process;
    agent::runs: Action Captured Claims Counts Ended Ending Exit Granted Hang LINGER_US Launch Limits Now OutputPlace Record Runs
        SpawnFailure Token;
    agent::tasks: drain start;
    authority: Authority Certified KEY_BYTES NodeKey anchor_of_nodes new_node_key;
    cli: CaCli CaCommand Cli CliCommand DatabaseFlags Flags Healthcheck HealthcheckCli HealthcheckCommand MigrateCli MigrateCommand;
    cli::client: AccessCommand Apply AuditCommand ClientCli ClientCommand ClientOptions ClusterCommand FolderCommand Format ImportCommand
        ImportFrom JobCommand JobFields JobList RunCommand RunList SERVER_DEFAULT ScheduleCommand ServiceCommand Shell StreamName
        TOKEN_VARIABLE TargetCommand TokenCommand WorkerCommand is_asked_for;
    client: run;
    client::completion: answer man script;
    clock: Clock Moment boottime_ms boottime_ns wall_now wall_us;
    config: CLUSTER_SECRET_VARIABLE Config ControllerConfig DATABASE_PASSWORD_VARIABLE DATABASE_URL_VARIABLE Execution HttpConfig HttpTls
        INVITATION_VARIABLE RpcConfig SecretConfig Secrets Setuid StandaloneConfig WorkerConfig;
    consensus: Applied Core Directory Disk Effects Failure Handle Identity Input Limits Member MemberChange MemberRecord MemberRole
        Membership NoPeers NodeConfig PeerQueues ProposeError Queued ReadAt ReadError RequestError Role StartError StateMachine Status
        Stepper StorageError StoredLog StoredSnapshot Token Transport Work WorkDone describe start start_on;
    consensus::fuzz: read_frame read_snapshot;
    controller: migrate run;
    engine::api: Asker AuditEnd Changed ClockWait ClusterInfo Coming Engine EngineError JobChange JobList JobMeasures LiveOutput Measures
        MemberInfo Notifications NotificationsChange Peak Plan Triggered;
    engine::clock: ClockJudge Reading Source;
    engine::core: Core FATES_PER_ENTRY_MAX MANUAL_WAIT_MS Plan Settings;
    engine::desk: Desk Next Outcome;
    engine::driver: Call CallResult Delivery EngineConfig EngineHandle IN_PROCESS LinkEvent Machine NobodyElse OrderBatch Parts Peers
        Request SharedLedger Spools Surroundings Todo Turns Update assemble reading start;
    engine::due: count instants read stood_for without_row;
    engine::leases: FRESH_MS LEASE_OVER_MS Leases PERMIT_OVER_MS unstarted_after;
    engine::placement: Fleet Health may_run;
    engine::plan: Peak Plan Shortage Spread plan;
    engine::policy: Fates Span missed_for_want_of_a_worker resolve;
    engine::search: FolderCounts as_it_fires coming folders jobs next_run page;
    engine::staging: Orders STAGES_PER_BATCH_MAX Staging;
    engine::steady: Steady;
    engine::timers: Timers fires;
    engine::upcoming: Upcoming;
    engine::verdict: Facts Premises Queue Since troubles;
    health: check;
    http: ANSWERS_BYTES_MAX_DEFAULT BODIES_BYTES_MAX_DEFAULT BODY_MS_DEFAULT CONNECTIONS_MAX_DEFAULT DRAIN_MS_DEFAULT FOLLOWERS_MAX_DEFAULT
        FOLLOW_COMMENT_MS_DEFAULT IDLE_MS_DEFAULT Server Services Settings routes;
    http::fuzz: read_job read_patch read_preview read_query show_job;
    ledger: ACCESS ANNOUNCEMENTS About Assign Assignment Audit Begin Change Closing Command DRAINED Decide Definition Effect EntryError
        FOLDER Fate Fire Floor Forgive Forgiven Half Head INVITATION INVITED_WORKER Import Imported Jobs Lane Ledger Message OpenRun Output
        PackedJob Reply Request Session Skip SnapshotError Stranger TARGET TOKEN Tell Waiting WaitingFate WaitingKind Write Written
        decode_entry encode_entry;
    level: is_earlier_version level_max;
    membership: Membership;
    metrics: command_ended database_written log_written request_answered run_ended start;
    model: AccessRule Action Announcements AuditRecord CatchUp ClusterId ClusterTrouble Cores EnvValue Epoch Event Fates Folder FolderInfo
        Grant HttpRequest Identity Invitation InvitedWorker Job JobId JobRecord JobSpec JobTrouble Method Misfit NodeId NotInvited Notify
        OnWorkerLost Origin Outcome OutputPart Overlap Pause PausedBy Reason Retry Revision Rights Role Rule Run RunId RunState Scope
        SessionId SpecText Standing Stream Target TargetKind Token Trigger Trouble Unexplained UnixMs WorkerId WorkerInfo WorkerLimits
        WorkerState has_labels;
    model::access: Grant Rights Role;
    model::actor: LOCAL NOBODY SOMEBODY distinct looks_like of_target;
    model::audit: AuditRecord changed;
    model::cores: Cores;
    model::ending: is_of_outage sentence span;
    model::env_value: EnvValue;
    model::fates: Fates STEP_MS Scope Unexplained start_of step_of;
    model::folder: Folder FolderInfo Pause PausedBy folders_of is_path lies_in split;
    model::folder_change: ACTION FolderState object;
    model::form: Misfit allowed check choices has_type is_private_url kind nearest properties schema_of shown takes unknown value_of_pair;
    model::identity: AccessRule Identity granted host is_same_issuer;
    model::ids: ClusterId Epoch JobId NodeId Revision RunId SessionId WorkerId;
    model::invitation: Invitation InvitedWorker KEY_BYTES NotInvited Parts SECRET_BYTES WorkerLimits allow read write;
    model::job: Action CatchUp GIVEN HttpRequest Job JobRecord JobSpec Method OnWorkerLost Overlap Retry env labels url_without_secrets;
    model::job_rules: check make_way;
    model::limits: AFTER_FAILURES_MAX ARGUMENTS_MAX ARGUMENT_BYTES_MAX BODY_BYTES_MAX CATCH_UP_MAX_DEFAULT CATCH_UP_MAX_MAX
        CATCH_UP_WINDOW_S_DEFAULT CATCH_UP_WINDOW_S_MAX CLAIMS_MAX CLAIM_CHARS_MAX CLOCK_SKEW_MS_DEFAULT COMMAND_BYTES_MAX CORES_MAX
        CORES_MIN DESCRIPTION_BYTES_MAX ENV_BYTES_MAX GRANTS_MAX HEARTBEAT_MS HISTORY_DAYS_DEFAULT HISTORY_RUNS_DEFAULT
        IDEMPOTENCY_KEY_BYTES_MAX IDEMPOTENCY_KEY_KEPT_MS JITTER_S_MAX KILL_GRACE_S_DEFAULT KILL_GRACE_S_MAX LABELS_MAX LABEL_NAME_CHARS_MAX
        LABEL_VALUE_CHARS_MAX LATE_AFTER_S_DEFAULT LONG_RUNNING_AFTER_S_DEFAULT LOOKAHEAD_MS_DEFAULT LOST_AFTER_S_DEFAULT LOST_AFTER_S_MAX
        MAX_OUTPUT_BYTES_DEFAULT MAX_OUTPUT_BYTES_MAX MEMORY_MAX_BYTES_MAX MEMORY_MAX_BYTES_MIN METRICS_JOBS_MAX_DEFAULT NAME_CHARS_MAX
        NOTIFY_AFTER_S_MAX NOTIFY_TARGETS_MAX OUTPUT_LINES_DEFAULT OUTPUT_LINES_MAX OVERDUE_AFTER_S_DEFAULT PAGE_BYTES_MAX PAGE_ROWS_DEFAULT
        PAGE_ROWS_MAX PARAMETERS_MAX PREVIEW_FIRES_DEFAULT PREVIEW_FIRES_MAX PROCESSES_MAX_MAX QUEUE_MAX_DEFAULT QUEUE_MAX_MAX
        REQUEST_KEPT_MS RETRY_BACKOFF_S_DEFAULT RETRY_BACKOFF_S_MAX RETRY_MAX_ATTEMPTS_DEFAULT RETRY_MAX_ATTEMPTS_MAX
        RETRY_MAX_BACKOFF_S_DEFAULT SCHEDULE_BYTES_MAX SECRET_NAME_CHARS_MAX SESSION_LEASE_MS SHELL_BYTES_MAX START_DEADLINE_S_DEFAULT
        START_DEADLINE_S_MAX START_PERMIT_MS STDIN_BYTES_MAX TARGETS_MAX TARGET_NAME_CHARS_MAX TIMEOUT_S_MAX TOKEN_NAME_CHARS_MAX
        UNRECORDED_MAX_DEFAULT URL_BYTES_MAX WORKER_LOSSES_FREE WORKER_SLOTS_DEFAULT WORKER_SLOTS_MAX WORKER_STOPS_MAX
        WORKING_DIR_BYTES_MAX;
    model::namer: Namer Namers added;
    model::notify: ClusterTrouble Event JobTrouble Notify Rule;
    model::output: OutputPart Stream render;
    model::run: Origin Outcome Reason Run RunState Trigger;
    model::spec_text: SpecText read;
    model::target: Announcements HIDDEN LIMITS_LEVEL Standing Target TargetKind new_key read_key;
    model::text: is_deceptive visible;
    model::time: NotATimestamp UnixMs;
    model::token: PREFIX Parts Token hash is_of_provider made_through read write;
    model::trouble: Trouble;
    model::worker: WorkerInfo WorkerState has_labels;
    mutation: Mutation is switch;
    notify: Background Failure Letter Mailer Settings environment letter test;
    notify::trace: request;
    oidc: ATTEMPT_S_MAX Attempt Providers Settings Trouble;
    peers: Addresses CallError Node PeerCalls PeerLinks PeerRequests PeerServer;
    peers::founding: Founding FoundingError decide judge;
    premises: Premises;
    privacy: begin hide_memory open_file take_dir umask_before;
    role: ApiTls STOP_WAIT Signals api_certificate api_tls block_on cluster_secret credentials give_back_memory print_authority
        take_data_dir;
    rpc: Controller ControllerClient Peer PeerClient Worker WorkerClient bounded within;
    rpc::admission: ADMISSION_BYTES_MAX Admission AdmissionClient AdmissionRequest AdmissionResponse Admitted Certify;
    rpc::callers: Call Callers Lag;
    rpc::client: Connected Reconnecting;
    rpc::codec: CALL_DEADLINE_MAX Postcard serving transport transport_of;
    rpc::credentials: Caller CredentialFiles Credentials key_text;
    rpc::dial: TcpDial;
    rpc::handshake: HANDSHAKE_TIMEOUT HELLO_BYTES_MAX HandshakeError Hello Name Service accept dial;
    rpc::link: Backoff Connection Dial Io;
    rpc::listen: Listener;
    rpc::peer: AskerStanding FRAMES_BYTES_MAX MembersWish PEER_CALL_BYTES_MAX Peer PeerClient PeerRequest PeerResponse Proposed Pulse
        SNAPSHOT_BYTES_MAX SNAPSHOT_CHUNK_BYTES_MAX SnapshotChunk Standing;
    rpc::secret: ClusterSecret SECRET_BYTES_MAX SECRET_BYTES_MIN SecretError;
    rpc::wire: Cancel CloseSession Controller ControllerClient ControllerRequest ControllerResponse FRAME_BYTES_MAX Grant Heartbeat
        HeldPhase HeldRun INLINE_OUTPUT_BYTES_MAX OUTPUT_PAGE_BYTES_MAX OpenSession Order OutputPage PROTOCOL_VERSION REPORT_BATCH_RUNS_MAX
        ReadOutput Refusal Report ReportAck RevokeAck RunEvent RunRef RunReport STAGE_BATCH_BYTES_MAX STAGE_BATCH_RUNS_MAX SessionOpened
        Stage StageAck StageResult Worker WorkerClient WorkerHealth WorkerRequest WorkerResponse;
    schedule: ClockChange Field JobFires Part Schedule ScheduleCache ScheduleError in_words names_zone seed zone_of;
    secrets: Filled fill_in read_one;
    shutdown: Shutdown;
    standalone: run;
    store: AUDIT_OF_FOLDER_MAX AUDIT_OF_RUN_MAX ChangeRecord JobFilter JobPage OutputRecord PastPage PastRevision RecordBatch Recorded
        Result Retention RunCursor RunFilter RunRecord SetAside Standing Step Store StoreError StoredOutput;
    store::postgres: POOL_MAX_DEFAULT PostgresConfig PostgresStore migrate;
    store::sqlite: SqliteStore;
    telemetry: start;
    tls: authorities provider system_authorities trusted_by_clients trusting_file trusting_system;
    tls::certificate: Shown ShownCertificate Source;
    ui: ASSETS AccessPage Ahead BACK Clock Day Draft Frame Goal JobPage JobRow JobsPage Overview Place Question RunPage RunsPage Search Sent
        Sheet SignIn Tab TargetsPage TokensPage Told Wrong access audit changes cluster confirm definition document edit empty
        fields_of_form going_on job jobs last_day overview partly_done plan preview refill refused run runs sign_in targets tokens why;
    worker: run;
}
