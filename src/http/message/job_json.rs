//! Reads a job from the JSON of a client, by the schema of `JobSpec`.

use jiff::Zoned;
use jiff::tz::TimeZone;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use chrono_flow_api::views::jobs::JobView;
use chrono_flow_model::input::{fields, times};
use chrono_flow_model::jobs::rules;
use chrono_flow_model::jobs::spec_text::{default_of, given_fields};
use chrono_flow_model::schedule::{self, Schedule};
use chrono_flow_model::{ErrorCode, Job, JobSpec, UnixMs, form};

use super::problem::Problem;

/// The context for reading a job: the time, and the default time zone.
#[derive(Clone, Copy)]
pub struct Reading<'a> {
    pub now: UnixMs,
    pub time_zone: &'a str,
}

impl Reading<'_> {
    pub fn present(&self) -> Zoned {
        times::present(self.now, TimeZone::get(self.time_zone).unwrap_or(TimeZone::UTC))
    }
}

/// Reads a complete job. Missing fields get their defaults. `current` is the job that it replaces. Its read-only fields may be sent back
/// unchanged.
pub fn parse(object: &Map<String, Value>, current: Option<&Job>, reading: Reading) -> Result<JobSpec, Problem> {
    let (mut written, mut given) = split(object, current);
    let kind = given.shift_remove("kind");
    given.iter().try_for_each(|(name, value)| check_read_only(name, value, current))?;
    fields::normalize(JobSpec::schema(), &mut written, &reading.present())?;
    let written = Value::Object(written);
    form::check(JobSpec::schema(), &written, "")?;
    let unreadable = |error: serde_json::Error| Problem::new(ErrorCode::InvalidValue, format!("the job is not valid: {error}"));
    let mut spec = JobSpec::deserialize(&written).map_err(unreadable)?;
    rules::check(&mut spec, object, current.map(|job| &job.spec), reading.now)?;
    if let Some(kind) = kind.filter(|kind| kind != spec.kind() && current.is_none_or(|job| kind != job.spec.kind())) {
        return Err(
            form::Misfit::value("kind", form::shown(&kind), format!("`{}`, which the server derives from the job", spec.kind())).into()
        );
    }
    let anchor = spec.starts_at.unwrap_or(current.map_or(reading.now, |job| job.created_at));
    spec.time_zone = time_zone(&spec, object.contains_key("time_zone"), anchor, reading.time_zone)?;
    Ok(spec)
}

/// Separates the fields that users write from those that the server sets.
fn split(object: &Map<String, Value>, current: Option<&Job>) -> (Map<String, Value>, Map<String, Value>) {
    let is_written = |name: &str| JobSpec::schema()["properties"].get(name).is_some();
    let (mut written, mut given) = (Map::new(), Map::new());
    // Responses of the first release had `applied`, and its programs may send it back.
    for (name, value) in object.iter().filter(|(name, value)| !(*name == "applied" && value.is_boolean() && current.is_some())) {
        let is_given = JobView::schema()["properties"].get(name).is_some() && !is_written(name);
        if is_given { &mut given } else { &mut written }.insert(name.clone(), value.clone());
    }
    (written, given)
}

/// Like [`parse`], with all errors instead of the first one.
pub fn parse_all(object: &Map<String, Value>, current: Option<&Job>, reading: Reading) -> Result<JobSpec, Vec<Problem>> {
    parse(object, current, reading).map_err(|first| {
        let mut all = problems(object, current, reading);
        if !all.iter().any(|problem| problem.field_named() == first.field_named()) {
            all.insert(0, first);
        }
        all
    })
}

