//! Imports events of Cronicle, from the output of `control.sh export`, or from a response of `get_schedule` or `get_event`.
//!
//! An event also depends on its category and its plugin, which only an export contains.

use std::cell::Cell;
use std::collections::HashMap;

use serde_json::{Map, json};

use super::cronicle_export::{self as export, Lists};
use super::cronicle_plugin::{Plugin, Properties};
use super::reader::{Node, Reader, Reading};
use super::{cronicle_timing, job};
use crate::import::carried::{Carried, Chain, Group, Import};
use chrono_flow_model::input::encoding::Text;
use chrono_flow_model::{On, limits};

/// Who changed a record, and when.
const BOOKKEEPING: &[&str] = &["created", "modified", "username", "api_key", "salt"];
/// Settings that we don't have, with the alternatives. Categories have these too.
const OF_BOTH: &[(&str, &str)] = &[
    ("notify_success", "To get a message after a success, use `notify`"),
    ("notify_fail", "To get a message after a failure, use `notify`"),
    ("web_hook", "Use `notify`"),
    ("memory_sustain", "A run is killed as soon as it exceeds `memory_max_bytes`"),
    ("cpu_sustain", "`cpu_max` applies at all times"),
];
const OF_EVENT: &[(&str, &str)] = &[("detached", "A run ends when its worker stops")];

#[derive(Default)]
struct Category {
    title: Option<String>,
    is_disabled: bool,
    runs_max: Option<u64>,
    memory_bytes: Option<u64>,
    cpu_percent: Option<u64>,
}

/// A category or a plugin. It is reported only if an event uses it.
struct Shared<T> {
    source: String,
    reading: Reading<T>,
    is_used: Cell<bool>,
}

/// The records of one list, by their ids. None if the input does not have the list.
type Table<T> = Option<HashMap<String, Shared<T>>>;

#[derive(Default)]
struct Context<'a> {
    zone: &'a str,
    categories: Table<Category>,
    plugins: Table<Plugin>,
    misses_categories: Cell<bool>,
}

pub fn read(path: &str, text: &Text, zone: &str, import: &mut Import) {
    let (reader, before) = (Reader::of(text), import.jobs.len() + import.failed.len());
    let mut context = Context { zone, ..Context::default() };
    if export::is_export(text) {
        let lists = export::lists(path, text, import);
        context.categories = table(&reader, &lists, "global/categories", "category", Category::read, import);
        context.plugins = table(&reader, &lists, "global/plugins", "plugin", Plugin::read, import);
        for_items(&reader, &lists, "global/schedule", import, |place, event, import| context.add(place, event, import));
    } else {
        job::for_documents(path, text, import, |place, document, import| {
            let reading = reader.read(document, |response| context.add_response(place, response, import));
            job::report(place, reading, import);
        });
    }
    if import.jobs.len() + import.failed.len() == before {
        import.fail(path, "it contains no events");
    }
    if context.misses_categories.get() {
        import.lose(path, "it has no categories and plugins, which can disable or limit events. Import the output of `control.sh export`");
    }
    report_used(context.categories, import);
    report_used(context.plugins, import);
}

fn for_items(reader: &Reader, lists: &Lists, key: &str, import: &mut Import, mut each: impl FnMut(&str, &Node, &mut Import)) {
    for (place, page) in lists.get(key).into_iter().flatten() {
        let reading = reader.read(page, |page| {
            page.dismiss_keys(&["type"]);
            page.get("items").items().iter().for_each(|item| each(place, item, import));
        });
        job::report(place, reading, import);
    }
}

fn table<T>(reader: &Reader, lists: &Lists, key: &str, kind: &str, read: fn(&Node) -> T, import: &mut Import) -> Table<T> {
    let mut table = HashMap::new();
    for_items(reader, lists, key, import, |place, item, import| {
        let Reading { value: (id, value), warnings, errors } = item.record(|record| {
            record.dismiss_keys(BOOKKEEPING);
            (record.get("id").required().text(), read(record))
        });
        let reading = Reading { value, warnings, errors };
        match id {
            // Cronicle finds the first record with an id.
            Some(id) => {
                let source = format!("{place}: {kind} {}", id.chars().take(limits::NAME_CHARS_MAX).collect::<String>());
                table.entry(id).or_insert(Shared { source, reading, is_used: Cell::new(false) });
            }
            None => _ = job::report(&format!("{place}: {kind}"), reading, import),
        }
    });
    lists.contains_key(key).then_some(table)
}

