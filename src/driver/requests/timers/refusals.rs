//! Checks the edits of timers before they are proposed, and words the ledger's results.

use crate::state::parameters::Rules;
use chrono_flow_interface::{EngineError, FlowError, TimerEdited};
use chrono_flow_ledger::{Ledger, TimerResult};
use chrono_flow_model::flows::values;
use chrono_flow_model::limits::{ENV_BYTES_MAX, TIMER_AHEAD_YEARS_MAX, TIMER_KEY_BYTES_MAX, TIMER_PAST_MS, TIMERS_BYTES_MAX};
use chrono_flow_model::runs::timer::is_key;
use chrono_flow_model::time::{DAY_MS, MINUTE_MS};
use chrono_flow_model::{ErrorCode, JobId, TimerEdit, UnixMs, Values};

const YEAR_MS: i64 = 366 * DAY_MS;

/// One result for each edit.
pub fn check(ledger: &Ledger, job: JobId, edits: &[TimerEdit], now: UnixMs) -> Vec<Result<(), EngineError>> {
    let rules = Rules::of(ledger, job, true);
    let check_values = rules.checker();
    let check = |edit: &TimerEdit| match edit {
        TimerEdit::Set { key, .. } | TimerEdit::Delete { key } if !is_key(key) => {
            let allowed = format!("1 to {TIMER_KEY_BYTES_MAX} bytes of visible text without blanks at its ends, but not `.` or `..`");
            Err(invalid("key", format!("the key is not valid; allowed: {allowed}")))
        }
        TimerEdit::Set { at, .. } if *at > now + TIMER_AHEAD_YEARS_MAX * YEAR_MS => {
            Err(invalid("at", format!("`at` is more than {TIMER_AHEAD_YEARS_MAX} years ahead")))
        }
        TimerEdit::Set { parameters, .. } | TimerEdit::Deliver { parameters, .. } => {
            rules.check_names(parameters).and_then(|()| check_values(parameters)).map_err(EngineError::Flow)?;
            check_text(parameters)
        }
        TimerEdit::Delete { .. } => Ok(()),
    };
    edits.iter().map(check).collect()
}

/// The values must fit into the environment of a command.
fn check_text(parameters: &Values) -> Result<(), EngineError> {
    if let Some((name, _)) = parameters.iter().find(|(_, value)| value.contains('\0')) {
        return Err(invalid(&format!("parameters.{name}"), format!("the parameter `{name}` contains a NUL character")));
    }
    match values::size(parameters) {
        ..=ENV_BYTES_MAX => Ok(()),
        bytes => Err(invalid("parameters", format!("the parameters have {bytes} bytes; allowed: {ENV_BYTES_MAX}"))),
    }
}

fn invalid(field: &str, cause: String) -> EngineError {
    FlowError::new(ErrorCode::InvalidValue, cause, "Nothing was changed").at(field).into()
}

pub fn worded(ledger: &Ledger, job: JobId, result: TimerResult) -> Result<TimerEdited, EngineError> {
    let too_many = |cause: String, advice| Err(FlowError::new(ErrorCode::TooManyTimers, cause, advice).into());
    match result {
        TimerResult::Created => Ok(TimerEdited::Created),
        TimerResult::Replaced => Ok(TimerEdited::Replaced),
        TimerResult::Deleted => Ok(TimerEdited::Deleted),
        TimerResult::Repeated => Ok(TimerEdited::Repeated),
        TimerResult::Missing => {
            let advice = "For the delivery of a hook, give its `run_id`. If it has ended, its run is in the history";
            Err(FlowError::new(ErrorCode::NoSuchTimer, "the job has no timer with this key", advice).into())
        }
        TimerResult::TooLate => {
            let advice =
                "If it has not ended, it can be cancelled. If it has failed, `run mark-done` gives it up. A further run needs another key";
            Err(FlowError::new(ErrorCode::TooLate, "it is too late: the run of this timer has gone to a worker, or has ended", advice)
                .into())
        }
        TimerResult::TooOld => Err(invalid("at", format!("`at` is more than {} minutes ago", TIMER_PAST_MS / MINUTE_MS))),
        TimerResult::NotOwner => {
            Err(EngineError::Forbidden("somebody else has set the timer with this key. A runner can change only its own".into()))
        }
        TimerResult::FolderFull => {
            let cause = match ledger.timer_rules().folder_full_of_timers(job) {
                Some((folder, max)) => format!("the folder `{folder}` has reached its `timers_max` of {max}"),
                None => "a folder of the job had reached its `timers_max`".to_owned(),
            };
            too_many(cause, "Wait until some have ended, delete some, or ask an admin to raise the limit")
        }
        TimerResult::ClusterFull => too_many(
            format!("all timers and jobs have reached their limit of {} MiB, and this folder has no reserve left", TIMERS_BYTES_MAX >> 20),
            "Wait until some have ended, or delete some",
        ),
        TimerResult::RecordFull => {
            Err(EngineError::Busy("too many changes of timers wait for the database; until it has them, timers can only be deleted".into()))
        }
    }
}
