//! A run: one attempt to execute a launch, from its decision to its end. Skipped fires are also runs, with the state `skipped`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use crate::runs::secret_sources::SecretSource;
use crate::variants::variants;
use crate::{JobId, Membership, Revision, RunId, UnixMs, Wait, WorkerId};

/// The state of a run.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize, JsonSchema, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum RunState {
    /// It waits for a previous run, a retry, a lock, a job in `needs`, or a worker.
    Queued,
    /// A worker has it, and starts it when it is due.
    Staged,
    /// The command is running.
    Running,
    /// The command ended with an exit code in `success_exit_codes` or `idle_exit_codes`.
    Succeeded,
    /// The command ended with another exit code or by a signal, or it could not start.
    Failed,
    /// The command was stopped after `timeout_s`.
    TimedOut,
    /// Somebody or a newer run stopped it. A fan-out also ends like this if only some of its parts ran, and none failed.
    Cancelled,
    /// It never started. `reason` has the cause.
    Skipped,
    /// Its worker does not respond. The command may still be running.
    Unreachable,
    /// It ended with its worker, or its result is unknown.
    Lost,
}

impl RunState {
    pub const ALL: [RunState; RunState::VARIANTS.len()] = variants();

    /// All states except `skipped`.
    pub fn launched() -> Vec<RunState> {
        RunState::ALL.into_iter().filter(|state| *state != RunState::Skipped).collect()
    }

    /// Whether the run has ended. Only `lost` can still change, to the true outcome (PROTOCOL F3).
    pub fn is_final(self) -> bool {
        !matches!(self, RunState::Queued | RunState::Staged | RunState::Running | RunState::Unreachable)
    }

    /// The rest of a sentence that begins with a run or its job.
    #[doc(hidden)]
    pub fn in_the_past(self) -> String {
        match self {
            RunState::Succeeded | RunState::Failed => self.name().into(),
            RunState::TimedOut => "timed out".into(),
            _ => format!("was {}", self.name()),
        }
    }

    pub fn is_failure(self) -> bool {
        matches!(self, RunState::Failed | RunState::TimedOut | RunState::Lost)
    }

    /// Whether a run can later have the state `next`.
    pub fn may_become(self, next: RunState) -> bool {
        use RunState::*;
        match self {
            Queued => matches!(next, Staged | Skipped | Cancelled | Failed),
            Staged => matches!(next, Queued | Running | Succeeded | Failed | TimedOut | Cancelled | Skipped | Unreachable | Lost),
            Running => matches!(next, Succeeded | Failed | TimedOut | Cancelled | Unreachable | Lost),
            Unreachable => matches!(next, Queued | Staged | Running | Succeeded | Failed | TimedOut | Cancelled | Skipped | Lost),
            Lost => matches!(next, Succeeded | Failed | TimedOut | Cancelled),
            Succeeded | Failed | TimedOut | Cancelled | Skipped => false,
        }
    }

    /// The name in JSON, SQL and logs.
    pub fn name(self) -> &'static str {
        match self {
            RunState::Queued => "queued",
            RunState::Staged => "staged",
            RunState::Running => "running",
            RunState::Succeeded => "succeeded",
            RunState::Failed => "failed",
            RunState::TimedOut => "timed_out",
            RunState::Cancelled => "cancelled",
            RunState::Skipped => "skipped",
            RunState::Unreachable => "unreachable",
            RunState::Lost => "lost",
        }
    }

    pub fn from_name(name: &str) -> Option<RunState> {
        RunState::ALL.into_iter().find(|state| state.name() == name)
    }
}

