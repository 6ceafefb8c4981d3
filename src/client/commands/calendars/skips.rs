//! `chrono-flow job skip`

use serde_json::json;

use crate::api::{Api, Ask};
use crate::cli::{Format, JobSkip};
use crate::commands::find_job::Found;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note, or_empty};
use crate::times;
use chrono_flow_api::views::calendars::SkipRequest;
use chrono_flow_model::{ErrorCode, SkipOrder};

pub fn run(api: &Api, screen: &Screen, command: &JobSkip) -> Outcome {
    let found = Found::look_up(api, &command.job)?;
    let (path, zone) = (format!("{}/skips", found.path()), &*found.job.spec.time_zone);
    let shown = |at| format!("{} ({zone})", times::on_the_wall(at, zone));
    if command.list {
        let row = |skip: SkipOrder| vec![shown(skip.at), or_empty(skip.moved_from.map(shown)), skip.author];
        return api.get(path)?.show_table(screen, &["DUE", "MOVED FROM", "AUTHOR"], row);
    }
    let at = command.time.as_ref().map(|time| times::ahead_in(time, screen.now, Some(zone))).transpose()?;
    let name_zone = |_: &Failure| at.into_iter().for_each(|at| note(format_args!("note: the time was read as {}", shown(at))));
    let say = |skip: &SkipOrder, fate: &str| match screen.format {
        Format::Name => screen.line(skip.at),
        _ => screen.line(format_args!("{}: the run of {} {fate}", found.shown(), shown(skip.at))),
    };
    if !command.undo {
        let answer = api.call(&Ask::send("POST", path, Some(json!(SkipRequest { at }))).idempotent()).inspect_err(name_zone)?;
        return answer.show(screen, |skip| say(&skip, "will not start. --undo takes that back"));
    }
    // A request for "the next one" would take back a second skip if it is repeated. People don't type milliseconds.
    let is_meant = |skip: &SkipOrder| at.is_none_or(|at| skip.instants().any(|own| (0..1_000).contains(&own.since(at))));
    let none = || Failure::Failed(format!("{} has no such skip of a coming run. --list shows its skips", found.shown()));
    let skip = api.get(&path)?.read::<Vec<_>>()?.into_iter().find(is_meant).ok_or_else(none).inspect_err(name_zone)?;
    api.delete(format!("{path}/{}", skip.at), ErrorCode::NoSuchSkip)?;
    if screen.is_json() { screen.json(&json!(skip).to_string()) } else { say(&skip, "is no longer skipped") }.map(|()| 0)
}
