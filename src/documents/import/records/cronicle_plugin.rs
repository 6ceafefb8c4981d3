//! Converts the plugin of a Cronicle event, with the event's parameters, to a command or a request.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::job;
use super::reader::Node;
use crate::import::carried::Carried;
use chrono_flow_model::limits;

/// Cronicle accepts 200 to 399. A job can't list them all, so these are the ones that HTTP defines.
const STATUSES: &[u16] = &[200, 201, 202, 203, 204, 205, 206, 207, 208, 226, 300, 301, 302, 303, 304, 305, 307, 308];
/// Settings that we don't have, with the alternatives.
const OF_SHELL: &[(&str, &str)] = &[("annotate", "The output gets no time stamps"), ("json", "Only the exit code decides about success")];
/// The properties of a run that are known only when it starts, with the alternatives.
const OF_RUN: &[(&str, &str)] = &[
    ("id", "A command has `$CHRONO_FLOW_RUN_ID`"),
    ("now", "A command has `$CHRONO_FLOW_SCHEDULED_AT`, in RFC 3339"),
    ("time_start", "A command can call `date +%s`"),
    ("hostname", "A command can call `hostname`"),
    ("log", "A command writes to standard output"),
    ("log_file", "A command writes to standard output"),
    ("source", "A run does not know who started it"),
    ("source_job", OF_PARENT),
    ("source_event", OF_PARENT),
    ("chain_code", OF_PARENT),
    ("chain_description", OF_PARENT),
    ("escape_chain_description", OF_PARENT),
];
const OF_PARENT: &str = "A parent that succeeds can fill the `parameters` of this job through `$CHRONO_FLOW_VALUES`";
/// The other properties that a run has in Cronicle, besides the fields of its event.
const OF_EVENT: &[&str] = &["event", "event_title", "category_title", "plugin_title", "nice_target", "command"];
const PROPERTY_BYTES_MAX: usize = 500;

#[derive(Default)]
pub struct Plugin {
    pub title: Option<String>,
    pub is_disabled: bool,
    /// The program that Cronicle starts.
    program: Option<String>,
    user: Option<String>,
    folder: Option<String>,
    env: Map<String, Value>,
    /// The default of each parameter, and whether it is hidden. An event can't change a hidden one.
    parameters: BTreeMap<String, (Value, bool)>,
}

/// The properties of a run that are the same each time. Scripts have them as `$JOB_EVENT_TITLE`, and requests as `[event_title]`.
pub struct Properties<'a> {
    pub event: &'a Node<'a>,
    pub known: BTreeMap<&'static str, String>,
}

impl Plugin {
    pub fn read(record: &Node) -> Plugin {
        record.get("gid").lose("The job gets the groups of its user");
        let text = |node: &Node| Value::from(node.text().unwrap_or_default());
        let parameter = |parameter: &Node| {
            parameter.dismiss_keys(&["title", "size", "rows", "items"]);
            let is_hidden = parameter.get("type").text().as_deref() == Some("hidden");
            Some((parameter.get("id").required().text()?, (text(&parameter.get("value")), is_hidden)))
        };
        let plugin = Plugin {
            title: job::name(&record.get("title")),
            is_disabled: record.get("enabled").flag() != Some(true),
            program: record.get("command").text(),
            user: record.get("uid").text(),
            folder: record.get("cwd").text(),
            env: record.get("env").entries().iter().map(|(name, value)| ((*name).to_owned(), text(value))).collect(),
            parameters: record.get("params").items().iter().filter_map(parameter).collect(),
        };
        // Each event gets a copy of these.
        let values = plugin.env.iter().chain(plugin.parameters.iter().map(|(name, (value, _))| (name, value)));
        let texts = [&plugin.user, &plugin.folder].into_iter().flatten().map(String::len);
        if values.map(|(name, value)| name.len() + value.as_str().map_or(0, str::len)).chain(texts).sum::<usize>() > limits::ENV_BYTES_MAX {
            record.refuse::<()>(format!("its variables and parameters are too large; allowed: {} bytes", limits::ENV_BYTES_MAX));
        }
        plugin
    }

    /// Sets the action of an event whose plugin has this id. People copy the shell plugin to get another user, so the program decides.
    pub fn set_action(&self, job: &mut Carried, id: &str, properties: &Properties) {
        let params = properties.event.get("params");
        match self.program.as_deref().map_or(id, |program| program.rsplit('/').next().unwrap_or(program)) {
            "shellplug" | "shell-plugin.js" => self.set_script(job, &params, properties),
            "urlplug" | "url-plugin.js" => self.set_request(job, &params, properties),
            _ => {
                let name = self.title.as_deref().unwrap_or(id);
                let why = format!("the plugin `{name}` is not supported. Create a job that has its program in `exec`");
                properties.event.get("plugin").refuse::<()>(why);
            }
        }
    }