/// What started a run.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize, JsonSchema, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum Trigger {
    /// The schedule of the job.
    Schedule,
    /// Somebody.
    Manual,
    /// The previous attempt failed.
    Retry,
    /// The run was missed, and starts late.
    CatchUp,
    /// The jobs in `after` have ended.
    After,
    /// It is a part of a fan-out.
    FanOut,
    /// Somebody resumed its flow.
    Resume,
    /// A backfill started it for a past instant.
    Backfill,
    /// Somebody repeated its occurrence.
    Repeat,
    /// Somebody did the work by hand, and recorded that. No command ran.
    MarkDone,
    /// A timer of the job was due.
    Timer,
    /// A hook was called.
    Hook,
}

impl Trigger {
    pub const ALL: [Trigger; Trigger::VARIANTS.len()] = variants();

    pub fn name(self) -> &'static str {
        match self {
            Trigger::Schedule => "schedule",
            Trigger::Manual => "manual",
            Trigger::Retry => "retry",
            Trigger::CatchUp => "catch_up",
            Trigger::After => "after",
            Trigger::FanOut => "fan_out",
            Trigger::Resume => "resume",
            Trigger::Backfill => "backfill",
            Trigger::Repeat => "repeat",
            Trigger::MarkDone => "mark_done",
            Trigger::Timer => "timer",
            Trigger::Hook => "hook",
        }
    }

    /// Whether it is the first run of a timer or a delivery.
    #[doc(hidden)]
    pub fn is_timer(self) -> bool {
        matches!(self, Trigger::Timer | Trigger::Hook)
    }

    pub fn from_name(name: &str) -> Option<Trigger> {
        Trigger::ALL.into_iter().find(|trigger| trigger.name() == name)
    }
}

/// Why a run did not start, or did not end by itself.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize, JsonSchema, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// A previous run was still running (`overlap`).
    Overlap,
    /// It could not start within `start_deadline_s`, and `catch_up` did not start it late.
    Missed,
    /// Another run took its place.
    Superseded,
    /// The job was paused or deleted before the run started. Only in history that release 1 wrote.
    Revoked,
    /// Too many runs were already waiting (`overlap`).
    QueueFull,
    /// A newer run stopped it (`"overlap": "replace"`).
    Replaced,
    /// Somebody cancelled it, or asked to skip it.
    Requested,
    /// Its worker was stopped or drained.
    Drained,
    /// Its worker ended while the command may have been running.
    WorkerRestarted,
    /// Its worker did not come back in time.
    WorkerLost,
    /// The job or its folder was paused.
    Paused,
    /// The job was deleted before the run started.
    Deleted,
    /// No worker could take it in time.
    NoWorker,
    /// Its workers died several times while it was running, so there are no more retries.
    Quarantined,
    /// It was due between a backup and the resume of the restored server, or a lost ledger has left no record of it. It may have run.
    Unknown,
    /// A parent did not end as its edge in `after` demands.
    Upstream,
    /// More than `failures_max` other parts had failed.
    Halted,
    /// It did not get its locks within `wait_max_s`.
    Lock,
    /// A job in `needs` did not succeed within `wait_max_s`.
    Needs,
    /// The calendar of the job was closed.
    Calendar,
    /// It succeeded, but the controllers had lost their data, and with it the other steps or parts of its flow.
    FlowLost,
    /// It succeeded, but a handler has taken its work back, or got its turn while the run counted as lost.
    RolledBack,
    /// It succeeded, and found nothing to do (`idle_exit_codes`).
    Idle,
    /// It failed, because it found nothing to do where an earlier try had found work for later steps.
    WorkGone,
}

impl Reason {
    pub const ALL: [Reason; Reason::VARIANTS.len()] = variants();

