//! The rules that can be removed, and the limits of a check.

/// Tests remove each rule separately. The names are those in docs/protocol.md.
#[derive(Clone, Debug)]
pub struct Rules {
    /// B2: a decision is refused if another one was applied before it.
    pub compare_and_set: bool,
    /// B2: a leader stages only applied runs, never proposed ones.
    pub stage_after_commit: bool,
    /// B11: the start time is part of the entry, so the next leader does not draw another one.
    pub start_in_entry: bool,
    /// C1: a run is assigned to a session, and the worker's next session refuses its orders.
    pub sessions: bool,
    /// C1: a worker drops its waiting runs before it asks for another session.
    pub drop_unstarted: bool,
    /// C1: a session opens only if the request names the newest one.
    pub open_compare_and_set: bool,
    /// C1: a worker that missed the answer gets the id of the newest session.
    pub newest_is_told: bool,
    /// C1: a session that has ended gets no more grants.
    pub no_grant_after_end: bool,
    /// C2: a worker refuses terms that are lower than the highest it has seen.
    pub term_check: bool,
    /// C2: a worker's report about an assignment applies only to its epoch.
    pub epochs: bool,
    /// C3: a leader sends a grant only after a quorum has confirmed its term since the heartbeat arrived.
    pub grant_after_quorum: bool,
    /// C3: the worker counts a lease from when it sent the heartbeat, not from the arrival of the grant.
    pub lease_from_sending: bool,
    /// C4: a new leader counts every session as leased from its own election on.
    pub new_leader_waits: bool,
    /// C5: nothing starts after the permit.
    pub start_permit: bool,
    /// C5: the guardian kills runs of `retry` jobs when the lease has lapsed.
    pub lease_kills: bool,
    /// C5: the guardian keeps to the last lease, even if the agent has opened another session since.
    pub lease_outlives_session: bool,
    /// D1: the proof from a silent worker includes a margin for clocks.
    pub margin: bool,
    /// D1: a run moves only with a proof that it has not started.
    pub proof_before_move: bool,
    /// D2: a new attempt waits until the guardian has surely killed the last one.
    pub wait_before_attempt: bool,
    /// E1: a run that was given back is refused from then on.
    pub tombstone: bool,
    /// E1: the journal has `starting` before the process exists.
    pub journal_before_spawn: bool,
    /// E1: after a reboot, the journal may lack its last records. So everything that the worker got may have started.
    pub boot_id: bool,
    /// E2: a new process starts nothing from the journal.
    pub fresh_stage_after_restart: bool,
    /// E2: a run that may continue is killed before it is reported.
    pub kill_after_restart: bool,
    /// E2: a run that may have started before a restart is reported as ended.
    pub report_maybe_started: bool,
    /// E3: check and spawn are one step.
    pub check_with_spawn: bool,
    /// E4: a started run is refused as long as its order may arrive again.
    pub started_stays_known: bool,
    /// E5: a report is acknowledged when its `Close` is applied, not before.
    pub ack_after_close: bool,
    /// F3: a late outcome closes its own attempt, not the next one.
    pub late_outcome_own: bool,
    /// F3: a late success cancels a retry that no worker has yet.
    pub late_success_cancels: bool,
}

impl Rules {
    pub const ALL: Rules = Rules {
        compare_and_set: true,
        stage_after_commit: true,
        start_in_entry: true,
        sessions: true,
        drop_unstarted: true,
        open_compare_and_set: true,
        newest_is_told: true,
        no_grant_after_end: true,
        term_check: true,
        epochs: true,
        grant_after_quorum: true,
        lease_from_sending: true,
        new_leader_waits: true,
        start_permit: true,
        lease_kills: true,
        lease_outlives_session: true,
        margin: true,
        proof_before_move: true,
        wait_before_attempt: true,
        tombstone: true,
        journal_before_spawn: true,
        boot_id: true,
        fresh_stage_after_restart: true,
        kill_after_restart: true,
        report_maybe_started: true,
        check_with_spawn: true,
        started_stays_known: true,
        ack_after_close: true,
        late_outcome_own: true,
        late_success_cancels: true,
    };
}

/// An instant or a duration. Only their order matters, so a few values are enough.
pub type Tick = u8;

/// How long a worker may start runs after its last heartbeat.
pub const PERMIT: Tick = 2;
/// How long a session lives after its last heartbeat. Then its guardian kills runs of `retry` jobs.
pub const LEASE: Tick = 3;
/// How much two clocks can differ, in their time and in the durations that they measure.
pub const MARGIN: Tick = 1;

/// The limits of one check. Within them, everything possible happens, in any order.
#[derive(Clone, Debug)]
pub struct Scope {
    /// Whether the job has `on_worker_lost: retry`. Otherwise it has `wait`.
    pub retry: bool,
    /// The fire's instant.
    pub start: Tick,
    /// The last moment of the check.
    pub end: Tick,
    /// Whether the second leader can be elected.
    pub election: bool,
    /// Whether the job can be paused after the decision.
    pub pause: bool,
    /// Whether the leader can ask the run back to give it to another worker.
    pub ask_back: bool,
    /// How often the worker's process dies, and whether its machine can reboot instead.
    pub crashes: u8,
    pub reboot: bool,
    /// Maximum number of a leader's proposals that are not applied.
    pub proposals: usize,
    /// How many heartbeats are answered, after the one before the beginning.
    pub grants: u8,
    /// Whether the worker's clock differs and changes its speed once.
    pub skew: bool,
    /// Maximum number of assignments to the worker, and of its sessions.
    pub epochs: u8,
    pub sessions: u8,
    /// If set, all faults end at this time at the latest. From then on, everything possible is done immediately.
    pub calm_by: Option<Tick>,
    /// States that must be possible. Otherwise the check proves nothing.
    pub examples: &'static [&'static str],
}

impl Scope {
    /// A launch without any faults.
    pub const QUIET: Scope = Scope {
        retry: false,
        start: 2,
        end: 4,
        election: false,
        pause: false,
        ask_back: false,
        crashes: 0,
        reboot: false,
        proposals: 1,
        grants: 0,
        skew: false,
        epochs: 1,
        sessions: 1,
        calm_by: None,
        examples: &[],
    };
}
