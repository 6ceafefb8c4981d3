//! Imports jobs of Dkron from the response of `GET /v1/jobs`. The rules are those of Dkron 4.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Map, Value, json};

use super::reader::{Node, Reader};
use super::{go, job};
use crate::import::carried::{Carried, Chain, Import};
use crate::import::shell_words::words;
use crate::import::{names, units};
use chrono_flow_model::input::encoding::Text;
use chrono_flow_model::schedule::names_zone;
use chrono_flow_model::{On, limits};

const HTTP_TIMEOUT_S_DEFAULT: u64 = 30;
/// The state of a job. `id` is its name.
const STATE: &[&str] = &["id", "success_count", "error_count", "last_success", "last_error", "status", "next"];
/// Settings that we don't have, with the alternatives.
const OF_JOB: &[(&str, &str)] =
    &[("processors", "The output is in the history of each run"), ("ephemeral", "The job stays after its last run")];
const OF_HTTP: &[(&str, &str)] = &[
    ("tlsNoVerifyPeer", "The certificate is always checked. To skip that, call `curl --insecure` in a command"),
    ("tlsRootCAsFile", "Call `curl --cacert` in a command"),
    ("tlsCertificateFile", "Call `curl --cert` in a command"),
    ("tlsCertificateKeyFile", "Call `curl --key` in a command"),
];
/// How `~` becomes a value in each field: the remainder of a division, plus the first value.
const HASHED: [(u64, u64); 6] = [(60, 0), (60, 0), (24, 0), (28, 1), (12, 1), (7, 0)];

pub fn read(path: &str, text: &Text, zone: &str, import: &mut Import) {
    let reader = Reader::of(text);
    job::for_documents(path, text, import, |place, document, import| {
        job::add(place, reader.read(document, |record| Some(convert(place, &record.in_any_case(), zone))), import);
    });
}

fn convert(place: &str, record: &Node, zone: &str) -> Carried {
    let config = record.get("executor_config");
    let name = job::name(&record.get("name"));
    let id = name.as_ref().and_then(|_| record.get("name").cosmetic().text());
    let name = name.unwrap_or_else(|| names::of_command(&config.get("command").cosmetic().text().unwrap_or_default()));
    let mut job = Carried::new(format!("{place}: job {name}"), name);
    record.dismiss_keys(STATE);
    record.lose_keys(OF_JOB);
    let next = record.get("dependent_jobs").items().iter().filter_map(|child| Some((child.cosmetic().text()?, On::Success))).collect();
    job.chain = Chain { id, parent: record.get("parent_job").text(), next, ignores_pause: false };
    set_schedule(&mut job, record, zone);
    let executor = record.get("executor");
    match executor.word(&["shell", "http"]) {
        Some("http") => set_request(&mut job, &config),
        None if !executor.is_empty() => {}
        _ => set_command(&mut job, &config),
    }
    set_rules(&mut job, record);
    set_tags(&mut job, &record.get("tags"));
    job::describe(&mut job, &record.get("displayname"));
    for (name, value) in record.get("metadata").cosmetic().entries() {
        job::label(&mut job, name, &value);
    }
    for name in ["owner", "owner_email"].into_iter().filter(|name| !record.get(name).is_empty()) {
        job::label(&mut job, name, &record.get(name));
    }
    if !record.get("owner_email").is_empty() {
        job.note("Dkron can send an email to the owner after each run. Here, use `notify`.");
    }
    job
}

fn set_schedule(job: &mut Carried, record: &Node, zone: &str) {
    let schedule = record.get("schedule");
    let (text, named) = (schedule.text().unwrap_or_default(), record.get("timezone").text().filter(|named| named != "Local"));
    let text = text.trim();
    // Dkron ignores the schedule of a job with a parent.
    if job.chain.parent.is_some() {
        return;
    }
    let (word, rest) = text.split_once(' ').unwrap_or((text, ""));
    let text = match (word.to_ascii_lowercase().as_str(), rest) {
        ("" | "@manually", "") => return,
        ("@at", time) => return job.set("at", time.trim()),
        ("@minutely", "") => "0 * * * * *".to_owned(),
        _ => hashed(text, &job.name),
    };
    // Dkron does not apply `timezone` to the words with `@`.
    let applied = named.as_deref().filter(|_| !word.starts_with('@')).unwrap_or(zone);
    if let Some(named) = named.as_deref().filter(|named| (*named != applied || names_zone(word)) && word != "@every") {
        job.note(format!("Dkron ignores the time zone {named} for a schedule that begins with `{word}`. So does this job."));
    }
    if let Err(why) = go::set_schedule(job, &text, 6, applied) {
        schedule.refuse::<()>(why);
    }
}