    pub fn name(self) -> &'static str {
        match self {
            Reason::Overlap => "overlap",
            Reason::Missed => "missed",
            Reason::Superseded => "superseded",
            Reason::Revoked => "revoked",
            Reason::QueueFull => "queue_full",
            Reason::Replaced => "replaced",
            Reason::Requested => "requested",
            Reason::Drained => "drained",
            Reason::WorkerRestarted => "worker_restarted",
            Reason::WorkerLost => "worker_lost",
            Reason::Paused => "paused",
            Reason::Deleted => "deleted",
            Reason::NoWorker => "no_worker",
            Reason::Quarantined => "quarantined",
            Reason::Unknown => "unknown",
            Reason::Upstream => "upstream",
            Reason::Halted => "halted",
            Reason::Lock => "lock",
            Reason::Needs => "needs",
            Reason::Calendar => "calendar",
            Reason::FlowLost => "flow_lost",
            Reason::RolledBack => "rolled_back",
            Reason::Idle => "idle",
            Reason::WorkGone => "work_gone",
        }
    }

    pub fn from_name(name: &str) -> Option<Reason> {
        Reason::ALL.into_iter().find(|reason| reason.name() == name)
    }
}

/// The origin of a run. A ledger that does not know the run can take it over with this data (PROTOCOL C7).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Origin {
    pub job: JobId,
    pub job_name: String,
    /// The revision of the job that runs.
    pub revision: Revision,
    pub trigger: Trigger,
    /// This run, or the first of its attempts, is a manual run.
    pub is_by_hand: bool,
    pub retry_of: Option<RunId>,
    pub scheduled_at: UnixMs,
    pub attempt: u32,
    /// The guardian kills it when the session's lease lapses, because another worker then gets a new attempt (PROTOCOL C5, D2).
    pub dies_with_lease: bool,
}

/// The end of an attempt, as reported by its worker. If no worker had the run, the ledger creates it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Outcome {
    /// A final state.
    pub state: RunState,
    pub reason: Option<Reason>,
    pub started_at: Option<UnixMs>,
    pub finished_at: UnixMs,
    pub exit_code: Option<i32>,
    pub signal: Option<i32>,
    /// An explanation for people, if exit code and signal are not enough.
    pub error: Option<String>,
    /// How many bytes the command has written, including those that were not kept.
    pub output_bytes: u64,
    pub output_truncated: bool,
}

impl Outcome {
    /// The outcome of a run that never started.
    pub fn unstarted(state: RunState, reason: Option<Reason>, at: UnixMs) -> Outcome {
        Outcome {
            state,
            reason,
            started_at: None,
            finished_at: at,
            exit_code: None,
            signal: None,
            error: None,
            output_bytes: 0,
            output_truncated: false,
        }
    }
}

/// The resources that the processes of a run have used. No decision depends on them, so they are not part of the outcome.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Usage {
    /// User and system time of all processes.
    pub cpu_ms: u64,
    /// The peak resident memory of the largest process. None if it was too small to measure.
    pub memory_peak_bytes: Option<u64>,
}