/// The errors of single fields, and then those of the job without the wrong fields.
fn problems(object: &Map<String, Value>, current: Option<&Job>, reading: Reading) -> Vec<Problem> {
    let (mut written, _) = split(object, current);
    let mut misfits = fields::sift(JobSpec::schema(), &mut written, &reading.present());
    let Ok(mut spec) = JobSpec::deserialize(&Value::Object(written.clone())) else {
        return misfits.into_iter().map(Problem::from).collect();
    };
    // An action that was removed is not missing.
    let has_action = ["command", "exec", "http"].iter().any(|name| object.get(*name).is_some_and(|action| !action.is_null()));
    let broken = rules::broken(&spec, &written, current.map(|job| &job.spec), reading.now);
    misfits.extend(broken.filter(|misfit| !(has_action && matches!(misfit, form::Misfit::Missing { .. }))));
    let schedule = spec.schedule.take();
    let of_zone = time_zone(&spec, written.contains_key("time_zone"), reading.now, reading.time_zone).err();
    spec.schedule = schedule;
    let of_schedule = time_zone(&spec, written.contains_key("time_zone") && of_zone.is_none(), reading.now, reading.time_zone).err();
    misfits.into_iter().map(Problem::from).chain(of_schedule).chain(of_zone).collect()
}

/// Checks the schedule. Returns the time zone in its official spelling.
fn time_zone(spec: &JobSpec, is_given: bool, anchor: UnixMs, default: &str) -> Result<Box<str>, Problem> {
    // Without a schedule, any expression can check the time zone.
    let expression = spec.schedule.as_deref().unwrap_or("@daily");
    let zone = schedule::zone_of(expression, is_given.then_some(&*spec.time_zone), default);
    Ok(Schedule::parse(expression, zone, schedule::seed(&spec.name), anchor)?.zone_name().into())
}

/// Applies a merge patch (RFC 7396) to a job, and reads the result like a complete job.
pub fn parse_patch(mut patch: Map<String, Value>, current: &Job, reading: Reading) -> Result<JobSpec, Problem> {
    // Defaults need no check. Only the time zone and the patched fields mean something else if they are missing.
    let mut object = given_fields(&current.spec).map_err(Problem::internal)?;
    for (name, default) in patch.keys().map(String::as_str).chain(["time_zone"]).filter_map(|name| Some((name, default_of(name)?))) {
        object.entry(name).or_insert_with(|| default.clone());
    }
    let present = Reading { time_zone: &current.spec.time_zone, ..reading }.present();
    fields::normalize(JobSpec::schema(), &mut patch, &present)?;
    rules::make_way(&current.spec, &mut object, &patch);
    if let (Some(Value::Object(stored)), Some(Value::Object(patch))) = (object.get_mut("parameters"), patch.get_mut("parameters")) {
        current.spec.declared().prepare_patch(stored, patch);
    }
    // If the new expression has its own time zone, that replaces the old one, unless the patch has a time zone.
    if patch.get("schedule").and_then(Value::as_str).is_some_and(schedule::names_zone) {
        object.shift_remove("time_zone");
    }
    super::json::merge(&mut object, patch);
    parse(&object, Some(current), reading)
}