fn report_used<T>(table: Table<T>, import: &mut Import) {
    let mut used: Vec<Shared<T>> = table.into_iter().flat_map(HashMap::into_values).filter(|shared| shared.is_used.get()).collect();
    used.sort_by(|a, b| a.source.cmp(&b.source));
    for shared in used {
        job::report(&shared.source, shared.reading, import);
    }
}

/// The category or plugin that an event names. Cronicle starts no event that names one which does not exist.
fn look_up<'a, T>(table: &'a Table<T>, id: Option<&str>, node: &Node, job: &mut Carried) -> Option<&'a T> {
    let id = id?;
    let Some(shared) = table.as_ref()?.get(id) else {
        node.warn(format!("the job is paused, because `{id}` is not in the export"));
        job.set("is_enabled", false);
        return None;
    };
    shared.is_used.set(true);
    if !shared.reading.errors.is_empty() {
        return node.refuse(format!("`{id}` has errors"));
    }
    Some(&shared.reading.value)
}

impl Category {
    fn read(record: &Node) -> Category {
        record.dismiss_keys(&["description", "color"]);
        record.lose_keys(OF_BOTH);
        record.get("log_max_size").lose("To limit the output that is kept, set `max_output_bytes`");
        let runs_max = record.get("max_children").positive();
        Category {
            title: job::name(&record.get("title")),
            is_disabled: record.get("enabled").flag() != Some(true),
            runs_max,
            memory_bytes: record.get("memory_limit").positive(),
            cpu_percent: record.get("cpu_limit").positive(),
        }
    }
}

impl Context<'_> {
    /// Adds the events in a response of the API, or a single event.
    fn add_response(&self, place: &str, response: &Node, import: &mut Import) {
        let (code, rows, event) = (response.get("code"), response.get("rows"), response.get("event"));
        if code.is_missing() && rows.is_missing() && !event.is_object() {
            return self.add(place, response, import);
        }
        if !code.is_missing() && !code.dismiss_if("0") {
            let description = response.get("description").cosmetic().text().unwrap_or_default();
            response.refuse::<()>(format!("it is an error message of Cronicle: {description}"));
        }
        let (rows, length) = (rows.items(), response.get("list").get("length").count());
        if let Some(length) = length.filter(|length| *length > rows.len() as u64) {
            response.refuse::<()>(format!("it has only {} of {length} events. Call `get_schedule` with `limit={length}`", rows.len()));
        }
        response.dismiss_keys(&["list", "jobs", "queue"]);
        rows.iter().chain(Some(&event).filter(|event| !event.is_empty())).for_each(|event| self.add(place, event, import));
    }

    fn add(&self, place: &str, event: &Node, import: &mut Import) {
        job::add(place, event.record(|event| Some(self.convert(place, event))), import);
    }

    fn convert(&self, place: &str, event: &Node) -> Carried {
        let name = job::name(&event.get("title")).or_else(|| job::name(&event.get("id"))).unwrap_or_else(|| "event".to_owned());
        let mut job = Carried::new(format!("{place}: event {name}"), name);
        event.dismiss_keys(BOOKKEEPING);
        // `algo` picks a server of the target.
        event.dismiss_keys(&["algo"]);
        event.lose_keys(OF_BOTH);
        event.lose_keys(OF_EVENT);
        job::describe(&mut job, &event.get("notes"));
        let [category_id, target, zone] = ["category", "target", "timezone"].map(|name| event.get(name).text());
        let plugin_id = event.get("plugin").required().text();
        cronicle_timing::set(&mut job, &event.get("timing"), zone.as_deref().unwrap_or(self.zone));
        let is_enabled = event.get("enabled").flag();
        match is_enabled {
            Some(false) => job.set("is_enabled", false),
            None if job.fields.contains_key("schedule") => job::pause(&mut job, "Cronicle does not schedule an event without `enabled`"),
            _ => {}
        }
        if self.categories.is_none() && category_id.is_some() {
            self.misses_categories.set(true);
        }
        let (no_category, no_plugin) = (Category::default(), Plugin::default());
        let category = look_up(&self.categories, category_id.as_deref(), &event.get("category"), &mut job).unwrap_or(&no_category);
        let plugin = look_up(&self.plugins, plugin_id.as_deref(), &event.get("plugin"), &mut job).unwrap_or(&no_plugin);
        for (is_disabled, name) in [(category.is_disabled, "category"), (plugin.is_disabled, "plugin")] {
            if is_disabled {
                job::pause(&mut job, &format!("its {name} is disabled"));
            }
        }
        if let Some(title) = category.title.as_ref() {
            job.set("labels", json!({"category": title}));
        }
        job.chain =
            chain(event, event.get("id").cosmetic().text(), is_enabled == Some(false) && !category.is_disabled && !plugin.is_disabled);
        set_rules(&mut job, event);
        set_concurrency(&mut job, event, category, category_id.as_deref());
        set_limits(&mut job, event, category);
        if let Some(target) = target.as_deref().filter(|target| *target != "allgrp") {
            job::select_workers(&mut job, Map::from_iter([("target".to_owned(), target.into())]));
        }
        let known = [
            ("event", job.chain.id.clone()),
            ("event_title", event.get("title").cosmetic().text()),
            ("category", category_id),
            ("category_title", category.title.clone()),
            ("plugin", plugin_id.clone()),
            ("plugin_title", plugin.title.clone()),
            ("target", target),
            ("timezone", zone),
        ];
        let known = known.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
        if let Some(id) = plugin_id {
            plugin.set_action(&mut job, &id, &Properties { event, known });
        }
        job
    }
}