/// Replaces each `~` by the value that Dkron gives it, which depends on the name of the job.
fn hashed(schedule: &str, name: &str) -> String {
    let hash: u64 = name.chars().map(u64::from).sum();
    let mut values = HASHED.iter().map(|(count, first)| hash % count + first);
    let field = |word: &str| match if names_zone(word) { None } else { values.next() } {
        Some(value) => word.replace('~', &value.to_string()),
        None => word.to_owned(),
    };
    schedule.split_whitespace().map(field).collect::<Vec<_>>().join(" ")
}

fn set_rules(job: &mut Carried, record: &Node) {
    if record.get("disabled").flag() == Some(true) {
        job.set("is_enabled", false);
    }
    if record.get("concurrency").word(&["allow", "forbid"]) == Some("forbid") {
        job.set("overlap", "skip");
    }
    job.set("catch_up", "none");
    if let Some(retries) = record.get("retries").positive() {
        // Dkron waits only a few seconds, and a little longer after each attempt.
        let attempts = job.attempts(retries);
        job.set("retry", json!({"max_attempts": attempts, "backoff_s": 1, "max_backoff_s": 10}));
    }
    for (name, here) in [("starts_at", "starts_at"), ("expires_at", "ends_at")] {
        // Go prints a time that is not set as the year 1.
        if let Some(time) = record.get(name).text().filter(|time| !time.starts_with("0001-")) {
            job.set(here, time);
        }
    }
}

/// A tag is `value` or `value:count`. The smallest count of all tags is the number of nodes that run the job.
fn set_tags(job: &mut Carried, tags: &Node) {
    let (mut selector, mut counts) = (Map::new(), Vec::new());
    for (name, tag) in tags.entries() {
        let text = tag.text().unwrap_or_default();
        let parts: Vec<&str> = text.split(':').collect();
        match parts[..] {
            [_, count] => counts.push(count.parse::<u64>().unwrap_or(0)),
            [value, _, ..] => tag.warn(format!("only `{value}` is converted, because Dkron ignores the rest")),
            _ => {}
        }
        selector.insert(name.to_owned(), parts[0].into());
    }
    match counts.into_iter().min() {
        Some(0) => job::pause(job, "the count in a tag is 0 or not a number, so Dkron runs it on no node"),
        Some(1) => {}
        Some(count) => {
            tags.warn(format!(
                "Dkron picks up to {count} different nodes. Here, the job has that many shards, and a worker can get several"
            ));
            let shards = job.at_most("shards", count, limits::SHARDS_MAX);
            job::fan_out(job, json!({"shards": shards}));
        }
        None => {
            job.note("Without a count in a tag, Dkron runs a job on all matching nodes. For one worker, delete `fan_out`.");
            job::fan_out(job, json!({"each_worker": true}));
        }
    }
    job::select_workers(job, selector);
}

fn set_command(job: &mut Carried, config: &Node) {
    let node = config.get("command");
    let Some(command) = job::script(job, &node) else { return };
    let mut env = variables(&config.get("env"));
    if command.contains("ENV_JOB_NAME") {
        env.insert("ENV_JOB_NAME".to_owned(), job.name.as_str().into());
    }
    if !env.is_empty() {
        job.set("env", env);
    }
    if uses_shell(&config.get("shell")) {
        job.set("command", command);
    } else if let Some(words) = arguments(&command, &node) {
        job.set("exec", words);
    }
    if let Some(folder) = config.get("cwd").text() {
        job.set("working_dir", folder);
    }
    if let Some(su) = config.get("su").text() {
        let (user, group) = su.split_once(':').unwrap_or((&su, ""));
        job.set("user", user);
        if !group.is_empty() {
            config.get("su").warn(format!("the group {group} is not converted. The job gets the groups of its user"));
        }
    }
    let payload = config.get("payload");
    if let Some(encoded) = payload.text() {
        let text = BASE64_STANDARD.decode(encoded.replace(['\r', '\n'], "")).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        job.set("stdin", text.or_else(|| payload.refuse("it is not Base64 of a text in UTF-8")));
    }
    set_limits(job, config);
}

/// Dkron uses `strconv.ParseBool`, and takes every other text as false.
fn uses_shell(shell: &Node) -> bool {
    match shell.text().as_deref() {
        Some("1" | "t" | "T" | "true" | "True" | "TRUE") => true,
        None | Some("0" | "f" | "F" | "false" | "False" | "FALSE") => false,
        Some(other) => {
            shell.warn(format!("Dkron reads `{other}` as false, so the command runs without a shell"));
            false
        }
    }
}