/// A run as users read it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Run {
    /// The id of the run.
    pub id: RunId,
    /// The job.
    pub job_id: JobId,
    /// The name of the job at that time.
    pub job_name: String,
    /// The version of the job that ran.
    pub job_revision: Revision,
    /// What started the run.
    pub trigger: Trigger,
    /// The run that this one retries.
    pub retry_of: Option<RunId>,
    /// When the run was due. If the row is for several skipped runs: when the last one was due.
    pub scheduled_at: UnixMs,
    /// If a calendar has moved the run to `scheduled_at`: its time by the schedule.
    #[serde(default, with = "outside_ledger")]
    #[schemars(with = "Option<UnixMs>")]
    pub moved_from: Option<UnixMs>,
    /// The backfill that the run belongs to, also as a retry, a step or a part.
    #[serde(default, with = "outside_ledger")]
    #[schemars(with = "Option<RunId>")]
    pub backfill_id: Option<RunId>,
    /// The key of the timer that the run belongs to, also as a retry, a step or a part. For a hook: its name, and the id of the delivery.
    #[serde(default, with = "outside_ledger")]
    #[schemars(with = "Option<String>")]
    pub key: Option<String>,
    /// The number of the attempt, from 1.
    pub attempt: u32,
    /// The parameters of the run: the values that it was given, and the defaults of the others.
    #[serde(default, with = "outside_ledger")]
    #[schemars(with = "BTreeMap<String, String>")]
    pub parameters: BTreeMap<String, String>,
    /// The secrets that the command got, without their values. Only if there are any, and only after the run has ended.
    #[serde(default, with = "outside_ledger", skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<SecretSource>")]
    pub secrets: Vec<SecretSource>,
    /// The digest of the image that ran, such as `sha256:…`. Only for a job with `container`, and only after the run has ended.
    #[serde(default, with = "outside_ledger", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub image_digest: Option<String>,
    /// The run has started with `undoes: true` in a flow that was not done, so the work before it is rolled back. Only if that is so, and
    /// only after the run has ended.
    #[serde(default, with = "outside_ledger", skip_serializing_if = "std::ops::Not::not")]
    #[schemars(with = "bool")]
    pub rolls_back: bool,
    /// The place of the run in a flow or a fan-out. null: it belongs to none.
    #[serde(default, with = "outside_ledger")]
    #[schemars(with = "Option<Membership>")]
    pub flow: Option<Box<Membership>>,
    /// The state of the run.
    pub state: RunState,
    /// The reason for the state, as a code for programs.
    pub reason: Option<Reason>,
    /// The worker that has the run.
    pub worker_id: Option<WorkerId>,
    /// When the leader decided about this attempt. null: not known, for example after a restart of the controller.
    #[serde(default, with = "outside_ledger")]
    #[schemars(with = "Option<UnixMs>")]
    pub decided_at: Option<UnixMs>,
    /// When the leader sent the run to its worker. Only this leader knows it until the run is in the database. null: not sent, or not
    /// known.
    #[serde(default, with = "outside_ledger")]
    #[schemars(with = "Option<UnixMs>")]
    pub staged_at: Option<UnixMs>,
    /// When the command started.
    pub started_at: Option<UnixMs>,
    /// When the run ended.
    pub finished_at: Option<UnixMs>,
    /// The exit code of the command.
    pub exit_code: Option<i32>,
    /// The signal that ended the command.
    pub signal: Option<i32>,
    /// The reason for the state, as a text for people. While the run is `staged`: why its start waits, such as a pull. While it is
    /// `running`: why its end waits, such as a process that can't be killed. In the answer to a manual run: what it waits for.
    pub error: Option<String>,
    /// The thing that the run waits for, if it is a step, a part or in a backfill, or has `locks` or `needs`.
    #[serde(default, with = "outside_ledger")]
    #[schemars(with = "Option<Wait>")]
    pub waits_for: Option<Box<Wait>>,
    /// The processor time of all processes of the run, in milliseconds. null: not known.
    #[serde(default, with = "outside_ledger")]
    #[schemars(with = "Option<u64>")]
    pub cpu_ms: Option<u64>,
    /// The peak resident memory of the largest process of the run, in bytes. null: not known, or too small to measure if `cpu_ms` is known.
    #[serde(default, with = "outside_ledger")]
    #[schemars(with = "Option<u64>")]
    pub memory_peak_bytes: Option<u64>,
    /// The size of the output in bytes.
    pub output_bytes: u64,
    /// Whether a part of the output is missing, because it was longer than `max_output_bytes`.
    pub output_truncated: bool,
    /// Why the output is temporarily unavailable. Until it is in the database, only the worker has it.
    pub output_missing: Option<String>,
    /// If the row is for several skipped runs: when the first one was due.
    pub skipped_from: Option<UnixMs>,
    /// If the row is for several skipped runs: their number.
    pub skipped_count: Option<u64>,
}

