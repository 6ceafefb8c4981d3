//! The kinds of objects in documents. They are jobs, and each kind of setting whose definition names a document.

use std::borrow::Cow;
use std::sync::LazyLock;

use jiff::Timestamp;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use chrono_flow_api::views::calendars::CalendarView;
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::fields::{field, fields};
use chrono_flow_api::views::jobs::folders::FolderSettings;
use chrono_flow_api::views::summaries::JobSummary;
use chrono_flow_api::views::targets::TargetView;
use chrono_flow_model::form::shorten;
use chrono_flow_model::hooks::{Hook, HookInfo};
use chrono_flow_model::jobs::{rules, spec};
use chrono_flow_model::notifications::target::HIDDEN;
use chrono_flow_model::schedule::{self, Agenda, JobFires, Schedule};
use chrono_flow_model::settings::{Document, of_users};
use chrono_flow_model::time::MINUTE_MS;
use chrono_flow_model::{
    AccessRule, Announcements, Calendar, DeliveryState, Folder, FolderInfo, Job, JobId, JobSpec, Lock, LockInfo, Marks, Misfit, Notify,
    Policy, Target, TargetKind, UnixMs, form,
};

use super::calendars::Calendars;
use super::fields::after_in_words;
use super::settings;

/// The name of an object that exists only once: `notifications: all`.
const ALL: &str = "all";
/// The number of runs in a plan.
const RUNS_SHOWN: usize = 5;
/// The key of locks.
pub const LOCK: &str = "lock";
pub const HOOK: &str = "hook";
/// The key of calendars, and the field of a job that names one.
pub const CALENDAR: &str = field!(JobSpec, calendar);
/// The fields of a job that name other objects.
pub const AFTER: &str = field!(JobSpec, after);
pub const NEEDS: &str = field!(JobSpec, needs);
pub const LOCKS: &str = field!(JobSpec, locks);
pub const DELETED_LINKS: &str = field!(JobSummary, deleted_links);
pub const POLICY: &str = field!(FolderSettings, policy);
/// The path of the reminder in a setting.
pub const NOTIFY: &str = field!(Folder, notify);
const REMINDER: &str = field!(Notify, remind_after_s);
const DEADLINE: &str = field!(Notify, finish_by);
/// The fields of `notify` that clients of release 3 don't know.
pub const NEWER_RULES: [&str; 2] = [REMINDER, DEADLINE];

type Settle = fn(&str, Map<String, Value>, &Value, &World) -> Result<Value, Wrong>;

/// A kind of object that documents can describe and the API can list.
pub struct Kind {
    /// The name for display.
    pub noun: &'static str,
    /// The order in which objects are created or changed. An object can refer to those with lower numbers.
    pub turn: u8,
    pub is_in_folders: bool,
    /// The object always exists, with its defaults.
    pub is_setting: bool,
    /// The field with the name in a document. It shows which kind the document has.
    pub key: &'static str,
    /// The field with the name in the API.
    listed_as: &'static str,
    pub list: &'static str,
    /// The path of an object without its name. If it does not end with `/`, there is only one.
    item: &'static str,
    /// Fields that the server adds, in addition to the name.
    given: &'static [&'static str],
    schema: fn() -> &'static Value,
    /// Completes the fields of a document with all defaults. Gets its name and the existing object.
    settle: Settle,
}

/// The context for reading documents.
pub struct World {
    pub now: UnixMs,
    /// The time zone of jobs that don't name one.
    pub time_zone: String,
    /// The server shows the secret fields of jobs to this caller.
    pub sees_secrets: bool,
}

/// An error in a document, with its field.
#[derive(Debug, PartialEq)]
pub struct Wrong {
    pub path: String,
    pub why: String,
}

impl From<Misfit> for Wrong {
    fn from(misfit: Misfit) -> Wrong {
        Wrong { path: misfit.path().to_owned(), why: misfit.to_string() }
    }
}

