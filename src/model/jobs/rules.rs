//! Rules for fields of a job that depend on each other. [`JobSpec`] has the rules for single fields.

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::{Action, EnvValue, JobSpec, Misfit, On, Retry, UnixMs, WhenClosed};

use super::parameters::{self, Parameters};
use super::request::template;

/// In each of these groups, a job can have only one field. If a patch sets one of them, the others are removed.
const ALTERNATIVES: &[&[&str]] = &[&["command", "exec", "http"], &["schedule", "at", "after"]];
/// How early a job with `at` must be created, so that it reaches its worker in time.
const AT_AHEAD_MS: i64 = 5_000;

/// Checks a job whose single fields are valid. `given` is the text of its author, and `old` is the job that it replaces.
pub fn check(spec: &mut JobSpec, given: &Map<String, Value>, old: Option<&JobSpec>, now: UnixMs) -> Result<(), Misfit> {
    broken(spec, given, old, now).next().map_or(Ok(()), Err)?;
    parameters::settle(&mut spec.parameters, &mut spec.parameter_rules);
    spec.retry = settled(spec.retry, given.get("retry"))?;
    Ok(())
}

/// An error for each rule that the job breaks.
pub fn broken(spec: &JobSpec, given: &Map<String, Value>, old: Option<&JobSpec>, now: UnixMs) -> impl Iterator<Item = Misfit> + use<> {
    let retry = settled(spec.retry, given.get("retry")).map(drop);
    let ties = [check_step(spec), check_names(spec), check_fan_out(spec), check_place(spec), check_idle(spec), check_days(spec)];
    [check_action(spec), check_parameters(spec, old), check_parameter_rules(spec), check_span(spec), check_at(spec, old, now), retry]
        .into_iter()
        .chain(ties)
        .filter_map(Result::err)
}

fn check_action(spec: &JobSpec) -> Result<(), Misfit> {
    let given = [("command", spec.command.is_some()), ("exec", spec.exec.is_some()), ("http", spec.http.is_some())];
    let given: Vec<&str> = given.iter().filter(|(_, is_given)| *is_given).map(|(name, _)| *name).collect();
    match given.as_slice() {
        [] if spec.container.is_some() => {}
        [] => return Err(Misfit::Missing { path: "command".into(), instead: " (or `exec`, or `http`)" }),
        [_] => {}
        [first, second, ..] => {
            return Err(Misfit::value(*second, format!("`{first}` too"), "one of `command`, `exec` and `http`"));
        }
    }
    if spec.shell.is_some() && spec.command.is_none() {
        let found = given.first().map_or("a job without `command`".to_owned(), |action| format!("a job with `{action}`"));
        return Err(Misfit::value("shell", found, "a `shell` for a `command`"));
    }
    if let Some(Action::Http(request)) = spec.action() {
        if spec.stdin.is_some() {
            return Err(Misfit::value("stdin", "a job with `http`", "`http.body`"));
        }
        request.check()?;
        template::check(request)?;
    }
    super::container_checks::check(spec)
}

/// A parameter overrides a variable of the job, but never a secret. An existing job may keep a name that it has in both.
fn check_parameters(spec: &JobSpec, old: Option<&JobSpec>) -> Result<(), Misfit> {
    let has_twice = |spec: &JobSpec, name: &str| spec.env.get(name).is_some_and(EnvValue::is_secret) && spec.parameters.contains_key(name);
    match spec.parameters.keys().find(|name| has_twice(spec, name) && !old.is_some_and(|old| has_twice(old, name))) {
        Some(name) => {
            let allowed = "another name, because a parameter never replaces a secret";
            Err(Misfit::value("parameters", format!("`{name}`, which is in `env` too"), allowed))
        }
        None => Ok(()),
    }
}

fn check_parameter_rules(spec: &JobSpec) -> Result<(), Misfit> {
    let mut defaults = spec.parameters.clone();
    let mut rules = spec.parameter_rules.clone();
    parameters::settle(&mut defaults, &mut rules);
    Parameters { defaults: &defaults, rules: &rules }.check_rules()?;
    for parameter in spec.declared().iter().filter(|parameter| parameter.rule.is_some()) {
        let path = format!("parameters.{}", parameter.name);
        // A run without a value would get the variable, which no rule checks.
        if spec.env.contains_key(parameter.name) {
            return Err(Misfit::value(path, "a rule for a name that is in `env` too", "one of them. Make the variable its `default`"));
        }
        if parameter.needs_value() && (spec.schedule.is_some() || spec.at.is_some()) {
            let allowed = "a `default`, or a job without `schedule` and `at`, because nobody gives a value to a scheduled run";
            return Err(Misfit::value(path, "a required parameter without a default", allowed));
        }
    }
    Ok(())
}

