//! One launch (PROTOCOL B2, B11, C, D, E, F3): leader, ledger and worker, with everything that can happen between them.
//!
//! The model has one fire of a job, two leaders (the second can be elected at any moment), a ledger, and a complete worker with agent,
//! guardian, journal and spool. A second worker, which never fails, can get the run, too. `leader.rs` and `worker.rs` have their steps,
//! `world.rs` the state, and `properties.rs` the promises.
//!
//! These faults can happen in any order and at any moment, within the limits of a scope:
//! - Messages arrive late, twice, out of order or never.
//! - A leader is deposed without knowing it, and a leader or the agent is paused between any two steps.
//! - The agent's process dies, and returns or not. The worker's machine reboots.
//! - The worker's clock differs by `MARGIN`, and its speed changes.
//! - The job is paused.
//!
//! Not in the model: Raft itself (only the leader of the highest term can write here; `src/consensus/tests` and the simulation have the
//! real one), a second worker that fails, a second attempt on the worker itself, `lost_after_s`, a paused guardian (there are no promises
//! for that), several data directories with the same worker name (C1), and the grant in the answer to a new session (the next heartbeat
//! brings it).
//!
//! Without the check of terms (C2), a worker accepts outdated orders, but nothing else breaks. Because of sessions, epochs, tombstones and
//! the quorum for each grant, an outdated leader can't do any harm. `nothing_else_depends_on_the_term_check` shows it.

mod faults;
mod leader;
mod properties;
mod rules;
mod steps;
mod worker;
mod world;

use crate::check;
use properties::*;
use rules::{Rules, Scope};
use steps::Launch;

/// Deciding, staging and moving a run while the leader changes. The instant is so far ahead that a silent worker's permit ends before it.
const LAUNCH: Scope = Scope {
    start: 4,
    end: 6,
    election: true,
    proposals: 2,
    grants: 2,
    skew: true,
    examples: &[RUNS_HERE, RUNS_HERE_LATE, RUNS_ELSEWHERE],
    ..Scope::QUIET
};

/// The job is paused while its worker has the run.
const PAUSE: Scope = Scope { election: true, pause: true, grants: 1, skew: true, examples: &[RUNS_HERE, SKIPPED], ..Scope::QUIET };

/// The leader asks the run back, and may give it to the same worker again.
const ASK_BACK: Scope = Scope { election: true, ask_back: true, grants: 1, epochs: 2, examples: &[RUNS_HERE, GIVEN_AGAIN], ..Scope::QUIET };

/// The worker's process dies and returns, or its machine reboots. It may also open a new session without that.
const RESTART: Scope = Scope {
    election: true,
    crashes: 1,
    reboot: true,
    grants: 1,
    epochs: 2,
    sessions: 2,
    examples: &[RUNS_HERE, RUNS_ELSEWHERE, CLOSED],
    ..Scope::QUIET
};

/// A job with `on_worker_lost: retry`: the first attempt's worker falls silent.
const RETRY: Scope =
    Scope { retry: true, end: 7, election: true, grants: 1, skew: true, examples: &[RUNS_HERE, RUNS_AGAIN], ..Scope::QUIET };

/// Like `RETRY`, and the worker's process dies.
const RETRY_RESTART: Scope =
    Scope { retry: true, end: 7, crashes: 1, grants: 1, epochs: 2, sessions: 2, examples: &[RUNS_HERE, RUNS_AGAIN], ..Scope::QUIET };

/// Requests to open a session and their answers arrive late, twice or never. The process that sent the request may die.
const REOPEN: Scope =
    Scope { crashes: 1, grants: 1, epochs: 2, sessions: 3, examples: &[RUNS_HERE, RUNS_HERE_THIRD, RUNS_ELSEWHERE], ..Scope::QUIET };

// The smallest scopes that show the failure without a single rule.
const MOVE: Scope = Scope { election: false, proposals: 1, skew: false, ..LAUNCH };
const TAKEOVER: Scope = Scope { election: true, ..MOVE };
const RETURN: Scope = Scope { election: false, ..RESTART };

/// Any of these faults, and then their end.
const HEAL: Scope = Scope {
    start: 1,
    end: 10,
    election: true,
    pause: true,
    crashes: 1,
    epochs: 2,
    sessions: 2,
    calm_by: Some(2),
    examples: &[RUNS_HERE, RUNS_ELSEWHERE, SKIPPED, CLOSED, UNREACHABLE],
    ..Scope::QUIET
};
const HEAL_RETRY: Scope = Scope { retry: true, pause: false, examples: &[RUNS_HERE, RUNS_AGAIN, CLOSED], ..HEAL };

fn holds(scope: &Scope, states_min: usize) {
    check::holds(Launch { rules: Rules::ALL, scope: scope.clone() }, states_min);
}

fn breaks(promise: &'static str, scope: &Scope, without: fn(&mut Rules)) {
    let mut rules = Rules::ALL;
    without(&mut rules);
    check::breaks(Launch { rules, scope: scope.clone() }, promise);
}

#[test]
fn launch_holds() {
    holds(&LAUNCH, 230_000);
}

#[test]
fn pause_holds() {
    holds(&PAUSE, 80_000);
}

#[test]
fn ask_back_holds() {
    holds(&ASK_BACK, 100_000);
}

#[test]
fn restart_holds() {
    holds(&RESTART, 320_000);
}

#[test]
fn reopen_holds() {
    holds(&REOPEN, 160_000);
}