/// Jobs come last: a document without the key of another kind is a job.
pub static KINDS: LazyLock<Vec<Kind>> =
    LazyLock::new(|| of_users().filter_map(|users| users.document).map(describe).chain([JOB]).collect());

const JOB: Kind = Kind {
    noun: "job",
    turn: 2,
    is_in_folders: true,
    is_setting: false,
    key: "name",
    listed_as: field!(JobSpec, name),
    list: "/jobs",
    item: "/jobs/by-name/",
    given: spec::GIVEN,
    schema: JobSpec::schema,
    settle: settle_job,
};

fn describe(document: Document) -> Kind {
    match document {
        Document::Target => Kind {
            noun: "target",
            turn: 0,
            is_in_folders: false,
            is_setting: false,
            key: "target",
            listed_as: field!(TargetView, name),
            list: "/targets",
            item: "/targets/",
            given: &fields!(DeliveryState, waiting, failing_since, trouble, given_up),
            schema: || {
                static SCHEMA: LazyLock<Value> = LazyLock::new(form::schema_of::<Target>);
                &SCHEMA
            },
            settle: settle_target,
        },
        Document::Notifications => Kind {
            noun: "notifications",
            turn: 1,
            is_in_folders: false,
            is_setting: true,
            key: "notifications",
            listed_as: "name",
            list: "/notifications",
            item: "/notifications",
            given: &[],
            schema: || {
                static SCHEMA: LazyLock<Value> = LazyLock::new(form::schema_of::<Announcements>);
                &SCHEMA
            },
            settle: |_, fields, _, _| write(&settings::announcements(read(fields, Kind::of_key("notifications").schema())?)?),
        },
        Document::Access => Kind {
            noun: "access rule",
            turn: 0,
            is_in_folders: false,
            is_setting: false,
            key: "access",
            listed_as: field!(AccessRule, name),
            list: "/access",
            item: "/access/",
            given: &[],
            schema: || {
                static SCHEMA: LazyLock<Value> = LazyLock::new(form::schema_of::<AccessRule>);
                &SCHEMA
            },
            settle: |name, fields, _, _| write(&settings::access_rule(name, read(fields, Kind::of_key("access").schema())?)?),
        },
        Document::Folder => Kind {
            noun: "folder",
            turn: 1,
            is_in_folders: true,
            is_setting: true,
            key: "folder",
            listed_as: field!(FolderInfo, path),
            list: "/folders",
            item: "/folders/",
            given: &fields!(FolderInfo, jobs, is_paused_by_hand),
            schema: || {
                static SCHEMA: LazyLock<Value> = LazyLock::new(form::schema_of::<FolderSettings>);
                &SCHEMA
            },
            settle: settle_folder,
        },
        Document::Lock => Kind {
            noun: "lock",
            turn: 0,
            is_in_folders: true,
            is_setting: false,
            key: LOCK,
            listed_as: field!(LockInfo, name),
            list: "/locks",
            item: "/locks/",
            given: &fields!(LockInfo, jobs, holders, queue),
            schema: || {
                static SCHEMA: LazyLock<Value> = LazyLock::new(form::schema_of::<Lock>);
                &SCHEMA
            },
            settle: |name, fields, _, _| {
                settings::check_lock_name(name, LOCK)?;
                write(&read::<Lock>(fields, Kind::of_key(LOCK).schema())?)
            },
        },
        Document::Hook => Kind {
            noun: "hook",
            turn: JOB.turn + 1,
            is_in_folders: true,
            is_setting: false,
            key: HOOK,
            listed_as: field!(HookInfo, name),
            list: "/hooks",
            item: "/hooks/",
            given: &fields!(HookInfo, job_id, url, problem, calls),
            schema: || {
                static SCHEMA: LazyLock<Value> = LazyLock::new(form::schema_of::<Hook>);
                &SCHEMA
            },
            settle: settle_hook,
        },
        Document::Calendar => Kind {
            noun: "calendar",
            turn: 0,
            is_in_folders: true,
            is_setting: false,
            key: CALENDAR,
            listed_as: field!(CalendarView, name),
            list: "/calendars",
            item: "/calendars/",
            given: &fields!(CalendarView, revision, effective_from, author, jobs, warnings),
            schema: || {
                static SCHEMA: LazyLock<Value> = LazyLock::new(form::schema_of::<Calendar>);
                &SCHEMA
            },
            settle: |name, fields, _, _| {
                settings::check_lock_name(name, CALENDAR)?;
                let calendar: Calendar = read(fields, Kind::of_key(CALENDAR).schema())?;
                calendar.check()?;
                write(&calendar)
            },
        },
    }
}