fn check_span(spec: &JobSpec) -> Result<(), Misfit> {
    if let (Some(start), Some(end)) = (spec.starts_at, spec.ends_at)
        && start >= end
    {
        return Err(Misfit::value("ends_at", format!("`{end}`"), format!("a time after `starts_at`, which is `{start}`")));
    }
    Ok(())
}

fn check_at(spec: &JobSpec, old: Option<&JobSpec>, now: UnixMs) -> Result<(), Misfit> {
    let Some(at) = spec.at else { return Ok(()) };
    if spec.schedule.is_some() {
        return Err(Misfit::value("at", "`schedule` too", "one of `schedule` and `at`"));
    }
    if old.and_then(|old| old.at) != Some(at) && at < now + AT_AHEAD_MS {
        let allowed = "a time at least 5 seconds ahead. To run a job now, use `job run` or \"Run now\"";
        return Err(Misfit::value("at", format!("`{at}`; it is `{now}`"), allowed));
    }
    Ok(())
}

fn check_days(spec: &JobSpec) -> Result<(), Misfit> {
    if spec.business_days.contains(&0) {
        Err(Misfit::value("business_days", "the number `0`", "1 to 31 from the start of the month, or -1 to -31 from its end"))
    } else if !spec.business_days.is_empty() && spec.schedule.is_none() {
        Err(Misfit::value("business_days", "a job without `schedule`", "a `schedule` with the time of day, such as `0 9 * * *`"))
    } else if spec.when_closed != WhenClosed::Skip && spec.calendar.is_none() {
        Err(Misfit::value("when_closed", "a job without `calendar`", "a `calendar` that says which days are closed"))
    } else {
        Ok(())
    }
}

/// A step has no times of its own.
fn check_step(spec: &JobSpec) -> Result<(), Misfit> {
    let times = [
        ("schedule", spec.schedule.is_some()),
        ("at", spec.at.is_some()),
        ("starts_at", spec.starts_at.is_some()),
        ("ends_at", spec.ends_at.is_some()),
        ("calendar", spec.calendar.is_some()),
        ("jitter_s", spec.jitter_s > 0),
    ];
    let Some((name, _)) = times.iter().find(|(_, is_given)| *is_given && !spec.after.is_empty()) else { return Ok(()) };
    let allowed = format!("one of `after` and `{name}`. A job with its own schedule waits for others with `needs`");
    Err(Misfit::value("after", format!("`{name}` too"), allowed))
}

/// The fields that only a root or a handler can have.
fn check_place(spec: &JobSpec) -> Result<(), Misfit> {
    if spec.is_final_step() && spec.after.len() > 1 {
        Err(Misfit::value("after", "other entries beside `flow_failure` or `flow_end`", "only the root: such a step waits for all others"))
    } else if spec.same_worker && !spec.after.is_empty() {
        Err(Misfit::value("same_worker", "a job with `after`", "`same_worker` on the root, where it covers all steps"))
    } else if spec.same_worker && spec.fan_out.is_some() {
        Err(Misfit::value("same_worker", "a job with `fan_out`", "a root that runs on one worker. Its steps can fan out"))
    } else if spec.undoes.is_some() && !spec.after.iter().any(|edge| edge.on.starts_handler()) {
        Err(Misfit::value("undoes", "a job that is no handler", "`undoes` on a step with `on: failure`, `flow_failure` or `flow_end`"))
    } else {
        Ok(())
    }
}

fn check_idle(spec: &JobSpec) -> Result<(), Misfit> {
    if let Some(code) = spec.idle_exit_codes.iter().find(|code| spec.success_exit_codes.contains(code)) {
        Err(Misfit::value("idle_exit_codes", format!("`{code}`, which is in `success_exit_codes` too"), "each code in one of them"))
    } else if !spec.idle_exit_codes.is_empty() && spec.http.is_some() {
        Err(Misfit::value("idle_exit_codes", "a job with `http`", "a job with `command` or `exec`"))
    } else {
        Ok(())
    }
}

fn check_names(spec: &JobSpec) -> Result<(), Misfit> {
    let lists: [(&str, Vec<&str>); 3] = [
        ("after", spec.after.iter().map(|edge| &*edge.job).collect()),
        ("needs", spec.needs.iter().map(|need| &*need.job).collect()),
        ("locks", spec.locks.iter().map(|lock| &**lock).collect()),
    ];
    for (field, mut names) in lists {
        if field != "locks" && names.contains(&&*spec.name) {
            return Err(Misfit::value(field, "the job itself", "other jobs"));
        }
        names.sort_unstable();
        if let Some(pair) = names.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(Misfit::value(field, format!("`{}` twice", pair[0]), "each name once"));
        }
    }
    Ok(())
}

