//! The kind of an open run, and the rules that depend on nothing else. `Ledger::kind_of` derives it, so it is never stored.
//!
//! Each rule is an exhaustive `match`. So a new origin, role or trigger does not compile until every rule says what it means.

#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants, reason = "a new kind of run must meet each rule")]

use chrono_flow_model::{RunId, Trigger, level};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RunKind {
    pub origin: RunOrigin,
    /// It belongs to a resume, a repeat or a mark of that work.
    pub is_repair: bool,
    pub role: RunRole,
    /// It is one part of a fan-out. Origin and role are those of the whole.
    pub is_part: bool,
    /// The direct cause of this attempt. Unlike the origin, retries, steps and parts don't inherit it.
    pub trigger: Trigger,
    /// Its timer has not ended. That is so in the first round of a timer's work, and not in a repair.
    pub has_open_timer: bool,
}

/// The source of a run's work. All steps, parts, retries and repairs of that work share it, as long as the ledger has its flow.
///
/// The repair of a backfill's time from the history is that of a fire. A timer or a backfill that a worker brings from a lost ledger is
/// manual.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RunOrigin {
    /// A due time of the schedule.
    Fire,
    Manual,
    /// A timer, or the delivery of a hook.
    Timer,
    /// With the id of the backfill.
    Backfill(RunId),
}

/// The place of a run in its flow.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RunRole {
    /// It has no flow.
    Alone,
    /// The first step. A run that fans out, or that is repaired, has a flow even if it is the only step.
    Root,
    Step,
    /// A step with `on: flow_failure` or `on: flow_end`.
    FinalStep,
}

/// The triggers that the limits of a wait tell apart.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Attempt {
    /// The first attempt of a fire that has not been declared late.
    PunctualFire,
    LateFire,
    /// A person has just started it, and waits for it.
    Manual,
    NextStep,
    Retry,
    /// Origin and role say all that matters.
    Other,
}

/// The effect of a pause on a run that has not started (PROTOCOL B5, M4).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OnPause {
    Skip,
    Wait,
    Start,
}

/// The limit for one kind of wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WaitLimit {
    /// The fields of its job say it.
    OfJob,
    /// None, unless its flow blocks the fires of its root. Then those of its job.
    UnlessBlockingFires,
    None,
}

/// The limit for the wait of a run while its folder has `runs_max` runs at workers (PROTOCOL L2).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PlaceLimit {
    /// A fire waits for a place as it would for a slot.
    StartDeadline,
    /// Work that has begun, or that a person has asked for, waits longer.
    CatchUpWindow,
    /// Its group or its queue limits the number of such runs.
    None,
}

// `apply` follows the rules of these two blocks, so a change needs a new level.

impl RunOrigin {
    /// Whether the work is that of a due time of the schedule. Only such work meets `needs` and `finish_by`.
    pub fn is_for_due_time(self) -> bool {
        match self {
            RunOrigin::Fire | RunOrigin::Backfill(_) => true,
            RunOrigin::Manual | RunOrigin::Timer => false,
        }
    }

    /// Whether a new fire with `overlap: replace` stops the work. It can't make up for the work of a timer (PROTOCOL M4).
    pub fn is_replaced_by_fire(self) -> bool {
        match self {
            RunOrigin::Fire | RunOrigin::Manual | RunOrigin::Backfill(_) => true,
            RunOrigin::Timer => false,
        }
    }

    pub fn backfill(self) -> Option<RunId> {
        match self {
            RunOrigin::Backfill(id) => Some(id),
            RunOrigin::Fire | RunOrigin::Manual | RunOrigin::Timer => None,
        }
    }
}

impl RunKind {
    /// The fate of a run that is open when its job or folder is paused, and again at each edit of the paused job.
    ///
    /// A pause stops the schedule and later steps, but not the one run that a person has asked for. A timer must not get lost, so it waits.
    pub fn on_pause(self) -> OnPause {
        if self.has_open_timer {
            return OnPause::Wait;
        }
        match self.role {
            RunRole::Step | RunRole::FinalStep => OnPause::Skip,
            RunRole::Alone | RunRole::Root => match self.origin {
                RunOrigin::Fire if !self.is_repair => OnPause::Skip,
                RunOrigin::Fire | RunOrigin::Manual | RunOrigin::Timer | RunOrigin::Backfill(_) => OnPause::Start,
            },
        }
    }

    /// Whether a retry or a member of this kind is opened while its job is paused. That of a timer then waits at the gate.
    pub fn opens_in_pause(self) -> bool {
        match self.role {
            _ if self.has_open_timer => true,
            RunRole::Step | RunRole::FinalStep => false,
            RunRole::Alone | RunRole::Root => match self.origin {
                RunOrigin::Fire => self.is_repair,
                RunOrigin::Manual | RunOrigin::Timer | RunOrigin::Backfill(_) => true,
            },
        }
    }

    /// Whether `overlap` may skip or replace this step or part. If not, it waits, and makes no other one skip (PROTOCOL I10, J5, K4, M4).
    pub fn competes_by_overlap(self, cluster_level: u32) -> bool {
        match self.origin {
            _ if self.is_repair && cluster_level >= level::REPAIRS => false,
            RunOrigin::Timer | RunOrigin::Backfill(_) => false,
            RunOrigin::Fire | RunOrigin::Manual => match self.role {
                RunRole::Alone | RunRole::Root | RunRole::Step => true,
                RunRole::FinalStep => false,
            },
        }
    }