impl Kind {
    pub fn of(fields: &Map<String, Value>) -> &'static Kind {
        // A job has the field `calendar` too.
        let is_job = || fields!(JobSpec, name, schedule, command, exec, http, container).iter().any(|name| fields.contains_key(*name));
        KINDS.iter().find(|kind| fields.contains_key(kind.key) && !(kind.key == CALENDAR && is_job())).unwrap_or(Kind::job())
    }

    pub fn of_key(key: &str) -> &'static Kind {
        KINDS.iter().find(|kind| kind.key == key).unwrap_or(Kind::job())
    }

    pub fn job() -> &'static Kind {
        &KINDS[KINDS.len() - 1]
    }

    pub fn is_job(&self) -> bool {
        self.key == "name"
    }

    /// Whether `--prune` deletes such objects beside the jobs.
    pub fn is_pruned_with_jobs(&self) -> bool {
        self.is_shared() || self.key == HOOK
    }

    /// Whether jobs name such objects.
    pub fn is_shared(&self) -> bool {
        [LOCK, CALENDAR].contains(&self.key)
    }

    pub fn plural(&self) -> String {
        format!("{}s", self.noun.trim_end_matches('s'))
    }

    pub fn path(&self, name: &str) -> String {
        if self.item.ends_with('/') { format!("{}{}", self.item, encode(name)) } else { self.item.to_owned() }
    }

    pub fn schema(&self) -> &'static Value {
        (self.schema)()
    }

    /// The name of an object from the API. Empty if there is only one.
    pub fn name_of<'a>(&self, there: &'a Value) -> &'a str {
        there[self.listed_as].as_str().unwrap_or(ALL)
    }

    /// The name in a document.
    pub fn name_in<'a>(&self, fields: &'a Map<String, Value>) -> Result<Cow<'a, str>, String> {
        let key = self.key;
        match fields.get(key).filter(|name| !name.is_null() && *name != "") {
            None => Err(format!("the field `{key}` is missing")),
            Some(_) if key == "folder" && fields.contains_key("name") => {
                Err("a job has no field `folder`. Put the folder into its name: `name: FOLDER/NAME`".to_owned())
            }
            Some(_) if key == HOOK && fields.contains_key("name") => {
                Err("a job has no field `hook`. Write the hook as its own document, with `hook: NAME` and `job: JOB`".to_owned())
            }
            Some(_) if key == LOCK && fields.contains_key("name") => Err("a job has no field `lock`. Write `locks: [NAME]`".to_owned()),
            Some(_)
                if self.is_job()
                    && (fields.contains_key(field!(Calendar, closed)) || fields.get("kind").is_some_and(|it| it == CALENDAR)) =>
            {
                Err("a document with `name` is a job. For a calendar, write `calendar: NAME`, without `name` and `kind`".to_owned())
            }
            // A list of the API has a number there.
            Some(_) if key == "folder" && fields.get(field!(FolderInfo, jobs)).is_some_and(|jobs| !jobs.is_number()) => {
                Err("a folder has no field `jobs`. Write each job as its own document, with `name: FOLDER/NAME`".to_owned())
            }
            Some(name) if !self.item.ends_with('/') && name != ALL => {
                Err(format!("`{key}`: found {}; allowed: `{ALL}`. For a folder, write `folder: NAME`", form::shown(name)))
            }
            Some(Value::String(path)) if key == "folder" => Ok(path.strip_suffix('/').unwrap_or(path).into()),
            Some(Value::String(name)) => Ok(name.into()),
            Some(name @ (Value::Number(_) | Value::Bool(_))) => Ok(name.to_string().into()),
            Some(name) => Err(format!("`{key}`: found {}; allowed: a text. Put it in quotes", form::shown(name))),
        }
    }

    /// The fields that users can set: without the name, and without those that the server adds.
    pub fn fields(&self, thing: &Map<String, Value>) -> Map<String, Value> {
        let is_own = |name: &str| name != self.key && name != self.listed_as && !self.given.contains(&name);
        let mut fields = Map::from_iter(thing.iter().filter(|(name, _)| is_own(name)).map(|(name, value)| (name.clone(), value.clone())));
        fields.get_mut(field!(AccessRule, grants)).into_iter().for_each(settings::name_granted_jobs);
        fields
    }

    /// The document for an object: its name, and the fields that differ from the defaults. None for a setting without such fields.
    pub fn document(&self, there: &Value) -> Option<Map<String, Value>> {
        let mut fields = self.fields(there.as_object()?);
        shorten(&mut fields, self.schema());
        let name = (self.key.to_owned(), Value::from(self.name_of(there)));
        (!fields.is_empty() || !self.is_setting).then(|| std::iter::once(name).chain(fields).collect())
    }

    /// Completes the fields of a document with all defaults. `there` is the existing object, or null.
    pub fn settle(&self, name: &str, fields: &Map<String, Value>, there: &Value, world: &World) -> Result<Value, Wrong> {
        let mut fields = fields.clone();
        // In YAML, null is a field without a value.
        fields.retain(|_, value| !value.is_null());
        if let Some(path) = self.hidden_fields(&fields).find(|path| there[path].is_null()) {
            let why = format!("`{path}` is `{HIDDEN}`, because an export can't contain it. Write the secret there");
            return Err(Wrong { path: path.clone(), why });
        }
        (self.settle)(name, fields, there, world)
    }

    /// The fields that have a placeholder instead of a secret that nobody can read.
    pub fn hidden_fields<'a>(&'a self, fields: &'a Map<String, Value>) -> impl Iterator<Item = &'a String> {
        let is_write_only = |name: &str| self.schema()["properties"][name]["x-write-only"] == true;
        fields.iter().filter(move |(name, value)| *value == HIDDEN && is_write_only(name)).map(|(name, _)| name)
    }

    /// Describes the next runs. `there` is the existing object, or null.
    pub fn runs(&self, whole: &Value, there: &Value, now: UnixMs, calendars: &Calendars, marks: &Marks) -> String {
        if self.is_job() { runs_of_job(whole, there, now, calendars, marks) } else { String::new() }
    }
}

