//! `chrono-flow timer …`

use serde_json::json;

use crate::api::{Api, Ask};
use crate::cli::{Format, TimerCommand};
use crate::commands::find_job::Found;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note, or_empty, pairs};
use crate::times;
use chrono_flow_api::parameters::TIMERS_OF_JOB;
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::jobs::timers::{SetTimer, TimerQueueView, TimerState, TimerView};
use chrono_flow_model::ErrorCode;

use super::occurrences::timers::{dismiss, repeat};
use super::start::read_pairs;

pub fn run(api: &Api, screen: &Screen, command: TimerCommand) -> Outcome {
    match command {
        TimerCommand::Set { job, key, at, parameters } => set(api, screen, &Found::look_up(api, &job)?, &key, &at, &parameters),
        TimerCommand::List { job: Some(job), count } => list(api, screen, &Found::look_up(api, &job)?, count),
        TimerCommand::List { job: None, .. } => list_queues(api, screen),
        TimerCommand::Show { job, key } => show(api, screen, &Found::look_up(api, &job)?, &key),
        TimerCommand::Repeat { job, since, until, unknown } => repeat(api, screen, &Found::look_up(api, &job)?, since, until, unknown),
        TimerCommand::Dismiss { job } => dismiss(api, screen, &Found::look_up(api, &job)?),
        TimerCommand::Delete { job, keys } => {
            let found = Found::look_up(api, &job)?;
            screen.each(&keys, |key| {
                api.delete(address(&found, key)?, ErrorCode::NoSuchTimer)?;
                if screen.is_json() { Ok(()) } else { screen.line(format_args!("timer `{key}` deleted; it will not run")) }
            })
        }
    }
}

/// None also for an older server, which lacks the route.
pub fn queue(api: &Api, found: &Found) -> Option<TimerQueueView> {
    api.get(format!("/timers?{TIMERS_OF_JOB}={}", found.job.id)).ok()?.read::<Vec<_>>().ok()?.pop()
}

fn address(found: &Found, key: &str) -> Result<String, Failure> {
    match key {
        "" => Err(Failure::Usage("the key of the timer is empty".to_owned())),
        key => Ok(format!("{}/timers/{}", found.path(), encode(key))),
    }
}

fn set(api: &Api, screen: &Screen, found: &Found, key: &str, at: &str, parameters: &[String]) -> Outcome {
    // With a fixed time, a retry sets the same timer.
    let at = times::ahead_in(at, screen.now, Some(&found.job.spec.time_zone))?;
    let timer = SetTimer { at, parameters: read_pairs("--parameter", parameters)? };
    let answer = api.call(&Ask::send("PUT", address(found, key)?, Some(json!(timer))).repeatable())?;
    if !found.job.spec.is_enabled || found.job.paused_by.is_some() {
        note("note: the job is paused, and its timers wait until the pause ends");
    }
    answer.show(screen, |timer: TimerView| match timer.state.known() {
        _ if screen.format == Format::Name => screen.line(key),
        Some(TimerState::Ended) => screen
            .line(format_args!("timer `{key}` for {} has ended, and does not run again. `job history` has its result", screen.when(at))),
        _ => screen.line(format_args!("timer `{key}` set; {} is due {}", found.shown(), screen.when(at))),
    })
}

fn list(api: &Api, screen: &Screen, found: &Found, count: u64) -> Outcome {
    let row = |it: TimerView| {
        vec![
            it.key,
            screen.when(it.at),
            it.state.to_string(),
            it.trigger.to_string(),
            it.set_by,
            pairs(&it.parameters),
            or_empty(it.run_id),
        ]
    };
    let heading = ["KEY", "DUE", "STATE", "TRIGGER", "SET BY", "PARAMETERS", "+RUN"];
    api.show_pages(screen, &format!("{}/timers", found.path()), &[], count, &heading, row)?;
    screen.flush()?;
    if let Some(queue) = queue(api, found) {
        if queue.due > 0 {
            note(queue.in_words());
        }
        if (1..queue.timers + queue.deliveries).contains(&count) {
            note(format_args!("note: these are the first {count} of {}. -n 0 lists all", queue.size_in_words()));
        }
    }
    Ok(0)
}

fn list_queues(api: &Api, screen: &Screen) -> Outcome {
    let row = |it: TimerQueueView| {
        let delay = or_empty(it.waits_for.map(|delay| delay.text));
        vec![it.job_name, it.timers.to_string(), it.deliveries.to_string(), it.due.to_string(), screen.when(it.next_at), delay]
    };
    api.show_pages(screen, "/timers", &[], 0, &["JOB", "#TIMERS", "#DELIVERIES", "#DUE", "NEXT", "WAITING FOR"], row).map(|_| 0)
}

fn show(api: &Api, screen: &Screen, found: &Found, key: &str) -> Outcome {
    api.get(address(found, key)?)?.show(screen, |timer: TimerView| {
        if screen.format == Format::Name {
            return screen.line(key);
        }
        let delay = if timer.state == TimerState::Due { queue(api, found).and_then(|queue| queue.waits_for) } else { None };
        screen.details(&[
            ("key", timer.key),
            ("job", found.job.spec.name.clone()),
            ("at", screen.when(timer.at)),
            ("state", timer.state.to_string()),
            ("waits for", or_empty(delay.map(|delay| delay.text))),
            ("parameters", pairs(&timer.parameters)),
            ("set_by", timer.set_by),
            ("run_id", or_empty(timer.run_id)),
        ])
    })
}
