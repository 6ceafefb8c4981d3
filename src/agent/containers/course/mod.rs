//! Decides about a container from the request for its start to its end (PROTOCOL E9). Pure.
//!
//! The times are those of a clock that begins as the wall clock, and never jumps.

#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

use crate::output::mask;
use crate::runs::{ContainerEnd, Ending};
use chrono_flow_model::UnixMs;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::time::{SECOND_MS, secs_to_ms};

use super::service::{Exited, Interruption, State};

/// A start that was not answered, or a kill, gets this time to show its effect.
const EFFECT_MS: i64 = 10_000;
/// The pause before a call is repeated.
const AGAIN_MS: i64 = 3_000;

/// The part of the course that a restart must not forget. A format.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Events {
    /// The run has got its turn.
    pub due_at: UnixMs,
    pub started_at: Option<UnixMs>,
    /// The same by the clock of the back end.
    first_start: Option<UnixMs>,
    pub halt: Option<Halt>,
}

impl Events {
    pub fn due_at(due_at: UnixMs) -> Events {
        Events { due_at, started_at: None, first_start: None, halt: None }
    }
}

/// The decision to end a container.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Halt {
    cause: Cause,
    kill_at: UnixMs,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
enum Cause {
    Ending(Ending),
    NoStart(String),
    Restarted,
}

#[derive(Clone, Copy)]
pub struct Limits {
    pub start_s: u64,
    pub timeout_s: Option<u32>,
    pub kill_grace_s: u32,
    pub lost_after_s: u32,
    /// The answer to a stop comes from the machine of the container. Kubernetes only stores the request.
    pub stops_directly: bool,
}

/// An order of the run table.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Stop {
    pub why: Ending,
    pub grace_ms: u64,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Call {
    Terminate,
    Kill,
    Withdraw,
}

pub struct Course {
    pub events: Events,
    limits: Limits,
    state: State,
    /// Since then, the state has been of this kind.
    since: UnixMs,
    last_call: Option<(Call, UnixMs)>,
    has_sigterm: bool,
    /// The calls that may have reached the command.
    disturbances: u32,
    /// The ledger has closed the run, so nobody waits for a proof.
    is_given_up: bool,
    /// The first call to end it.
    halting_since: Option<UnixMs>,
}

pub fn too_slow(start_s: u64, why: &str) -> String {
    format!("its container did not start within {start_s} s (--container-start-s): {why}")
}

impl Course {
    pub fn new(now: UnixMs, events: Events, limits: Limits, first: State) -> Course {
        let disturbances = events.halt.is_some().into();
        let mut course = Course {
            events,
            limits,
            state: State::Created,
            since: now,
            last_call: None,
            has_sigterm: false,
            disturbances,
            is_given_up: false,
            halting_since: None,
        };
        course.see(now, first);
        course
    }

    pub fn see(&mut self, now: UnixMs, state: State) {
        let started_at = match &state {
            State::Running { since } => Some(*since),
            State::Exited(exited) => Some(exited.started_at),
            _ => None,
        };
        // The clock of a node may be wrong, and Kubernetes drops the fractions of seconds.
        self.events.started_at = self.events.started_at.or(started_at.map(|at| at.max(self.events.due_at).min(now)));
        if started_at.is_some_and(|at| at > *self.events.first_start.get_or_insert(at)) {
            self.events.halt.get_or_insert(Halt { cause: Cause::Restarted, kill_at: now });
        }
        if std::mem::discriminant(&state) != std::mem::discriminant(&self.state) {
            self.since = now;
        }
        self.state = state;
    }