/// The rule after a `PUT` of a setting with these fields. It keeps those of [`NEWER_RULES`] that it does not name. Only null removes one.
pub fn rule_after_put(fields: &Map<String, Value>, new: Notify, old: &Notify) -> Notify {
    let source = |name: &str| if fields.get(NOTIFY).is_some_and(|notify| notify.get(name).is_some()) { &new } else { old };
    Notify { remind_after_s: source(REMINDER).remind_after_s, finish_by: source(DEADLINE).finish_by, ..new }
}

fn read<T: DeserializeOwned>(fields: Map<String, Value>, schema: &Value) -> Result<T, Wrong> {
    let fields = Value::Object(fields);
    form::check(schema, &fields, "")?;
    serde_json::from_value(fields).map_err(|error| Wrong { path: String::new(), why: format!("it is not valid: {error}") })
}

fn write(thing: &impl Serialize) -> Result<Value, Wrong> {
    serde_json::to_value(thing).map_err(|error| Wrong { path: String::new(), why: format!("can't convert it to JSON: {error}") })
}

/// A webhook keeps the key that the server has created for it.
fn settle_target(name: &str, mut fields: Map<String, Value>, there: &Value, _: &World) -> Result<Value, Wrong> {
    let [kind, key] = fields!(Target, kind, key);
    if there[kind] == TargetKind::Webhook.name() && fields.get(kind) == there.get(kind) {
        fields.entry(key).or_insert_with(|| there[key].clone());
    }
    let target: Target = read(fields, Kind::of_key("target").schema())?;
    write(&settings::target(name, target.with_owner_of(serde_json::from_value(there.clone()).ok().as_ref()))?)
}