impl Run {
    /// A first attempt, without further data.
    #[doc(hidden)]
    pub fn blank(id: RunId, job_id: JobId, trigger: Trigger, scheduled_at: UnixMs, state: RunState) -> Run {
        Run {
            id,
            job_id,
            job_name: String::new(),
            job_revision: 0,
            trigger,
            retry_of: None,
            scheduled_at,
            moved_from: None,
            backfill_id: None,
            key: None,
            attempt: 1,
            parameters: BTreeMap::new(),
            flow: None,
            state,
            reason: None,
            worker_id: None,
            decided_at: None,
            staged_at: None,
            started_at: None,
            finished_at: None,
            exit_code: None,
            signal: None,
            error: None,
            waits_for: None,
            cpu_ms: None,
            memory_peak_bytes: None,
            secrets: Vec::new(),
            image_digest: None,
            rolls_back: false,
            output_bytes: 0,
            output_truncated: false,
            output_missing: None,
            skipped_from: None,
            skipped_count: None,
        }
    }

    /// Whether the run has succeeded, and found nothing to do.
    pub fn is_idle(&self) -> bool {
        self.reason == Some(Reason::Idle)
    }

    /// Whether the run is a part of a fan-out. The result of its job is that of the whole fan-out.
    pub fn is_part(&self) -> bool {
        self.trigger == Trigger::FanOut || self.flow.as_ref().is_some_and(|flow| flow.part.is_some())
    }

    /// Whether this row of the history is a part whose fan-out was lost with a ledger (PROTOCOL C7).
    #[doc(hidden)]
    pub fn is_stray_part(&self) -> bool {
        self.trigger == Trigger::FanOut && self.flow.is_none()
    }

    /// Whether the run is for a past instant. It is not late, and says nothing about the health of its job.
    pub fn is_backfill(&self) -> bool {
        self.trigger == Trigger::Backfill || self.backfill_id.is_some()
    }

    /// Whether the run stands for a whole fan-out. It has no worker, command or output of its own.
    pub fn has_parts(&self) -> bool {
        self.flow.as_ref().is_some_and(|flow| flow.part.is_none() && flow.parts.is_some())
    }

    /// Applies an outcome to the run.
    pub fn close(&mut self, outcome: &Outcome) {
        self.state = outcome.state;
        self.reason = outcome.reason;
        self.started_at = outcome.started_at;
        self.finished_at = Some(outcome.finished_at);
        self.exit_code = outcome.exit_code;
        self.signal = outcome.signal;
        self.error = outcome.error.clone();
        self.output_bytes = outcome.output_bytes;
        self.output_truncated = outcome.output_truncated;
        self.output_missing = None;
    }
}

/// Writes a field in JSON, but not in log entries and snapshots. No decision depends on it, and their formats are frozen.
mod outside_ledger {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub fn serialize<T: Serialize, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() { value.serialize(serializer) } else { serializer.serialize_unit() }
    }

    pub fn deserialize<'de, T: Deserialize<'de> + Default, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
        if deserializer.is_human_readable() { T::deserialize(deserializer) } else { <()>::deserialize(deserializer).map(|()| T::default()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_the_json_names_and_read_back() {
        for state in RunState::ALL {
            assert_eq!(serde_json::to_value(state).unwrap(), state.name());
            assert_eq!(RunState::from_name(state.name()), Some(state));
        }
        for trigger in Trigger::ALL {
            assert_eq!(serde_json::to_value(trigger).unwrap(), trigger.name());
            assert_eq!(Trigger::from_name(trigger.name()), Some(trigger));
        }
        for reason in Reason::ALL {
            assert_eq!(serde_json::to_value(reason).unwrap(), reason.name());
            assert_eq!(Reason::from_name(reason.name()), Some(reason));
        }
    }

    #[test]
    fn a_final_state_never_changes_except_for_a_lost_run() {
        for state in RunState::ALL {
            for next in RunState::ALL {
                if state.is_final() && state != RunState::Lost {
                    assert!(!state.may_become(next), "{state:?} -> {next:?}");
                }
                assert!(!(state == next && state.may_become(next)));
            }
        }
        assert!(RunState::Lost.may_become(RunState::Succeeded));
        assert!(!RunState::Lost.may_become(RunState::Running));
    }
}
