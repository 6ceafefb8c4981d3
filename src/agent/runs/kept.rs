//! Runs that an earlier guardian has kept through a restart of the worker (PROTOCOL E6).
//!
//! That guardian goes on enforcing their time-outs and their lease, and says when it stops one. The types here are part of the format of
//! `guardian::handover`.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use chrono_flow_model::flows::member::FLOW_ID_VARIABLE;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::time::MILLISECOND_US;
use chrono_flow_model::{Epoch, JobSpec, Origin, RunId, UnixMs, Usage, Values};

use super::{Ending, Exit, Held, Launch, Limit, Live, Now, Phase, Record, Runs, Token, Waiting, accepted};

/// The fields of a job that still matter when its command runs, apart from the time-out.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KeptJob {
    pub kill_grace_s: u32,
    pub lost_after_s: u32,
    pub max_output_bytes: u32,
    pub success_exit_codes: Vec<u8>,
    pub is_request: bool,
}

/// An event of a kept run. The next worker gets all of them, from `Started` on.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum KeptEvent {
    Started {
        pid: u32,
        start_time_ticks: u64,
        at: UnixMs,
    },
    Stopping(Ending),
    Exceeded(Limit),
    Exited {
        exit: Exit,
        at: UnixMs,
        is_last: bool,
    },
    Stopped {
        processes: String,
    },
    Unkillable {
        processes: String,
    },
    Gone {
        at: UnixMs,
        usage: Option<Usage>,
    },
    InFlow,
    Wrote(Result<Values, String>),
    /// The `idle_exit_codes` of its job, if that has any.
    IdlesWith(Vec<u8>),
}

impl KeptEvent {
    /// The events before the start. They carry what the frozen format of [`KeptJob`] lacks.
    pub(crate) fn first(spec: &JobSpec) -> Vec<KeptEvent> {
        let in_flow = spec.parameters.contains_key(FLOW_ID_VARIABLE).then_some(KeptEvent::InFlow);
        let idles = (!spec.idle_exit_codes.is_empty()).then(|| KeptEvent::IdlesWith(spec.idle_exit_codes.clone()));
        in_flow.into_iter().chain(idles).collect()
    }
}

impl KeptJob {
    pub fn of(spec: &JobSpec) -> KeptJob {
        let JobSpec { kill_grace_s, lost_after_s, max_output_bytes, .. } = *spec;
        let (success_exit_codes, is_request) = (spec.success_exit_codes.clone(), spec.http.is_some());
        KeptJob { kill_grace_s, lost_after_s, max_output_bytes, success_exit_codes, is_request }
    }
}

impl Runs {
    /// Tells the leaders of later sessions that commands outlive this worker for so long (PROTOCOL D3).
    pub fn keep_for(&mut self, keep_ms: u64) {
        self.keep_ms = keep_ms;
    }

    /// Restores a kept run. Its events must follow.
    pub fn restore_kept(&mut self, run: RunId, epoch: Epoch, origin: Arc<Origin>, job: &KeptJob) -> (Token, Arc<Launch>) {
        let KeptJob { kill_grace_s, lost_after_s, max_output_bytes, success_exit_codes, .. } = job.clone();
        let spec = Arc::new(JobSpec { kill_grace_s, lost_after_s, max_output_bytes, success_exit_codes, ..JobSpec::default() });
        let launch = Arc::new(Launch { run, ends_with_lease: origin.dies_with_lease, origin, spec, secrets: Default::default() });
        let token = self.next_token;
        self.next_token += 1;
        self.slots_taken += 1;
        self.journal(accepted(epoch, &launch));
        self.journal(Record::Starting { run });
        self.tokens.insert(token, run);
        let waited = Waiting { launch: launch.clone(), start_at_us: 0, arrival: 0 };
        let live = Live { is_kept: true, is_shared_request: job.is_request, ..Live::new(token, waited) };
        self.held.insert(run, Held { epoch, phase: Phase::Live(Box::new(live)) });
        self.unconfirmed.insert(run);
        (token, launch)
    }

    pub fn kept_event(&mut self, now: Now, token: Token, event: KeptEvent) {
        match event {
            KeptEvent::Started { pid, start_time_ticks, at } => self.spawned(now, token, pid, start_time_ticks, at),
            KeptEvent::Stopping(why) => {
                let Some((_, _, live)) = self.live(token) else { return };
                if live.exit.is_none() {
                    live.ending.get_or_insert(why);
                } else if why == Ending::GuardianLost {
                    live.lose_values(why.cause());
                }
            }
            KeptEvent::InFlow => {
                if let Some((_, _, live)) = self.live(token) {
                    live.is_in_flow = true;
                }
            }
            KeptEvent::IdlesWith(codes) => {
                if let Some((_, _, live)) = self.live(token) {
                    Arc::make_mut(&mut Arc::make_mut(&mut live.waited.launch).spec).idle_exit_codes = codes;
                }
            }
            KeptEvent::Wrote(written) => self.wrote(token, written),
            KeptEvent::Exceeded(limit) => self.exceeded(token, limit.error()),
            KeptEvent::Exited { exit, at, is_last } => {
                if !is_last {
                    self.left_processes(token);
                }
                self.exited(now, token, exit, at);
            }
            KeptEvent::Stopped { processes } => self.stopped_processes(token, processes),
            KeptEvent::Unkillable { processes } => self.unkillable(now, token, processes),
            KeptEvent::Gone { at, usage } => {
                self.used(token, usage);
                self.group_gone(Now { wall_us: at.0.saturating_mul(MILLISECOND_US), ..now }, token);
            }
        }
    }

    /// Kills kept runs that the ledger has closed. They get no grace, because the next run of their job may have started. Returns whether
    /// any of them is news.
    pub(super) fn kill_closed(&mut self, closed: &[RunId]) -> bool {
        let before = self.unconfirmed.len();
        for run in closed {
            if self.unconfirmed.remove(run) && !mutation::is(Mutation::KeepsClosedRun) {
                self.stop(*run, Ending::GivenUp, 0);
            }
        }
        self.unconfirmed.len() < before
    }
}