fn settle_hook(name: &str, fields: Map<String, Value>, _: &Value, _: &World) -> Result<Value, Wrong> {
    settings::check_hook_name(name, HOOK)?;
    if fields.contains_key("key") {
        return Err(Wrong { path: "key".into(), why: "a document has no `key`. Set it with `chrono-flow hook new-key`".into() });
    }
    let hook: Hook = read(fields, Kind::of_key(HOOK).schema())?;
    hook.check()?;
    write(&hook)
}

/// Removes a pause that has ended. A missing policy becomes one without limits, so that a plan shows each limit by itself.
fn settle_folder(path: &str, fields: Map<String, Value>, _: &Value, world: &World) -> Result<Value, Wrong> {
    settings::folder_path(path, "folder")?;
    let FolderSettings { mut folder, policy } = read(fields, Kind::of_key("folder").schema())?;
    folder.pause = folder.pause.filter(|pause| pause.until.is_none_or(|until| until > world.now));
    write(&FolderSettings { folder, policy: policy.or(Some(Policy::default())) })
}

fn settle_job(name: &str, mut fields: Map<String, Value>, there: &Value, world: &World) -> Result<Value, Wrong> {
    fields.insert("name".to_owned(), name.into());
    let given = fields.clone();
    let mut spec: JobSpec = read(fields, JobSpec::schema())?;
    let old: Option<JobSpec> = serde_json::from_value(there.clone()).ok();
    rules::check(&mut spec, &given, old.as_ref(), world.now)?;
    let expression = spec.schedule.as_deref().unwrap_or("@daily");
    let zone = schedule::zone_of(expression, given.contains_key("time_zone").then_some(&*spec.time_zone), &world.time_zone);
    let schedule = Schedule::parse(expression, zone, schedule::seed(&spec.name), spec.starts_at.unwrap_or(created_at(there, world.now)))
        .map_err(|error| Wrong { path: error.property().to_owned(), why: format!("`{}`: {error}", error.property()) })?;
    spec.time_zone = schedule.zone_name().into();
    write(&spec)
}

fn created_at(there: &Value, now: UnixMs) -> UnixMs {
    there[field!(JobSummary, created_at)].as_str().and_then(|text| text.parse().ok()).unwrap_or(now)
}