    /// Whether a new fire with `overlap: replace` stops this run. A clean-up must finish.
    ///
    /// A waiting manual run replaces like a fire. A step or a part that replaces another one goes by `competes_by_overlap`.
    pub fn is_replaced_by_fire(self) -> bool {
        match self.role {
            RunRole::Alone | RunRole::Root | RunRole::Step => self.origin.is_replaced_by_fire(),
            RunRole::FinalStep => false,
        }
    }

    /// Whether it waits for the jobs in `needs`. Those were met before the first attempt, and before the fan-out.
    pub fn checks_needs(self) -> bool {
        match Attempt::of(self.trigger) {
            Attempt::Retry => false,
            Attempt::PunctualFire | Attempt::LateFire | Attempt::Manual | Attempt::NextStep | Attempt::Other => !self.is_part,
        }
    }
}

// Only the leader follows the rules from here on. They need no level.

impl RunKind {
    /// The limit of its wait for locks and `needs`: `wait_max_s` and `queue_max`. No later run makes up for a timer or a backfill.
    pub fn limit_for_locks_and_needs(self) -> WaitLimit {
        match self.origin {
            RunOrigin::Fire | RunOrigin::Manual => WaitLimit::OfJob,
            RunOrigin::Backfill(_) => WaitLimit::UnlessBlockingFires,
            RunOrigin::Timer => WaitLimit::None,
        }
    }

    /// The limit of its wait while no worker can take it: `start_deadline_s`, and then `catch_up`.
    pub fn limit_for_worker(self) -> WaitLimit {
        match self.origin {
            RunOrigin::Fire | RunOrigin::Manual => WaitLimit::OfJob,
            RunOrigin::Backfill(_) => WaitLimit::UnlessBlockingFires,
            RunOrigin::Timer => WaitLimit::None,
        }
    }

    /// Whether it waits without a limit while the workers are busy, or while earlier fan-outs of its job fill `queue_max`.
    pub fn waits_for_room(self) -> bool {
        match self.origin {
            RunOrigin::Fire | RunOrigin::Manual => false,
            RunOrigin::Timer | RunOrigin::Backfill(_) => true,
        }
    }

    pub fn place_limit(self) -> PlaceLimit {
        if Attempt::of(self.trigger).is_punctual_fire() {
            return PlaceLimit::StartDeadline;
        }
        if self.is_part || self.waits_for_room() {
            return PlaceLimit::None;
        }
        match self.role {
            RunRole::Alone | RunRole::Root | RunRole::Step => PlaceLimit::CatchUpWindow,
            RunRole::FinalStep => PlaceLimit::None,
        }
    }

    /// Whether it leaves locks, slots and places to all other runs (PROTOCOL J5).
    pub fn goes_last(self) -> bool {
        match self.origin {
            RunOrigin::Backfill(_) => true,
            RunOrigin::Fire | RunOrigin::Manual | RunOrigin::Timer => false,
        }
    }

    /// The level that its worker needs in any case. Older ones don't set the key of a timer.
    pub fn level_of_worker(self) -> u32 {
        match self.origin {
            RunOrigin::Fire | RunOrigin::Manual | RunOrigin::Backfill(_) => 1,
            RunOrigin::Timer => level::TIMERS,
        }
    }

    /// The level that its worker needs, if it passes the gate. Its job may need a higher one.
    pub fn level_at_gate(self) -> u32 {
        let of_origin = match self.origin {
            RunOrigin::Fire | RunOrigin::Manual => level::FLOWS,
            RunOrigin::Backfill(_) => level::CALENDARS,
            RunOrigin::Timer => level::TIMERS,
        };
        if self.trigger == Trigger::Repeat { of_origin.max(level::REPAIRS) } else { of_origin }
    }
}

impl Attempt {
    pub fn of(trigger: Trigger) -> Attempt {
        match trigger {
            Trigger::Schedule => Attempt::PunctualFire,
            Trigger::CatchUp => Attempt::LateFire,
            Trigger::Manual => Attempt::Manual,
            Trigger::After => Attempt::NextStep,
            Trigger::Retry => Attempt::Retry,
            Trigger::FanOut | Trigger::Resume | Trigger::Repeat | Trigger::MarkDone => Attempt::Other,
            Trigger::Backfill | Trigger::Timer | Trigger::Hook => Attempt::Other,
        }
    }

    /// Whether `start_deadline_s` counts from its due time.
    pub fn is_punctual_fire(self) -> bool {
        match self {
            Attempt::PunctualFire => true,
            Attempt::LateFire | Attempt::Manual | Attempt::NextStep | Attempt::Retry | Attempt::Other => false,
        }
    }

    /// Whether a newer fire makes it needless, with `catch_up: last`.
    pub fn yields_to_newer_fire(self) -> bool {
        match self {
            Attempt::PunctualFire | Attempt::LateFire => true,
            Attempt::Manual | Attempt::NextStep | Attempt::Retry | Attempt::Other => false,
        }
    }

    /// Whether `catch_up` says what happens if it is late.
    pub fn follows_catch_up(self) -> bool {
        match self {
            Attempt::PunctualFire | Attempt::LateFire | Attempt::NextStep => true,
            Attempt::Manual | Attempt::Retry | Attempt::Other => false,
        }
    }

    /// Whether `queue_max` limits the number of such runs that wait for a place in their folder.
    pub fn queues_for_place(self) -> bool {
        match self {
            Attempt::PunctualFire | Attempt::Manual | Attempt::NextStep => true,
            Attempt::LateFire | Attempt::Retry | Attempt::Other => false,
        }
    }
}