/// Converts `max_children` of the event and of its category, and `multiplex`. Call it after `catch_up` is set.
fn set_concurrency(job: &mut Carried, event: &Node, category: &Category, category_id: Option<&str>) {
    let own = event.get("max_children").positive();
    let (has_queue, queue_max) = (event.get("queue").flag() == Some(true), event.get("queue_max").positive());
    let is_single = own == Some(1) || category.runs_max == Some(1);
    if is_single {
        job.set("overlap", if has_queue { "queue_all" } else { "skip" });
    }
    job.runs_max = own.filter(|_| !is_single).map(|max| job.at_most("max_children", max, limits::LOCK_MAX_MAX));
    job.group = category_id.zip(category.runs_max).map(|(id, max)| Group {
        id: id.to_owned(),
        name: category.title.clone().unwrap_or_else(|| "category".to_owned()),
        runs_max: job.at_most("max_children", max, limits::LOCK_MAX_MAX),
    });
    let has_lock = job.runs_max.is_some() || job.group.is_some();
    if has_queue && (is_single || has_lock) {
        // In Cronicle, 0 means no limit.
        job.set_at_most("queue_max", queue_max.unwrap_or(limits::QUEUE_MAX_MAX.into()), limits::QUEUE_MAX_MAX);
    }
    let is_multiplexed = set_fan_out(job, event, has_lock);
    if has_lock {
        // At a limit, Cronicle drops the run, unless it has a queue or catches up.
        let waits = has_queue || is_multiplexed || job.fields.contains_key("catch_up_max");
        job.set("wait_max_s", if waits { limits::WAIT_MAX_S_MAX } else { 0 });
        if job.fields.contains_key("retry") {
            job.note("In Cronicle, a retry keeps its place within `max_children`. Here, it must get the locks again.");
        }
    }
}