/// For example `Mon 2026-12-21 06:00, Tue 2026-12-22 06:00 (Europe/Berlin)`.
fn runs_of_job(whole: &Value, there: &Value, now: UnixMs, calendars: &Calendars, marks: &Marks) -> String {
    let Ok(spec) = serde_json::from_value::<JobSpec>(whole.clone()) else { return String::new() };
    if !spec.is_enabled {
        return "none, because it is paused".to_owned();
    }
    if !spec.after.is_empty() {
        return after_in_words(spec.after.iter().map(|edge| (&*edge.job, edge.on.name())));
    }
    let job = Job { id: JobId(0), revision: 0, created_at: created_at(there, now), updated_at: now, effective_from: now, spec };
    let calendar = job.spec.calendar.as_deref().and_then(|name| calendars.get(name));
    if job.spec.calendar.is_some() && calendar.is_none() {
        return "unknown, because you may not see its calendar".to_owned();
    }
    let agenda = JobFires::of(&job).map(|fires| Agenda::new(&job, fires, calendar, marks.clone()));
    let fires = agenda.map_or(Vec::new(), |agenda| agenda.runs(now, now).map(|due| due.at).take(RUNS_SHOWN).collect());
    if fires.is_empty() {
        return if job.spec.schedule.is_some() || job.spec.at.is_some() { "none" } else { "none, because it has no schedule" }.to_owned();
    }
    let fires: Vec<String> = fires.into_iter().map(|fire| short(fire, &job.spec.time_zone)).collect();
    format!("{} ({})", fires.join(", "), job.spec.time_zone)
}

/// The time in this zone in a short form, such as `Mon 2026-12-21 06:00`. Has seconds only if they are not 0.
fn short(at: UnixMs, zone: &str) -> String {
    let local = Timestamp::from_millisecond(at.0).and_then(|at| at.in_tz(zone));
    let form = if at.0 % MINUTE_MS == 0 { "%a %Y-%m-%d %H:%M" } else { "%a %Y-%m-%d %H:%M:%S" };
    local.map_or_else(|_| at.to_string(), |local| local.strftime(form).to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn world() -> World {
        World { now: "2026-12-18T12:00:00Z".parse().unwrap(), time_zone: "Europe/Berlin".to_owned(), sees_secrets: true }
    }

    fn settle(fields: Value) -> Result<Value, Wrong> {
        let Value::Object(fields) = fields else { unreachable!() };
        Kind::job().settle("a", &fields, &Value::Null, &world())
    }

    #[test]
    fn a_job_gets_the_same_defaults_and_checks_as_on_the_server() {
        let job = settle(json!({"schedule": "0 6 * * *", "command": "x", "retry": {"backoff_s": 7200}, "timeout_s": null})).unwrap();
        assert_eq!(
            (&job["time_zone"], &job["retry"]["max_backoff_s"], &job["overlap"]),
            (&json!("Europe/Berlin"), &json!(7200), &json!("allow"))
        );
        let runs = Kind::job().runs(&job, &Value::Null, world().now, &Calendars::default(), &Marks::default());
        assert!(runs.starts_with("Sat 2026-12-19 06:00, Sun 2026-12-20 06:00, ") && runs.ends_with(" (Europe/Berlin)"), "{runs}");
        let wrong = settle(json!({"schedule": "0 25 * * *", "command": "x"})).unwrap_err();
        assert_eq!((wrong.path.as_str(), wrong.why.as_str()), ("schedule", "`schedule`: hour, column 3: found `25`; allowed: 0-23"));
        assert_eq!(settle(json!({"schedule": "@daily"})).unwrap_err().path, "command");
        assert!(settle(json!({"comand": "x"})).unwrap_err().why.ends_with("did you mean `command`?"));
    }

    #[test]
    fn a_document_has_only_the_fields_that_differ_from_the_defaults() {
        let job = settle(json!({"schedule": "0 6 * * *", "command": "x", "retry": {"max_attempts": 3}})).unwrap();
        let mut there = job.clone();
        there["id"] = json!(7);
        there["next_fire_at"] = json!("2026-12-19T05:00:00Z");
        let document = Kind::job().document(&there).unwrap();
        let expected =
            json!({"name": "a", "schedule": "0 6 * * *", "time_zone": "Europe/Berlin", "command": "x", "retry": {"max_attempts": 3}});
        assert_eq!(Value::Object(document.clone()), expected);
        assert_eq!(settle(Value::Object(Kind::job().fields(&document))).unwrap(), job, "it makes the same job");
        assert_eq!(Kind::of_key("folder").document(&json!({"path": "a", "jobs": 3, "pause": null})), None);
    }
}