    /// The next call to the back end. Save `events` before it.
    pub fn decide(&mut self, now: UnixMs, order: Option<Stop>) -> Option<Call> {
        self.is_given_up = order.is_some_and(|order| order.why == Ending::GivenUp);
        // Without a sign of life, it may have finished its work long ago.
        if !matches!(self.state, State::Pending(_) | State::Hopeless(_) | State::Created | State::Running { .. }) {
            return None;
        }
        let grace_ms = order.map_or(secs_to_ms(self.limits.kill_grace_s), |order| order.grace_ms as i64);
        let cause = order.map(|order| Cause::Ending(order.why)).or_else(|| self.own_cause(now));
        self.events.halt = self.events.halt.take().or(cause.map(|cause| Halt { cause, kill_at: now + grace_ms }));
        let halt = self.events.halt.as_mut();
        let kill_at = halt.map(|halt| {
            halt.kill_at = halt.kill_at.min(now + grace_ms);
            halt.kill_at
        });
        let call = match (&self.state, kill_at) {
            (State::Created, _) if now >= self.since + EFFECT_MS => Call::Withdraw,
            (State::Pending(_) | State::Hopeless(_), Some(_)) => Call::Withdraw,
            (State::Running { .. }, Some(kill_at)) if now >= kill_at => Call::Kill,
            (State::Running { .. }, Some(_)) if !self.has_sigterm => Call::Terminate,
            _ => return None,
        };
        if self.last_call.is_some_and(|(last, at)| last == call && now < at + AGAIN_MS) {
            return None;
        }
        self.disturbances += 1;
        self.last_call = Some((call, now));
        self.halting_since = self.halting_since.or(kill_at.map(|_| now));
        Some(call)
    }

    fn own_cause(&self, now: UnixMs) -> Option<Cause> {
        match &self.state {
            State::Hopeless(why) => Some(Cause::NoStart(why.clone())),
            State::Pending(why) if now.since(self.events.due_at) >= self.limits.start_s as i64 * SECOND_MS => {
                Some(Cause::NoStart(too_slow(self.limits.start_s, why)))
            }
            State::Running { .. } if now.since(self.events.started_at?) >= secs_to_ms(self.limits.timeout_s?) => {
                Some(Cause::Ending(Ending::TimedOut))
            }
            _ => None,
        }
    }

    /// The last call has surely had no effect.
    pub fn refused(&mut self) {
        self.disturbances -= 1;
    }

    /// A call has had its effect.
    pub fn done(&mut self, call: Call) {
        match (call, &self.state) {
            (Call::Terminate | Call::Kill, _) => self.has_sigterm = true,
            // The start may have arrived between the last look and the removal.
            (Call::Withdraw, State::Created) => {
                self.state = State::Removed("the start of its container was interrupted. The command has probably not run".into());
            }
            (Call::Withdraw, _) => self.state = State::NeverRan(String::new()),
        }
    }

    /// The time from which proof of the end is missing, and why.
    fn doubt(&self) -> Option<(UnixMs, String)> {
        let why = match &self.state {
            State::Unknown(why) => return Some((self.since, why.clone())),
            State::Terminating(why) => return Some((self.since + secs_to_ms(self.limits.kill_grace_s) + EFFECT_MS, why.clone())),
            State::Created => return Some((self.since + EFFECT_MS, "its container can't be removed".into())),
            _ => "its container was told to stop, but its end is not confirmed".into(),
        };
        Some((self.events.halt.as_ref()?.kill_at.max(self.halting_since?) + EFFECT_MS, why))
    }

    /// The reason why the run does not start, or does not end.
    pub fn wait(&self, now: UnixMs) -> Option<String> {
        match (self.doubt().filter(|(since, _)| now >= *since), &self.state) {
            (Some((since, why)), _) => {
                Some(format!("{why}. Without news, it counts as lost at {}", since + secs_to_ms(self.limits.lost_after_s)))
            }
            (None, State::Pending(why) | State::Hopeless(why)) => Some(why.clone()),
            (None, _) => None,
        }
    }

    pub fn has_proof(&self) -> bool {
        matches!(self.state, State::Exited(_) | State::NeverRan(_) | State::Killed(_) | State::Removed(_))
    }