/// Splits a command as go-shellwords does, which stops at the first operator of a shell.
fn arguments(command: &str, node: &Node) -> Option<Vec<String>> {
    let (mut quote, mut chars, mut end) = (None, command.char_indices(), command.len());
    while let Some((at, c)) = chars.next() {
        match (c, quote) {
            (c, Some(open)) if c == open => quote = None,
            ('\\', None | Some('"')) => _ = chars.next(),
            ('"' | '\'', None) => quote = Some(c),
            ('`' | '(' | ')', None) => return node.refuse(format!("`{c}` needs a shell. Set `shell` to true, or add quotes")),
            (';' | '&' | '|' | '<' | '>', None) => {
                // The number in `2>` belongs to the operator.
                let before = command[..at].trim_end_matches(|c: char| c.is_ascii_digit());
                end = if c == '>' && before.ends_with(char::is_whitespace) { before.len() } else { at };
                node.warn(format!("it ends before `{c}`, because Dkron ignores the rest unless `shell` is true"));
                break;
            }
            _ => {}
        }
    }
    words(&command[..end]).or_else(|| node.refuse("its quotes don't match"))
}

/// Parses `A=1,B=2`.
fn variables(node: &Node) -> Map<String, Value> {
    let mut env = Map::new();
    for (pair, number) in node.text().unwrap_or_default().split(',').zip(1..).filter(|(pair, _)| !pair.trim().is_empty()) {
        match pair.split_once('=') {
            Some((name, value)) => _ = env.insert(name.trim().to_owned(), value.into()),
            None => node.warn(format!("part {number} is not converted, because it has no `=`. In Dkron, a comma always ends a value")),
        }
    }
    env
}

fn set_limits(job: &mut Carried, config: &Node) {
    let seconds = |text: &str| text.parse::<u64>().ok().or_else(|| Some(go::duration_s(text)?.ceil() as u64));
    // 0 means no timeout.
    if let Some(seconds @ 1..) = config.get("timeout").parsed("a duration such as `1m30s`", seconds) {
        job::limit_time(job, seconds);
    }
    let kib = config.get("mem_limit_kb").positive().map(|kib| kib.saturating_mul(1024));
    if let Some(bytes) = config.get("mem_limit").parsed("a size such as `512MB`", units::binary_bytes).into_iter().chain(kib).min() {
        job.set("memory_max_bytes", bytes);
    }
}

fn set_request(job: &mut Carried, config: &Node) {
    config.lose_keys(OF_HTTP);
    config.get("expectBody").lose_text("Only the status of the response is checked");
    config.dismiss_keys(&["debug"]);
    let (url, headers) = (config.get("url").required().text().unwrap_or_default(), config.get("headers"));
    let mut request = job::request(url, job::method(&config.get("method")), &headers, &header_lines(&headers));
    if let Some(body) = config.get("body").text() {
        request["body"] = body.into();
    }
    request["follow_redirects"] = true.into();
    let codes = config.get("expectCode");
    let statuses = |text: &str| text.split_terminator(',').map(|status| status.trim().parse().ok()).collect::<Option<Vec<u16>>>();
    match codes.parsed("statuses such as `200,204`", statuses) {
        Some(statuses) => request["expect_status"] = statuses.into(),
        None => codes.warn("without it, Dkron accepts every status. Here, only 200 to 299 succeed. Add others to `http.expect_status`"),
    }
    job.set("http", request);
    let timeout = config.get("timeout").cosmetic();
    let allowed = format!("whole seconds. Like Dkron, the job uses {HTTP_TIMEOUT_S_DEFAULT}");
    if let seconds @ 1.. = timeout.parsed(&allowed, |text| text.parse().ok()).unwrap_or(HTTP_TIMEOUT_S_DEFAULT) {
        job::limit_time(job, seconds);
    }
}