/// Checks a read-only field that was sent back. Fields that change only together with the job must have their current value.
fn check_read_only(name: &str, value: &Value, current: Option<&Job>) -> Result<(), Problem> {
    let refuse = |detail: String| Err(Problem::new(ErrorCode::ReadOnly, detail).field(name));
    let Some(job) = current else { return refuse(format!("the server sets the field `{name}`. Remove it from the request")) };
    let is_instant = |expected: UnixMs| value.as_str().and_then(|text| text.parse::<UnixMs>().ok()) == Some(expected);
    let is_right = match name {
        "id" => *value == json!(job.id),
        "revision" => *value == json!(job.revision),
        "created_at" => is_instant(job.created_at),
        "updated_at" => is_instant(job.updated_at),
        // The other fields change without an edit, so any value of the right type is accepted.
        _ => value.is_null() || form::has_type(&JobView::schema()["properties"][name], value),
    };
    if is_right { Ok(()) } else { refuse(format!("the server sets the field `{name}`, so you can't change it")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_model::jobs::spec;
    use chrono_flow_model::{CatchUp, JobId, Overlap, Retry, limits};

    const NOW: UnixMs = UnixMs::from_secs(1_790_000_000);

    const READING: Reading = Reading { now: NOW, time_zone: "UTC" };

    fn read(extra: Value) -> Result<JobSpec, Problem> {
        parse(&with(extra), None, READING)
    }

    fn with(extra: Value) -> Map<String, Value> {
        let mut object = json!({"name": "n", "schedule": "* * * * *", "command": "true"}).as_object().unwrap().clone();
        object.extend(extra.as_object().unwrap().clone());
        object
    }

    fn refused(extra: Value) -> (&'static str, String) {
        let problem = read(extra.clone()).expect_err(&extra.to_string());
        assert_eq!(problem.status.as_u16(), 422, "{extra}");
        (problem.code, problem.field_named().unwrap_or_default().to_owned())
    }

    fn job(spec: JobSpec) -> Job {
        Job { id: JobId(7), revision: 3, created_at: NOW, updated_at: NOW + 5, effective_from: NOW, spec }
    }

    #[test]
    fn name_schedule_and_command_are_enough_and_the_rest_has_its_defaults() {
        assert_eq!(read(json!({})), Ok(JobSpec::new("n", "* * * * *", "true")));
        for needed in ["name", "command"] {
            let mut object = with(json!({}));
            object.remove(needed);
            let problem = parse(&object, None, READING).unwrap_err();
            assert_eq!((problem.code, problem.field_named()), ("missing_field", Some(needed)));
        }
    }

    #[test]
    fn every_field_is_read_into_its_place() {
        let given = json!({
            "time_zone": "Europe/Berlin", "kind": "shell", "is_enabled": false, "description": "d", "labels": {"team": "a", "x": ""},
            "env": {"A": "1", "EMPTY": ""}, "working_dir": "/tmp", "timeout_s": 60, "kill_grace_s": 0,
            "retry": {"max_attempts": 3, "backoff_s": 1, "max_backoff_s": 10}, "overlap": "queue_one", "catch_up": "all",
            "catch_up_window_s": 0, "catch_up_max": 10_000, "start_deadline_s": 1,
            "worker_selector": {"zone": "eu"}, "on_worker_lost": "retry", "lost_after_s": 60, "starts_at": "2027-01-01T00:00:00+01:00",
            "ends_at": "2028-01-01T00:00:00Z", "max_output_bytes": 67_108_864,
        });
        let spec = read(given.clone()).unwrap();
        assert_eq!((spec.overlap, spec.catch_up, spec.timeout_s), (Overlap::QueueOne, CatchUp::All, Some(60)));
        assert_eq!(spec.retry, Retry { max_attempts: 3, backoff_s: 1, max_backoff_s: 10 });
        let mut written = serde_json::to_value(&spec).unwrap().as_object().unwrap().clone();
        assert_eq!(written.remove("starts_at"), Some(json!("2026-12-31T23:00:00Z")));
        for (name, value) in given.as_object().unwrap() {
            assert!(name == "starts_at" || name == "kind" || written[name] == *value, "{name}");
        }
    }

    #[test]
    fn fields_that_the_server_sets_are_listed_for_the_client() {
        let of = |schema: &'static Value| form::properties(schema).map(|(name, _)| name).collect::<Vec<_>>();
        let written = of(JobSpec::schema());
        let given: Vec<&str> = of(JobView::schema()).into_iter().filter(|name| !written.contains(name)).collect();
        assert_eq!(given, spec::GIVEN);
    }

    #[test]
    fn an_unknown_field_is_refused_by_name() {
        assert_eq!(refused(json!({"nmae": 1})), ("unknown_field", "nmae".into()));
        assert_eq!(refused(json!({"retry": {"attempts": 1}})), ("unknown_field", "retry.attempts".into()));
    }

    #[test]
    fn a_misspelt_field_gets_the_right_one_suggested() {
        for (typed, meant) in [
            ("timezone", "time_zone"),
            ("timeZone", "time_zone"),
            ("enabled", "is_enabled"),
            ("nmae", "name"),
            ("timeout", "timeout_s"),
            ("label", "labels"),
            ("workingDirectory", "working_dir"),
        ] {
            let problem = read(json!({typed: 1})).unwrap_err();
            assert_eq!(problem.members.suggestion.as_deref(), Some(meant), "{typed}");
            assert!(problem.detail.ends_with(&format!("`{typed}` is unknown: did you mean `{meant}`?")), "{}", problem.detail);
        }
        assert_eq!(read(json!({"retry": {"backof": 1}})).unwrap_err().members.suggestion.as_deref(), Some("retry.backoff_s"));
        for odd in ["", "x", "colour", "\u{0}", "retry.attempts"] {
            assert_eq!(read(json!({odd: 1})).unwrap_err().members.suggestion.as_deref(), None, "{odd}");
        }
    }

    #[test]
    fn read_only_fields_are_refused_in_a_new_job() {
        for name in ["id", "created_at", "updated_at", "revision", "effective_from", "next_fire_at", "last_run"] {
            assert_eq!(refused(json!({name: null})), ("read_only", name.into()));
        }
    }

    #[test]
    fn wrong_types_and_values_beyond_limits_are_refused_by_field() {
        let long = |bytes: usize| "x".repeat(bytes);
        let many: Map<String, Value> = (0..=limits::LABELS_MAX).map(|n| (format!("l{n}"), json!(""))).collect();
        let cases = [
            ("worker_selector", json!("zone=eu")),
            ("worker_selector", json!(many)),
            ("on_worker_lost", json!("give_up")),
            ("lost_after_s", json!(0)),
            ("lost_after_s", json!(limits::LOST_AFTER_S_MAX + 1)),
            ("name", json!(null)),
            ("name", json!("")),
            ("name", json!("  ")),
            ("name", json!(long(256))),
            ("name", json!("a\nb")),
            ("name", json!("a\u{0}b")),
            ("schedule", json!(["* * * * *"])),
            ("schedule", json!("")),
            ("schedule", json!(long(1025))),
            ("schedule", json!("* * * * *\u{0}")),
            ("time_zone", json!(null)),
            ("time_zone", json!("")),
            ("kind", json!("http")),
            ("kind", json!(null)),
            ("command", json!({})),
            ("command", json!("")),
            ("command", json!(" \n")),
            ("command", json!(long(256 * 1024 + 1))),
            ("command", json!("a\u{0}")),
            ("is_enabled", json!("maybe")),
            ("is_enabled", json!(null)),
            ("description", json!(long(16 * 1024 + 1))),
            ("description", json!("\u{0}")),
            ("labels", json!([])),
            ("labels", json!(null)),
            ("labels", Value::Object(many)),
            ("labels.", json!({"": "x"})),
            ("labels.a=b", json!({"a=b": "x"})),
            ("labels.a", json!({"a": long(256)})),
            ("labels.a", json!({"a": "\u{0}"})),
            ("env", json!("A=1")),
            ("env", json!({"A": long(64 * 1024)})),
            ("env.", json!({"": "x"})),
            ("env.A=B", json!({"A=B": "x"})),
            ("env.A", json!({"A": "\u{0}"})),
            ("env.A\u{0}", json!({"A\u{0}": ""})),
            ("env.CHRONO_FLOW_RUN_ID", json!({"CHRONO_FLOW_RUN_ID": "x"})),
            ("working_dir", json!("tmp")),
            ("working_dir", json!("")),
            ("working_dir", json!("/a\u{0}")),
            ("working_dir", json!(format!("/{}", long(4095)))),
            ("timeout_s", json!(0)),
            ("timeout_s", json!(-1)),
            ("timeout_s", json!(1.5)),
            ("timeout_s", json!("1h30")),
            ("timeout_s", json!(4_294_967_297_u64)),
            ("kill_grace_s", json!(3_601)),
            ("kill_grace_s", json!(null)),
            ("retry", json!(3)),
            ("retry", json!(null)),
            ("retry.max_attempts", json!({"max_attempts": 0})),
            ("retry.max_attempts", json!({"max_attempts": 101})),
            ("retry.backoff_s", json!({"backoff_s": 86_401})),
            ("retry.max_backoff_s", json!({"backoff_s": 9, "max_backoff_s": 8})),
            ("overlap", json!("never")),
            ("overlap", json!(null)),
            ("catch_up_window_s", json!(31 * 86_400 + 1)),
            ("catch_up_max", json!(0)),
            ("catch_up_max", json!(10_001)),
            ("start_deadline_s", json!(0)),
            ("start_deadline_s", json!(86_401)),
            ("starts_at", json!(1_790_000_000)),
            ("ends_at", json!("soon")),
            ("max_output_bytes", json!(64 * 1024 * 1024 + 1)),
        ];
        for (path, value) in cases {
            let name = path.split('.').next().unwrap();
            assert_eq!(refused(json!({name: value.clone()})), ("invalid_value", path.to_owned()), "{value:.80}");
        }
    }

    #[test]
    fn a_missing_retry_delay_is_adapted_to_the_given_one() {
        let waits = |spec: JobSpec| (spec.retry.backoff_s, spec.retry.max_backoff_s);
        let current = |backoff_s, max_backoff_s| {
            let spec = JobSpec::new("n", "* * * * *", "true");
            job(JobSpec { retry: Retry { max_attempts: 2, backoff_s, max_backoff_s }, ..spec })
        };
        let patched = |job: &Job, retry: Value| parse_patch(json!({"retry": retry}).as_object().unwrap().clone(), job, READING).map(waits);
        for (given, expected) in [
            (json!({"backoff_s": 7_200}), (7_200, 7_200)),
            (json!({"max_backoff_s": 2}), (2, 2)),
            (json!({"backoff_s": 7_200, "max_backoff_s": null}), (7_200, 7_200)),
            (json!({"backoff_s": null, "max_backoff_s": 2}), (2, 2)),
        ] {
            assert_eq!(patched(&current(5, 3_600), given.clone()), Ok(expected), "{given}");
            if !given.to_string().contains("null") {
                assert_eq!(read(json!({"retry": given})).map(waits), Ok(expected), "a new job");
            }
        }
        assert_eq!(patched(&current(5, 600), json!({"backoff_s": 700})), Ok((700, 700)), "no further than it has to");
        assert_eq!(patched(&current(5, 600), json!({"backoff_s": 9})), Ok((9, 600)));
        for both in [json!({"backoff_s": 9, "max_backoff_s": 8}), json!({"backoff_s": 90_000}), json!({"max_backoff_s": -1})] {
            assert_eq!(patched(&current(5, 600), both.clone()).unwrap_err().code, "invalid_value", "{both}");
        }
    }

    #[test]
    fn an_error_says_what_was_found_and_what_is_allowed_but_never_a_secret() {
        let detail = |extra: Value| read(extra).unwrap_err().detail;
        assert_eq!(detail(json!({"timeout_s": 0})), "`timeout_s`: found the number `0`; allowed: a whole number from 1 to 31622400");
        assert_eq!(detail(json!({"is_enabled": "maybe"})), "`is_enabled`: found the text `maybe`; allowed: true or false");
        assert_eq!(
            detail(json!({"overlap": "never"})),
            "`overlap`: found the text `never`; allowed: `allow`, `skip`, `queue_one`, `replace`, `queue_all`"
        );
        for env in [json!({"PASSWORD": "31337\u{0}"}), json!("31337"), json!({"PASSWORD": ["31337"]})] {
            assert!(!detail(json!({ "env": env })).contains("31337"));
        }
    }

    #[test]
    fn a_job_that_ends_before_it_starts_is_refused() {
        let span = |start: &str, end: &str| json!({"starts_at": start, "ends_at": end});
        assert_eq!(refused(span("2027-01-01T00:00:00Z", "2027-01-01T00:00:00Z")), ("invalid_value", "ends_at".into()));
        assert!(read(span("2027-01-01T00:00:00Z", "2027-01-01T00:00:01Z")).is_ok());
    }

    #[test]
    fn a_schedule_error_points_at_its_column() {
        let problem = read(json!({"schedule": "*/10 * 32 * *"})).unwrap_err();
        assert_eq!((problem.code, problem.field_named()), ("invalid_schedule", Some("schedule")));
        assert_eq!((problem.members.column, problem.members.length), (Some(8), Some(2)));
        assert_eq!(refused(json!({"time_zone": "Mars/Olympus"})), ("invalid_schedule", "time_zone".into()));
    }

    #[test]
    fn the_time_zone_comes_from_the_field_or_the_prefix_or_is_utc() {
        let zone = |extra: Value| read(extra).map(|spec| spec.time_zone.to_string()).map_err(|problem| problem.code);
        assert_eq!(zone(json!({})), Ok("UTC".into()));
        assert_eq!(zone(json!({"time_zone": "Europe/Berlin"})), Ok("Europe/Berlin".into()));
        assert_eq!(zone(json!({"schedule": "CRON_TZ=Asia/Tokyo 0 0 * * *"})), Ok("Asia/Tokyo".into()));
        assert_eq!(zone(json!({"schedule": "CRON_TZ=Asia/Tokyo 0 0 * * *", "time_zone": "UTC"})), Err("invalid_schedule"));
    }

    #[test]
    fn read_only_fields_are_accepted_only_if_unchanged() {
        let current = job(JobSpec::new("n", "* * * * *", "true"));
        let view = serde_json::to_value(JobView::new(&current, None, None, NOW, None)).unwrap();
        assert_eq!(parse(view.as_object().unwrap(), Some(&current), READING), Ok(current.spec.clone()), "GET then PUT changes nothing");
        let created_at = "2026-09-21T16:13:20+02:00";
        let moved = json!({"next_fire_at": created_at, "last_run": {"id": "x"}, "created_at": created_at});
        assert_eq!(parse(&with(moved), Some(&current), READING), Ok(current.spec.clone()));
        for changed in [
            json!({"id": 8}),
            json!({"id": "7"}),
            json!({"revision": 2}),
            json!({"created_at": "2026-01-01T00:00:00Z"}),
            json!({"updated_at": null}),
            json!({"last_run": 1}),
            json!({"next_fire_at": 1}),
        ] {
            let problem = parse(&with(changed.clone()), Some(&current), READING).expect_err(&changed.to_string());
            assert_eq!(
                (problem.code, problem.field_named()),
                ("read_only", changed.as_object().unwrap().keys().next().map(String::as_str))
            );
        }
    }

    #[test]
    fn a_patch_changes_what_it_names_and_null_restores_the_default() {
        let mut spec = JobSpec::new("n", "CRON_TZ=Asia/Tokyo 0 0 * * *", "true");
        (spec.time_zone, spec.timeout_s, spec.is_enabled) = ("Asia/Tokyo".into(), Some(9), false);
        spec.labels = [("a".to_owned(), "1".to_owned()), ("b".to_owned(), "2".to_owned())].into();
        let current = job(spec.clone());
        let patched = |patch: Value| parse_patch(patch.as_object().unwrap().clone(), &current, READING);
        assert_eq!(patched(json!({})), Ok(spec.clone()));
        let changed = patched(json!({"labels": {"a": null, "c": "3"}, "timeout_s": null, "is_enabled": null})).unwrap();
        assert_eq!(changed.labels.into_iter().collect::<Vec<_>>(), [("b".to_owned(), "2".to_owned()), ("c".to_owned(), "3".to_owned())]);
        assert_eq!((changed.timeout_s, changed.is_enabled), (None, true));
        assert_eq!(patched(json!({"schedule": "TZ=Europe/Rome 0 0 * * *"})).unwrap().time_zone, "Europe/Rome".into());
        assert_eq!(patched(json!({"schedule": "0 0 * * *"})).unwrap().time_zone, "Asia/Tokyo".into());
        assert_eq!(patched(json!({"name": null})).unwrap_err().code, "missing_field");
        assert_eq!(patched(json!({"id": 9})).unwrap_err().code, "read_only");
        assert_eq!(patched(json!({"id": 7, "revision": 3})), Ok(spec));
    }
}