/// Returns whether the event is multiplexed.
fn set_fan_out(job: &mut Carried, event: &Node, has_lock: bool) -> bool {
    let (multiplex, stagger) = (event.get("multiplex"), event.get("stagger"));
    if multiplex.flag() != Some(true) {
        stagger.dismiss();
        return false;
    }
    let mut fan_out = json!({"each_worker": true});
    if let Some(seconds) = stagger.positive() {
        stagger.warn(format!("the workers don't start {seconds} seconds apart. With `parallel_max: 1`, each waits for the previous one"));
        fan_out["parallel_max"] = 1.into();
    }
    if has_lock {
        multiplex.warn("Cronicle checks `max_children` once, and then starts on all servers. Here, each worker waits for the locks");
    }
    job::fan_out(job, fan_out);
    true
}

fn chain(event: &Node, id: Option<String>, ignores_pause: bool) -> Chain {
    let next = |(key, on): (&str, On)| Some((event.get(key).text().filter(|id| id != "0" && id != "false")?, on));
    Chain {
        id,
        parent: None,
        next: [("chain", On::Success), ("chain_error", On::Failure)].into_iter().filter_map(next).collect(),
        ignores_pause,
    }
}

fn set_rules(job: &mut Carried, event: &Node) {
    if event.get("catch_up").flag() == Some(true) {
        // Cronicle has no limits for this.
        job.set("catch_up", "all");
        job.set("catch_up_window_s", limits::CATCH_UP_WINDOW_S_MAX);
        job.set("catch_up_max", limits::CATCH_UP_MAX_MAX);
    } else {
        job.set("catch_up", "none");
    }
    let wait = event.get("retry_delay").count().unwrap_or(0);
    if let Some(retries) = event.get("retries").positive() {
        let (attempts, wait) = (job.attempts(retries), job.at_most("backoff_s", wait, limits::RETRY_BACKOFF_S_MAX));
        job.set("retry", json!({"max_attempts": attempts, "backoff_s": wait, "max_backoff_s": wait}));
    }
}