/// The headers are a list in JSON, inside a text.
fn header_lines(headers: &Node) -> Vec<String> {
    let lines = |list: &Node| list.items().iter().filter_map(Node::text).collect::<Vec<_>>();
    if headers.is_list() {
        return lines(headers);
    }
    let Some(text) = headers.text() else { return Vec::new() };
    let record = job::object("headers", &format!("{{\"headers\": {text}}}")).ok();
    let reading = record.map(|record| Reader::default().read(&record, |record| lines(&record.get("headers"))));
    let lines = reading.filter(|reading| reading.errors.is_empty() && reading.warnings.is_empty()).map(|reading| reading.value);
    lines.or_else(|| headers.refuse(r#"it is not a list in JSON, such as `["Accept: text/plain"]`"#)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::super::tests::samples::{self, DKRON_HTTP, DKRON_SHELL, changed, messages, only};
    use super::*;

    fn with(sample: &str, pointer: &str, value: impl Into<Value>) -> Import {
        samples::import(read, &changed(sample, pointer, value.into()).to_string())
    }

    #[test]
    fn a_response_of_dkron_keeps_its_rules_without_warnings() {
        let import = samples::import(read, &format!("[{DKRON_SHELL}, {DKRON_HTTP}]"));
        let command = json!({
            "schedule": "30 2 1-31/2 * FRI", "time_zone": "Europe/Berlin", "exec": ["backup", "--to", "a b"], "env": {"A": "1", "B": "2"},
            "working_dir": "/srv", "timeout_s": 90, "overlap": "skip", "catch_up": "none", "ends_at": "2037-01-01T00:00:00Z",
            "retry": {"max_attempts": 3, "backoff_s": 1, "max_backoff_s": 10}, "description": "A job", "user": "shop", "stdin": "x",
            "labels": {"team": "ops", "owner": "Kim"}, "worker_selector": {"role": "web"}, "memory_max_bytes": 536_870_912,
        });
        let http = json!({"url": "https://a.example", "method": "POST", "headers": {"A": "1"}, "body": "x", "expect_status": [200, 204],
            "follow_redirects": true});
        let request = json!({"at": "2037-01-01T00:00:00Z", "http": http, "timeout_s": 30, "catch_up": "none",
            "fan_out": {"each_worker": true}});
        let jobs: Vec<Value> = import.jobs.iter().map(|job| job.fields.clone().into()).collect();
        assert_eq!((jobs, messages(&import)), (vec![command, request], String::new()));
    }

    #[test]
    fn a_job_that_dkron_does_not_schedule_does_not_run() {
        let child = with(DKRON_SHELL, "/parent_job", "first");
        assert!(only(&child)["schedule"].is_null() && child.jobs[0].chain.parent.as_deref() == Some("first"));
        for (pointer, value) in [("/tags/role", "web:0"), ("/tags/role", "web:one"), ("/Disabled", "True")] {
            assert_eq!(only(&with(DKRON_HTTP, pointer, value))["is_enabled"], false, "{value}");
        }
    }

    #[test]
    fn schedules_get_the_zone_and_the_hash_of_dkron() {
        // The characters of `backup` add up to 630.
        assert_eq!(only(&with(DKRON_SHELL, "/schedule", "0 ~ ~ ~ * *"))["schedule"], "30 6 15 * *");
        assert_eq!(only(&with(DKRON_SHELL, "/schedule", "@daily"))["time_zone"], samples::ZONE);
        assert!(only(&with(DKRON_SHELL, "/schedule", "TZ=Japan 0 0 6 * * *"))["time_zone"].is_null());
    }

    #[test]
    fn a_shell_runs_only_where_dkron_starts_one() {
        let job = |shell: &str, command: &str| with(DKRON_SHELL, "/executor_config", json!({"shell": shell, "command": command}));
        for shell in ["True", "1", "t"] {
            let job = only(&job(shell, "echo $ENV_JOB_NAME | wc"));
            assert_eq!((&job["command"], &job["env"]), (&json!("echo $ENV_JOB_NAME | wc"), &json!({"ENV_JOB_NAME": "backup"})));
        }
        let import = job("yes", "rm 'a;b' c2 2> /log");
        assert_eq!((&only(&import)["exec"], import.lost.len()), (&json!(["rm", "a;b", "c2"]), 2));
        assert_eq!(job("false", "echo $(date)").failed.len(), 1);
    }

    #[test]
    fn settings_of_the_executor_are_converted_or_reported() {
        assert!(only(&with(DKRON_SHELL, "/executor_config/timeout", "0s"))["timeout_s"].is_null());
        assert_eq!(only(&with(DKRON_HTTP, "/executor_config/timeout", "1m"))["timeout_s"], 30);
        for (sample, name, value) in [
            (DKRON_SHELL, "mem_limit", "much"),
            (DKRON_SHELL, "timeout", "soon"),
            (DKRON_SHELL, "env", "A=1,2"),
            (DKRON_SHELL, "su", "a:b"),
            (DKRON_SHELL, "payload", "?"),
            (DKRON_HTTP, "expectBody", "0"),
            (DKRON_HTTP, "expectCode", ""),
            (DKRON_HTTP, "expectCode", "200,2xx"),
            (DKRON_HTTP, "headers", "A: 1"),
            (DKRON_HTTP, "headers", "[\"A\"]"),
            (DKRON_HTTP, "timeout", "1m"),
        ] {
            let import = with(sample, &format!("/executor_config/{name}"), value);
            assert!(messages(&import).starts_with(&format!("`executor_config.{name}`")), "{name}: {value}");
        }
    }
}
