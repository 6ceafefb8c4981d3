//! Reads the filters of runs from a query. Lists, searches and the page of runs have the same ones.

use jiff::Zoned;

use crate::api::lookup;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::{Query, not_allowed};
use chrono_flow_api::parameters::{BACKFILL, JOB_NAME, KEY, Parameter, SINCE, STATE, TRIGGER, UNTIL, WORKER};
use chrono_flow_model::input::words;
use chrono_flow_model::{JobId, RunId, RunState, Trigger};
use chrono_flow_store::{RunFilter, RunSelection};

/// Times are read in the zone of `now`.
pub async fn read(context: &Context, query: &Query, job: Option<JobId>, now: &Zoned) -> Result<RunSelection, Problem> {
    let mut filter = RunFilter { job, states: states(query)?, since: query.instant(SINCE, now)?, until: query.instant(UNTIL, now)? };
    let trigger = query.one(TRIGGER)?.map(|name| choose(TRIGGER, name, &Trigger::ALL, Trigger::name)).transpose()?;
    let name = |parameter: Parameter| match query.one(parameter)? {
        Some("") => Err(not_allowed(parameter, "", "a name")),
        name => Ok(name.map(str::to_owned)),
    };
    let (job_name, worker) = (name(JOB_NAME)?, name(WORKER)?);
    let backfill = query.value(BACKFILL, "the id of a backfill")?.map(RunId);
    // Its time has an index.
    if let Some(known) = backfill.and_then(|id| context.engine.for_calendars().backfill(id).ok()) {
        filter.since = filter.since.max(Some(known.from));
        filter.until = Some(filter.until.map_or(known.until, |until| until.min(known.until)));
    }
    Ok(RunSelection { filter, folder: lookup::folder(context, query).await?, job_name, worker, trigger, backfill, key: key(query)? })
}

/// The key of a timer or a delivery.
pub fn key(query: &Query) -> Result<Option<String>, Problem> {
    match query.one(KEY)? {
        Some("") => Err(not_allowed(KEY, "", "the key of a timer or a delivery")),
        key => Ok(key.map(str::to_owned)),
    }
}

fn states(query: &Query) -> Result<Vec<RunState>, Problem> {
    choices(query, STATE, &RunState::ALL, RunState::name)
}

/// The values of a parameter that can be repeated, or have a list.
pub fn choices<T: Copy + PartialEq>(
    query: &Query,
    parameter: Parameter,
    all: &[T],
    name: fn(T) -> &'static str,
) -> Result<Vec<T>, Problem> {
    let mut chosen = Vec::new();
    for typed in query.all(parameter).flat_map(|names| names.split(',')) {
        let value = choose(parameter, typed, all, name)?;
        if !chosen.contains(&value) {
            chosen.push(value);
        }
    }
    Ok(chosen)
}

fn choose<T: Copy>(parameter: Parameter, typed: &str, all: &[T], name: fn(T) -> &'static str) -> Result<T, Problem> {
    let known = || all.iter().copied().map(name).collect::<Vec<_>>().join(", ");
    words::choose(typed, all.iter().copied(), name).ok_or_else(|| not_allowed(parameter, typed, &known()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_may_be_repeated_or_listed() {
        let states = |text: &str| states(&Query::parse(text, &["state"]).unwrap());
        assert_eq!(states(""), Ok(vec![]));
        assert_eq!(states("state=Failed,lost&state=failed&state=running"), Ok(vec![RunState::Failed, RunState::Lost, RunState::Running]));
        for bad in ["state=", "state=failed,", "state=done"] {
            assert_eq!(states(bad).unwrap_err().code, "invalid_parameter", "{bad}");
        }
    }
}