    pub fn has_exited_by_itself(&self) -> bool {
        self.events.halt.is_none() && matches!(&self.state, State::Exited(exited) if exited.interruption.is_none())
    }

    pub fn is_over(&self, now: UnixMs) -> bool {
        let wait_ms = if self.is_given_up || mutation::is(Mutation::EndsWithoutProof) { 0 } else { secs_to_ms(self.limits.lost_after_s) };
        self.has_proof() || self.doubt().is_some_and(|(since, _)| now >= since + wait_ms)
    }

    /// The result of a course that is over. `secrets` are None if they are unknown.
    pub fn end(&self, now: UnixMs, secrets: Option<&[String]>) -> ContainerEnd {
        let cause = self.events.halt.as_ref().map(|halt| halt.cause.clone());
        let was_killed = self.limits.stops_directly && self.has_sigterm && matches!(self.last_call, Some((Call::Kill, _)));
        match (&self.state, cause) {
            (State::Exited(exited), cause) => self.end_by_exit(now, exited, cause, secrets),
            (State::NeverRan(why) | State::Removed(why), None) if self.events.started_at.is_some() => ContainerEnd::lost(now, why.clone()),
            (State::NeverRan(_), Some(Cause::Ending(why))) => ContainerEnd::stopped(now, why),
            (State::NeverRan(_), Some(Cause::NoStart(why))) => ContainerEnd::failed(now, why),
            (State::NeverRan(why), None) | (State::Killed(why), _) => ContainerEnd::failed(now, why.clone()),
            (State::Removed(_), Some(Cause::Ending(why))) if was_killed => ContainerEnd::stopped(now, why),
            (State::Removed(why), _) => ContainerEnd::lost(now, why.clone()),
            _ => {
                let why = self.doubt().map(|(_, why)| why).unwrap_or_default();
                let late_start = if self.events.started_at.is_none() { ", or start later, even if its job is paused" } else { "" };
                ContainerEnd::lost(now, format!("{why}. No proof of its end came within `lost_after_s`, so it may still run{late_start}"))
            }
        }
    }

    fn end_by_exit(&self, now: UnixMs, exited: &Exited, cause: Option<Cause>, secrets: Option<&[String]>) -> ContainerEnd {
        let started_at = self.events.started_at.unwrap_or(now);
        let at = (started_at + exited.finished_at.since(exited.started_at).max(0)).min(now);
        // The back end was silent, so the worker did not see that the command had ended in time.
        let was_in_time = !self.has_sigterm && self.limits.timeout_s.is_some_and(|timeout_s| at.since(started_at) < secs_to_ms(timeout_s));
        let cause = cause.filter(|cause| match cause {
            Cause::Ending(Ending::TimedOut) if was_in_time => false,
            Cause::Ending(_) => self.disturbances > 0,
            Cause::NoStart(_) | Cause::Restarted => true,
        });
        let end = match (cause, exited.interruption.clone()) {
            (Some(Cause::Ending(why)), _) => ContainerEnd::stopped(at, why),
            (Some(Cause::NoStart(why)), _) => ContainerEnd::failed(at, format!("{why}. Then it started, and was stopped")),
            (Some(Cause::Restarted), _) => {
                ContainerEnd::failed(now, "somebody has restarted its container, so the command began twice".into())
            }
            (None, Some(Interruption::Memory(why) | Interruption::Outside(why))) => ContainerEnd::failed(at, why),
            (None, Some(Interruption::Deadline)) => ContainerEnd::stopped(at, Ending::TimedOut),
            (None, None) => ContainerEnd::at(at),
        };
        let values = exited.values.clone().and_then(|bytes| match secrets {
            None if !bytes.is_empty() => Err("the secrets of the run are gone, so it can't be checked for them".into()),
            _ => mask::read_values(&bytes, secrets.unwrap_or_default()),
        });
        ContainerEnd { exit_code: Some(exited.code), values: Some(values), image: exited.image_digest.clone(), ..end }
    }
}
