//! Opens the runs of timers (PROTOCOL M1, M4).

use std::sync::Arc;

use crate::apply::flows;
use crate::apply::turn::Turn;
use crate::command::Effect;
use crate::open_run::OpenRun;
use crate::state::Ledger;
use chrono_flow_model::runs::timer::KEY_ENTRY;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, SessionId, UnixMs};

pub(super) fn release_timers(
    ledger: &mut Ledger,
    turn: &mut Turn,
    at: UnixMs,
    up_to: UnixMs,
    job: JobId,
    sessions: Vec<Option<SessionId>>,
) {
    turn.touch(Effect::Waiting(job));
    for session in sessions {
        // Earlier commands of this entry may have changed the job and its timers.
        if ledger.timers.next_at(job).is_none_or(|next| next > up_to) || ledger.timer_rules().timer_hold(job, at).is_some() {
            return;
        }
        let Some(mut timer) = ledger.timers.release(job) else { return };
        let id = timer.run_id();
        // A worker has brought the run from a lost ledger (PROTOCOL C7).
        if ledger.has_run(id) {
            turn.timer_ends.push(id);
            continue;
        }
        timer.parameters.insert(KEY_ENTRY.into(), timer.key);
        ledger.parameters.insert(id, Arc::new(timer.parameters));
        let start_at = if mutation::is(Mutation::TimerStartsEarly) { at } else { at.max(timer.at) };
        let run = OpenRun { is_by_hand: true, start_at, ..OpenRun::first_attempt(id, job, timer.trigger, timer.at) };
        turn.touch(Effect::Decided(id, at));
        flows::launch(ledger, turn, at, run, session);
    }
}