fn check_fan_out(spec: &JobSpec) -> Result<(), Misfit> {
    match spec.fan_out.map(|fan_out| (fan_out.each_worker, fan_out.shards.is_some())) {
        Some((true, true)) => Err(Misfit::value("fan_out.shards", "`each_worker` too", "one of `each_worker` and `shards`")),
        Some((false, false)) => Err(Misfit::Missing { path: "fan_out.shards".into(), instead: " (or `each_worker: true`)" }),
        _ => Ok(()),
    }
}

/// Adjusts the two delays of a retry: if only one is given, the default of the other is adapted to it.
fn settled(retry: Retry, given: Option<&Value>) -> Result<Retry, Misfit> {
    let is_given = |name: &str| given.is_some_and(|given| given.get(name).is_some());
    let Retry { backoff_s, max_backoff_s, .. } = retry;
    match (is_given("backoff_s"), is_given("max_backoff_s")) {
        (_, false) => Ok(Retry { max_backoff_s: max_backoff_s.max(backoff_s), ..retry }),
        (false, true) => Ok(Retry { backoff_s: backoff_s.min(max_backoff_s), ..retry }),
        (true, true) if max_backoff_s < backoff_s => {
            let allowed = format!("at least `backoff_s`, which is {backoff_s}");
            Err(Misfit::value("retry.max_backoff_s", format!("the number `{max_backoff_s}`"), allowed))
        }
        (true, true) => Ok(retry),
    }
}

/// Removes fields of a stored job that contradict a merge patch. So a patch is refused only for its own content.
pub fn make_way(stored: &JobSpec, object: &mut Map<String, Value>, patch: &Map<String, Value>) {
    let is_given =
        |name: &&str| patch.get(*name).is_some_and(|value| !value.is_null() && value.as_array().is_none_or(|list| !list.is_empty()));
    let mut in_the_way = Vec::new();
    for alternatives in ALTERNATIVES.iter().filter(|names| names.iter().any(&is_given)) {
        // The one that the patch names stays, because the patch may name only some of its inner fields.
        in_the_way.extend(alternatives.iter().copied().filter(|name| !is_given(name)));
    }
    if is_given(&"exec") || is_given(&"http") {
        in_the_way.push("shell");
    }
    if is_given(&"http") {
        in_the_way.extend(["stdin", "idle_exit_codes", "container"]);
    }
    let is_removed = |name: &str| patch.get(name).is_some_and(Value::is_null);
    if is_removed("calendar") || is_given(&"after") {
        in_the_way.extend(["calendar", "when_closed"]);
    }
    if is_removed("schedule") || is_given(&"at") || is_given(&"after") {
        in_the_way.push("business_days");
    }
    let starts_handler = |edge: &Value| On::deserialize(&edge["on"]).is_ok_and(On::starts_handler);
    let replaces_edges = patch.contains_key("after") || is_given(&"schedule") || is_given(&"at");
    if replaces_edges && !patch.get("after").and_then(Value::as_array).is_some_and(|edges| edges.iter().any(starts_handler)) {
        in_the_way.push("undoes");
    }
    object.retain(|name, _| !in_the_way.contains(&name.as_str()));
    if let (Some(Value::Object(fan_out)), Some(patch)) = (object.get_mut("fan_out"), patch.get("fan_out"))
        && (patch["each_worker"] == true || patch["shards"].is_number())
    {
        fan_out.retain(|name, _| name != "each_worker" && name != "shards");
    }
    // The names of headers have no case.
    if let Some(Value::Object(headers)) = object.get_mut("http").and_then(|request| request.get_mut("headers"))
        && let Some(named) = patch.get("http").and_then(|request| request["headers"].as_object())
    {
        headers.retain(|name, _| named.contains_key(name) || !named.keys().any(|other| other.eq_ignore_ascii_case(name)));
    }
    // Adapts the delay that is not in the patch to the one that is.
    let wait = |name: &str| u32::try_from(patch.get("retry")?.get(name)?.as_u64()?).ok();
    let Some(Value::Object(retry)) = object.get_mut("retry") else { return };
    if let Some(max_backoff_s) = wait("max_backoff_s") {
        retry.insert("backoff_s".into(), stored.retry.backoff_s.min(max_backoff_s).into());
    }
    if let Some(backoff_s) = wait("backoff_s") {
        retry.insert("max_backoff_s".into(), stored.retry.max_backoff_s.max(backoff_s).into());
    }
}