fn set_limits(job: &mut Carried, event: &Node, category: &Category) {
    if let Some(seconds) = event.get("timeout").positive() {
        job::limit_time(job, seconds);
    }
    if let Some(bytes) = event.get("memory_limit").positive().or(category.memory_bytes) {
        job.set("memory_max_bytes", bytes);
    }
    if let Some(percent) = event.get("cpu_limit").positive().or(category.cpu_percent) {
        job.set("cpu_max", percent as f64 / 100.0);
        job.note("At its CPU limit, Cronicle stops a command. `cpu_max` only slows it down.");
    }
    if let Some(bytes) = event.get("log_max_size").positive() {
        job.set_at_most("max_output_bytes", bytes, limits::MAX_OUTPUT_BYTES_MAX);
        job.note("At its log limit, Cronicle stops a command. `max_output_bytes` only limits the output that is kept.");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::super::tests::samples::{self, CRONICLE, CRONICLE_URL, changed, export, messages, only};
    use super::*;

    fn with(pointer: &str, value: impl Into<Value>) -> Import {
        samples::import(read, &export(&changed(CRONICLE, pointer, value.into())))
    }

    #[test]
    fn an_export_keeps_its_rules_without_warnings() {
        let import = with("/schedule/0/chain", "");
        let expected = json!({
            "schedule": "15,45 6 */31,15 * MON-FRI", "time_zone": "America/New_York", "shell": "/bin/bash", "command": "report | mail\n",
            "overlap": "skip", "catch_up": "all", "catch_up_window_s": 2_678_400, "catch_up_max": 10_000, "timeout_s": 3600,
            "retry": {"max_attempts": 3, "backoff_s": 30, "max_backoff_s": 30}, "worker_selector": {"target": "db"}, "user": "batch",
            "working_dir": "/srv", "memory_max_bytes": 104_857_600, "labels": {"category": "General"}, "description": "For sales",
        });
        assert_eq!((import.jobs[0].name.as_str(), only(&import), messages(&import)), ("Night-Report", expected, String::new()));
    }

    #[test]
    fn an_event_that_cronicle_does_not_start_is_paused() {
        for pointer in ["/schedule/0/enabled", "/categories/0/enabled", "/plugins/0/enabled", "/schedule/0/category"] {
            assert_eq!(only(&with(pointer, 0))["is_enabled"], false, "{pointer}");
        }
        assert!(with("/categories/0/enabled", "perhaps").jobs.is_empty());
    }

    #[test]
    fn the_settings_of_a_category_are_carried_over_or_reported() {
        let mut lists = changed(CRONICLE, "/schedule/0/max_children", 0.into());
        lists["categories"][0]["max_children"] = 1.into();
        lists["categories"][0]["notify_fail"] = "ops@example.com".into();
        let import = samples::import(read, &export(&lists));
        assert_eq!((&only(&import)["overlap"], import.lost.len()), (&json!("skip"), 1));
        assert!(import.lost[0].0.ends_with("category general"), "{:?}", import.lost);
    }

    #[test]
    fn a_script_gets_the_variables_of_cronicle_or_a_warning() {
        let import = with("/schedule/0/params/script", "#!/bin/sh\r\necho $JOB_ID ${JOB_EVENT_TITLE} $JOB_MINE\r\n");
        assert_eq!(only(&import)["command"], "echo $JOB_ID ${JOB_EVENT_TITLE} $JOB_MINE\n");
        assert_eq!(only(&import)["env"], json!({"JOB_EVENT_TITLE": "Night/Report"}));
        assert!(import.lost.len() == 1 && messages(&import).contains("$CHRONO_FLOW_RUN_ID"), "{:?}", import.lost);
        let import = with("/plugins/0/params/1", json!({"id": "region", "type": "hidden", "value": "eu"}));
        assert_eq!(only(&import)["env"], json!({"REGION": "eu"}));
    }

    #[test]
    fn a_request_keeps_its_statuses_its_timeout_and_its_placeholders() {
        let import = samples::import(read, &changed(CRONICLE_URL, "/params/data", "[now] [1]".into()).to_string());
        let (job, warnings) = (only(&import), messages(&import));
        assert_eq!((&job["http"]["url"], &job["timeout_s"]), (&json!("https://a.example/?e=A%20ping&f[x]=1"), &json!(30)));
        assert!(job["http"]["expect_status"].as_array().unwrap().contains(&json!(302)));
        assert!(import.lost.len() == 1 && warnings.contains("`[now]` is not replaced"), "{warnings}");
    }

    #[test]
    fn years_become_a_period() {
        let job = only(&with("/schedule/0/timing/years", json!([2031, 2030])));
        assert_eq!((&job["starts_at"], &job["ends_at"]), (&json!("2030-01-01T05:00:00Z"), &json!("2032-01-01T05:00:00Z")));
        assert_eq!(with("/schedule/0/timing/years", json!([2030, 2032])).failed.len(), 1);
        assert_eq!(only(&with("/schedule/0/timing", json!({})))["schedule"], "* * * * *");
        assert!(only(&with("/schedule/0/timing", false))["schedule"].is_null());
    }

    #[test]
    fn an_export_fails_wherever_it_is_cut_off() {
        let whole = export(&changed(CRONICLE, "/schedule/0/chain", "".into()));
        let ends = whole.trim_end().match_indices('\n').map(|(at, _)| at + 1).chain((1..whole.len() - 1).step_by(37));
        for end in ends {
            assert!(!samples::import(read, &whole[..end]).failed.is_empty(), "{}", &whole[..end]);
        }
        let import = samples::import(read, &whole.replace(r#""length":1"#, r#""length":2"#));
        assert!(import.failed[0].0 == "f:2" && import.failed[0].1.contains("1 of 2 items"), "{:?}", import.failed);
    }

    #[test]
    fn a_response_must_have_all_events() {
        let response = |length: u32| format!(r#"{{"code": 0, "rows": [{CRONICLE_URL}], "list": {{"length": {length}, "type": "list"}}}}"#);
        assert_eq!(messages(&samples::import(read, &response(1))), "");
        assert!(messages(&samples::import(read, &response(51))).contains("limit=51"));
        assert!(messages(&samples::import(read, r#"{"code": "api", "description": "No key"}"#)).contains("No key"));
    }
}