#[test]
fn retry_holds() {
    holds(&RETRY, 115_000);
}

#[test]
fn retry_restart_holds() {
    holds(&RETRY_RESTART, 90_000);
}

#[test]
fn heal_holds() {
    holds(&HEAL, 450_000);
}

#[test]
fn heal_retry_holds() {
    holds(&HEAL_RETRY, 170_000);
}

#[test]
fn nothing_else_depends_on_the_term_check() {
    for (scope, states_min) in [(TAKEOVER, 25_000), (ASK_BACK, 140_000)] {
        let rules = Rules { term_check: false, ..Rules::ALL };
        check::holds_but(Launch { rules, scope }, states_min, &[LOWER_TERM]);
    }
}

#[test]
fn without_compare_and_set() {
    breaks(STARTS_ONCE, &Scope { proposals: 2, ..MOVE }, |rules| rules.compare_and_set = false);
}

#[test]
fn without_stage_after_commit() {
    breaks(STARTS_ONCE, &TAKEOVER, |rules| rules.stage_after_commit = false);
}

#[test]
fn without_sessions() {
    breaks(STARTS_ONCE, &RETURN, |rules| rules.sessions = false);
}

#[test]
fn without_drop_unstarted() {
    breaks(STARTS_ONCE, &RETURN, |rules| rules.drop_unstarted = false);
}

#[test]
fn without_open_compare_and_set() {
    breaks(STARTS_ONCE, &Scope { crashes: 0, ..REOPEN }, |rules| rules.open_compare_and_set = false);
}

#[test]
fn without_newest_is_told() {
    breaks(SETTLED, &Scope { election: false, pause: false, crashes: 0, ..HEAL }, |rules| rules.newest_is_told = false);
}

#[test]
fn without_no_grant_after_end() {
    breaks(STARTS_ONCE, &MOVE, |rules| rules.no_grant_after_end = false);
}

#[test]
fn without_term_check() {
    breaks(LOWER_TERM, &TAKEOVER, |rules| rules.term_check = false);
}

#[test]
fn without_epochs() {
    breaks(STARTS_ONCE, &Scope { election: false, skew: false, ..ASK_BACK }, |rules| rules.epochs = false);
}

#[test]
fn without_grant_after_quorum() {
    breaks(STARTS_ONCE, &TAKEOVER, |rules| rules.grant_after_quorum = false);
}

#[test]
fn without_lease_from_sending() {
    breaks(STARTS_ONCE, &MOVE, |rules| rules.lease_from_sending = false);
}

#[test]
fn without_new_leader_waits() {
    breaks(STARTS_ONCE, &TAKEOVER, |rules| rules.new_leader_waits = false);
}

#[test]
fn without_start_permit() {
    breaks(STARTS_ONCE, &MOVE, |rules| rules.start_permit = false);
}

#[test]
fn without_lease_kills() {
    breaks(ONE_ALIVE, &RETRY, |rules| rules.lease_kills = false);
}

#[test]
fn without_lease_outlives_session() {
    breaks(ONE_ALIVE, &RETRY_RESTART, |rules| rules.lease_outlives_session = false);
}

#[test]
fn without_margin() {
    breaks(STARTS_ONCE, &Scope { grants: 1, skew: true, ..MOVE }, |rules| rules.margin = false);
}

#[test]
fn without_proof_before_move() {
    breaks(STARTS_ONCE, &MOVE, |rules| rules.proof_before_move = false);
}

#[test]
fn without_wait_before_attempt() {
    breaks(ONE_ALIVE, &RETRY, |rules| rules.wait_before_attempt = false);
}

#[test]
fn without_tombstone() {
    breaks(NOT_AFTER_REVOKE, &ASK_BACK, |rules| rules.tombstone = false);
}

#[test]
fn without_journal_before_spawn() {
    breaks(STARTS_ONCE, &RETURN, |rules| rules.journal_before_spawn = false);
}

#[test]
fn without_fresh_stage_after_restart() {
    breaks(STARTS_ONCE, &RETURN, |rules| rules.fresh_stage_after_restart = false);
}

#[test]
fn without_kill_after_restart() {
    breaks(ONE_ALIVE, &RETRY_RESTART, |rules| rules.kill_after_restart = false);
}

#[test]
fn without_report_maybe_started() {
    breaks(SETTLED, &Scope { election: false, pause: false, ..HEAL }, |rules| rules.report_maybe_started = false);
}

#[test]
fn without_check_with_spawn() {
    breaks(ONE_ALIVE, &RETRY, |rules| rules.check_with_spawn = false);
}

#[test]
fn without_started_stays_known() {
    breaks(STARTS_ONCE, &RETURN, |rules| rules.started_stays_known = false);
}

#[test]
fn without_ack_after_close() {
    breaks(NO_OUTCOME_LOST, &Scope { election: true, ..RETURN }, |rules| rules.ack_after_close = false);
}

#[test]
fn without_start_in_entry() {
    breaks(STARTS_ONCE, &TAKEOVER, |rules| rules.start_in_entry = false);
}

#[test]
fn without_boot_id() {
    breaks(STARTS_ONCE, &RETURN, |rules| rules.boot_id = false);
}

#[test]
fn without_late_outcome_own() {
    breaks(NOT_ONCE_ENDED, &RETRY_RESTART, |rules| rules.late_outcome_own = false);
}

#[test]
fn without_late_success_cancels() {
    breaks(NOT_AFTER_SUCCESS, &RETRY_RESTART, |rules| rules.late_success_cancels = false);
}