    fn parameter<'a>(&'a self, params: &Node<'a>, name: &str) -> Node<'a> {
        let given = params.get(name);
        match self.parameters.get(name) {
            Some((default, is_hidden)) if *is_hidden || given.is_missing() => given.with_value(default),
            _ => given,
        }
    }

    fn set_script(&self, job: &mut Carried, params: &Node, properties: &Properties) {
        for (name, advice) in OF_SHELL {
            self.parameter(params, name).lose(advice);
        }
        let node = self.parameter(params, "script");
        let Some(script) = job::script(job, &node) else { return };
        let (first, rest) = script.split_once('\n').unwrap_or((&script, ""));
        let shell = first.strip_prefix("#!").map(str::trim);
        job.set("command", if shell.is_some() { rest } else { script.as_str() });
        let fields = [("shell", shell.filter(|shell| *shell != "/bin/sh")), ("user", self.user.as_deref())];
        let fields = fields.into_iter().chain([("working_dir", self.folder.as_deref())]);
        job.fields.extend(fields.filter_map(|(name, value)| Some((name.to_owned(), value?.into()))));
        let mut env = self.env.clone();
        let words: BTreeSet<&str> = script.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').collect();
        for (word, name) in words.into_iter().filter_map(|word| Some((word, word.strip_prefix("JOB_")?))) {
            if let Some(value) = properties.get(&name.to_lowercase(), &node, &format!("`${word}` is not set")) {
                env.insert(word.to_owned(), value.into());
            }
        }
        // Every further parameter of the plugin is a variable.
        for name in self.parameters.keys().filter(|name| *name != "script" && OF_SHELL.iter().all(|(own, _)| *own != name.as_str())) {
            let parameter = self.parameter(params, name);
            let value = parameter.text().unwrap_or_default();
            if value.contains('$') {
                parameter.warn("Cronicle replaces the variables in this value. Here, `$` stays as it is");
            }
            env.insert(name.to_uppercase(), value.into());
        }
        if !env.is_empty() {
            job.set("env", env);
        }
    }

    fn set_request(&self, job: &mut Carried, params: &Node, properties: &Properties) {
        let get = |name: &str| self.parameter(params, name);
        for name in ["success_match", "error_match"] {
            get(name).lose_text("Only the status of the response is checked");
        }
        get("ssl_cert_bypass").lose("The certificate is always checked. To skip that, call `curl --insecure` in a command");
        let (method, headers) = (job::method(&get("method")), get("headers"));
        let url = properties.filled(get("url").required()).trim().replace(' ', "%20");
        let lines: Vec<String> = properties.filled(&headers).lines().map(str::to_owned).collect();
        let mut request = job::request(url, method, &headers, &lines);
        match method {
            "POST" if !get("data").is_empty() => request["body"] = properties.filled(&get("data")).into(),
            "GET" | "HEAD" => get("data").dismiss(),
            _ => get("data").lose_text("Cronicle sends it only with POST"),
        }
        request["expect_status"] = STATUSES.into();
        if get("follow").flag() == Some(true) {
            request["follow_redirects"] = true.into();
        }
        job.set("http", request);
        let timeout = get("timeout").positive();
        if let Some(seconds) = timeout {
            job::limit_time(job, seconds);
        }
        for (name, default) in [("idle_timeout", timeout), ("connect_timeout", Some(10))] {
            if get(name).positive().is_some_and(|seconds| Some(seconds) != default) {
                job.note(format!("`{name}` is not converted. `timeout_s` limits the whole request."));
            }
        }
    }
}

impl Properties<'_> {
    /// The value of a property. If Cronicle has one but we don't, `user` gets a warning that begins with `what`.
    fn get(&self, name: &str, user: &Node, what: &str) -> Option<String> {
        // With long values, a few placeholders could fill the memory.
        if let Some(value) = self.known.get(name).filter(|value| value.len() <= PROPERTY_BYTES_MAX) {
            return Some(value.clone());
        }
        let root = name.split(['/', '.']).next().unwrap_or(name);
        let is_of_event = OF_EVENT.contains(&root) || root == "chain_data" || root != "title" && !self.event.get(root).is_missing();
        match OF_RUN.iter().find(|(known, _)| *known == name) {
            Some((_, advice)) => user.warn(format!("{what} here. {advice}")),
            None if is_of_event => user.warn(format!("{what} here. Write its value into the job")),
            None => {}
        }
        None
    }

    /// The text with the values of its placeholders. Other text in brackets stays, as in Cronicle.
    fn filled(&self, node: &Node) -> String {
        let text = node.text().unwrap_or_default();
        let mut pieces = text.split('[');
        let mut filled = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let value = |(name, rest): (&str, &str)| Some(self.get(name, node, &format!("`[{name}]` is not replaced"))? + rest);
            filled += &piece.split_once(']').and_then(value).unwrap_or_else(|| format!("[{piece}"));
        }
        filled
    }
}
