//! `chrono-flow timer repeat` and `chrono-flow timer dismiss`

use std::time::Duration;

use serde_json::json;

use crate::api::{Api, Ask};
use crate::commands::find_job::Found;
use crate::commands::runs::member::JobFlow;
use crate::commands::runs::waiting;
use crate::failure::{Failure, Outcome};
use crate::progress::Progress;
use crate::screen::{Screen, warn};
use crate::times;
use chrono_flow_model::On;
use chrono_flow_model::occurrences::advice::{Advice, Work};
use chrono_flow_model::occurrences::repair::{RepeatTimers, RepeatedTimers};

/// The pause while the server has too many open repeats.
const AGAIN: Duration = Duration::from_millis(250);

pub fn repeat(api: &Api, screen: &Screen, found: &Found, since: Option<String>, until: Option<String>, unknown: bool) -> Outcome {
    let time = |typed: Option<String>| typed.map(|typed| times::instant(&typed, screen.now)).transpose();
    let steps = waiting::read::<JobFlow>(api, &format!("{}/flow", found.path())).map_or(Vec::new(), |flow| flow.steps);
    if steps.iter().any(|step| step.is_final() || step.after.iter().any(|edge| edge.on == On::Failure.name())) {
        let remedy = Advice::repair(&found.job.spec.name, Work::All).command;
        warn(&[format!("after a final step or a roll-back, this also runs the work that has succeeded. `{remedy}` checks that first")]);
    }
    let all = repeat_all(api, found, RepeatTimers { since: time(since)?, until: time(until)?, unknown, cursor: None })?;
    super::repeat::warn_of_old_defaults(&Vec::from_iter(all.old_defaults.iter().cloned()));
    let refused = all.refused.len();
    if screen.is_json() {
        screen.json(&json!(all).to_string())?;
    } else {
        screen.line(format_args!("timers and deliveries of {} that run again: {}", found.shown(), all.repeated))?;
        if refused > 0 {
            let rows = Vec::from_iter(all.refused.into_iter().map(|it| vec![it.key, it.run_id.to_string(), it.cause]));
            screen.table(&["NOT REPEATED", "RUN", "CAUSE"], rows)?;
        }
    }
    if refused == 0 { Ok(0) } else { Err(Failure::Failed(format!("{refused} of those that are not done can't be repeated"))) }
}

fn repeat_all(api: &Api, found: &Found, mut asked: RepeatTimers) -> Result<RepeatedTimers, Failure> {
    let mut all = RepeatedTimers::default();
    let progress = Progress::waiting("repeating");
    loop {
        let ask = Ask::send("POST", format!("{}/repeat-timers", found.path()), Some(json!(asked))).repeatable();
        let RepeatedTimers { repeated, refused, old_defaults, next } = api.call(&ask).map_err(Failure::or_server_is_older)?.read()?;
        all.repeated += repeated;
        all.refused.extend(refused);
        all.old_defaults.extend(old_defaults);
        progress.say(&format!("{} repeats have begun, and more follow as those end", all.repeated));
        if next.is_none() {
            return Ok(all);
        } else if next == asked.cursor {
            std::thread::sleep(AGAIN);
        }
        asked.cursor = next;
    }
}

pub fn dismiss(api: &Api, screen: &Screen, found: &Found) -> Outcome {
    api.call(&Ask::send("POST", format!("{}/dismiss-timers", found.path()), None).idempotent()).map_err(Failure::or_server_is_older)?;
    if !screen.is_json() {
        screen.line(format_args!("the undone timers and deliveries of {} are given up; they stay in its history", found.shown()))?;
    }
    Ok(0)
}
