//! The labels and hints of fields and of their choices. A field that is missing here gets its words from the schema.

use serde_json::Value;

use chrono_flow_model::form;
use chrono_flow_model::text::capital;

use super::field::{Field, Widget};
use super::fill::text_of;

/// The path of a field, its label, the text of the empty field, and its hint.
#[rustfmt::skip]
const FIELDS: &[(&str, &str, &str, &str)] = &[
    ("name", "Name", "", "Slashes make folders, as in `billing/invoices`."),
    ("schedule", "Schedule", "", "Cron fields such as `30 2 * * *`, or `@daily`, or `@every 90m`. Separate several by `;`."),
    ("calendar", "Calendar", "None", "The page “Calendars” creates one."),
    ("when_closed", "On a closed day", "", "A moved run keeps its time of day."),
    ("business_days", "Working days", "All", "`1, -1`: the first and last of a month."),
    ("at", "Date and time", "", ""),
    ("after", "Jobs before it", "Name of a job", "It runs once, when all of them have ended as chosen."),
    ("time_zone", "Time zone", "", ""),
    ("command", "Command", "", ""),
    ("shell", "Run by", "/bin/sh", "Such as `/bin/bash -eu -o pipefail` or `python3`."),
    ("exec", "Program and arguments", "", "The program on the first line, then one argument on each line. No shell reads them, so they need no quotes."),
    ("http.url", "Address", "https://", "For a secret, type the name of its file on the worker."),
    ("http.method", "Method", "", ""),
    ("http.headers", "Headers", "", "Each request also has `Idempotency-Key`, and headers that name its run."),
    ("http.body", "Body", "", "Without a `Content-Type`, valid JSON is sent as JSON, and everything else as plain text."),
    ("http.expect_status", "Good statuses", "200 to 299", "Such as `200, 404`."),
    ("http.follow_redirects", "Follow redirects", "", "Up to 10 of them."),
    ("http.final_status", "Final statuses", "none", "No retry follows these, such as `400, 410`."),
    ("http.obey_retry_after", "Obey Retry-After", "", "The server can lengthen the pause before a retry."),
    ("http.sign.secret", "Sign with secret", "no signature", "The name of a secret with a key for Standard Webhooks."),
    ("http.expand", "Fill in parameters", "", "Replaces `${NAME}` in path, query, headers and body."),
    ("http.reuse_connection", "Reuse connections", "", "Faster, but a run fails if the server is just closing one."),
    ("container.image", "Image", "No container", "Such as `debian:13`. Leave the command empty to run that of the image."),
    ("container.pull", "Pull the image", "", ""),
    ("container.args", "Arguments", "", "One on each line, for the entry point of the image, or for “Program”. No shell reads them."),
    ("container.login.secret", "Login", "None", "The name of a secret with `USER:PASSWORD` for the registry."),
    ("container.mounts", "Mounts", "", "Docker and Podman. One on each line, such as `/srv/in:/in:ro`. The worker must allow them."),
    ("container.network", "Network", "The default one", "Docker and Podman: `none`, or one that the worker allows."),
    ("container.template", "Pod template", "default", "Kubernetes: one of the worker’s `--pod-templates`."),
    ("worker_selector", "Labels that a worker must have", "", "To run on every matching worker, open “Fan-out” below."),
    ("notify.to", "Targets", "Nobody", ""),
    ("notify.on", "Events", "No event", ""),
    ("notify.after_failures", "Failures in a row", "1", "Before a failure is reported."),
    ("notify.late_after_s", "Late after", "1 min", "From the due time to the start."),
    ("notify.long_running_after_s", "Too long after", "1 h", "From the start to the end."),
    ("notify.overdue_after_s", "Overdue after", "1 h", "From the due time to the end."),
    ("notify.remind_after_s", "Remind after", "Never", "Repeats the message while the trouble lasts."),
    ("notify.finish_by", "Finish by", "No deadline", "A time of day, such as `06:00`, in the zone of the job or its root."),
    ("timeout_s", "Stop a run after", "No limit", "Such as `10 min` or `1 h 30 min`."),
    ("kill_grace_s", "Time to stop", "", "From SIGTERM to SIGKILL."),
    ("success_exit_codes", "Exit codes of success", "", "Such as `0, 24`."),
    ("idle_exit_codes", "Exit codes for “nothing to do”", "", "The run succeeds, and later steps are left out."),
    ("same_worker", "All steps on one worker", "", "For the first job of a flow. Its steps run where it has run."),
    ("undoes", "Takes back the work before it", "Not known", "For a step that runs after a failure, or at the end of its flow."),
    ("retry.max_attempts", "Attempts", "", "In all, with the first one."),
    ("retry.backoff_s", "Wait before a retry", "", "It doubles with each attempt."),
    ("retry.max_backoff_s", "Longest wait", "", "Between two attempts."),
    ("overlap", "If the last run is still going", "", ""),
    ("queue_max", "Runs that may wait", "", "If all runs wait, and for locks and needed jobs."),
    ("locks", "Locks", "Name of a lock", "A run waits until it gets all of them. The page “Locks” creates one."),
    ("needs", "Jobs that must have succeeded", "Name of a job", "A run waits until the newest due time of each is done. With an age, such as `24 h`, any success within it is enough."),
    ("priority", "Priority", "", "A higher one gets locks and slots first."),
    ("wait_max_s", "Wait at most", "", "Then the run is skipped."),
    ("fan_out.each_worker", "On each worker", "", "One part on each worker with the labels."),
    ("fan_out.shards", "Shards", "None", "Or this many parts, on any workers."),
    ("fan_out.parallel_max", "Parts at once", "No limit", ""),
    ("fan_out.failures_max", "Halt if failures exceed", "No limit", "The rest is then skipped. Even one failed part fails the run."),
    ("jitter_s", "Random delay, up to", "None", "It spreads the load."),
    ("start_deadline_s", "A run is missed after", "", "If it has not started by then."),
    ("catch_up", "Missed runs", "", ""),
    ("catch_up_window_s", "Catch up within", "", "Older runs stay missed."),
    ("catch_up_max", "Runs to catch up on", "", "At most, if all catch up."),
    ("env", "Environment variables", "", "For a secret, type the name of its file in the `--secrets-dir` of the worker."),
    ("parameters", "Parameters", "", "Variables that a run by hand, a timer, a hook or an earlier step can set. \
        A rule has lines such as `type: date`, with `type`, `required`, \
         `default`, `choices`, `pattern` and `description`."),
    ("user", "Run as the user", "The first allowed one", "The worker must allow it with `--run-as`."),
    ("working_dir", "Working directory", "The worker chooses", "With `--run-as`, the default is the user’s home. In a container, that of the image."),
    ("stdin", "Standard input", "", ""),
    ("memory_max_bytes", "Memory", "No limit", "Such as `512 MB`. A run that needs more is killed."),
    ("cpu_max", "Processor cores", "No limit", "Such as `0.5`."),
    ("processes_max", "Processes and threads", "No limit", ""),
    ("ignore_warnings", "Warnings to ignore", "", "One code on each line, such as `pipe_hides_failure`."),
    ("max_output_bytes", "Output to keep", "", "Half from the start, half from the end."),
    ("on_worker_lost", "If its worker does not respond", "", ""),
    ("lost_after_s", "Give up on the run after", "", "Then it counts as lost."),
    ("description", "Description", "", ""),
    ("labels", "Labels", "", "You can find jobs by their labels."),
    ("starts_at", "No runs before", "", ""),
    ("ends_at", "No runs from", "", ""),
    ("is_enabled", "Active or paused", "", "A paused job runs only by hand. Its timers wait."),
];

/// The path of a field, one of its values, and the words for it.
#[rustfmt::skip]
const VALUES: &[(&str, &str, &str)] = &[
    ("container.pull", "missing", "If it is missing"),
    ("container.pull", "always", "Before each run"),
    ("when_closed", "skip", "Skip the run"),
    ("when_closed", "next", "Next working day"),
    ("when_closed", "previous", "Previous working day"),
    ("overlap", "allow", "Runs may overlap"),
    ("overlap", "skip", "Skip the new run"),
    ("overlap", "queue_one", "Let one run wait"),
    ("overlap", "queue_all", "Let all runs wait"),
    ("overlap", "replace", "Stop the old run first"),
    ("catch_up", "none", "Leave missed runs"),
    ("catch_up", "last", "Catch up on the last one"),
    ("catch_up", "all", "Catch up on all"),
    ("on_worker_lost", "wait", "Wait for the worker"),
    ("on_worker_lost", "retry", "Start again on another"),
    ("is_enabled", "true", "Active"),
    ("is_enabled", "false", "Paused"),
    ("notify.on", "failure", "Failure"),
    ("notify.on", "recovery", "Recovery"),
    ("notify.on", "missed", "Missed run"),
    ("notify.on", "late", "Late start"),
    ("notify.on", "long_running", "Too long"),
    ("notify.on", "overdue", "Overdue"),
];

/// The words of a folded section: the path of a field, the words for its default, and those for a value. `(s)` marks a plural.
#[rustfmt::skip]
const SUMMARIES: &[(&str, &str, &str)] = &[
    ("container.image", "no container", "image {}"),
    ("container.pull", "", "pulls {}"),
    ("container.args", "", "{} argument(s)"),
    ("container.login.secret", "", "with a login"),
    ("container.mounts", "", "{} mount(s)"),
    ("container.network", "", "network {}"),
    ("container.template", "", "template {}"),
    ("calendar", "no calendar", "calendar {}"),
    ("when_closed", "", "moves to the {}"),
    ("business_days", "", "only on working days {}"),
    ("notify.on", "failures, recoveries and missed runs", "{}"),
    ("notify.after_failures", "", "after {} failure(s)"),
    ("notify.late_after_s", "", "late after {}"),
    ("notify.long_running_after_s", "", "too long after {}"),
    ("notify.overdue_after_s", "", "overdue after {}"),
    ("notify.remind_after_s", "", "reminds after {}"),
    ("notify.finish_by", "", "done by {}"),
    ("timeout_s", "no limit", "stops after {}"),
    ("kill_grace_s", "", "{} to stop"),
    ("success_exit_codes", "", "succeeds with {}"),
    ("idle_exit_codes", "", "idle with {}"),
    ("same_worker", "", "all steps on one worker"),
    ("undoes", "", "takes work back: {}"),
    ("retry.max_attempts", "no retries", "{} attempt(s)"),
    ("retry.backoff_s", "", "waits {}"),
    ("retry.max_backoff_s", "", "waits at most {}"),
    ("overlap", "runs may overlap", "{}"),
    ("queue_max", "", "up to {} wait"),
    ("locks", "no locks", "{} lock(s)"),
    ("needs", "needs no job", "needs {} job(s)"),
    ("priority", "", "priority {}"),
    ("wait_max_s", "", "waits at most {}"),
    ("fan_out.each_worker", "not on each worker", "on each worker"),
    ("fan_out.shards", "no shards", "{} shard(s)"),
    ("fan_out.parallel_max", "", "{} at once"),
    ("fan_out.failures_max", "", "halts after more than {} failure(s)"),
    ("jitter_s", "", "random delay up to {}"),
    ("start_deadline_s", "", "missed after {}"),
    ("catch_up", "catches up on the last missed run", "{}"),
    ("catch_up_window_s", "", "within {}"),
    ("catch_up_max", "", "up to {} run(s)"),
    ("env", "no variables", "{} variable(s)"),
    ("parameters", "no parameters", "{} parameter(s)"),
    ("user", "", "as {}"),
    ("working_dir", "", "in {}"),
    ("stdin", "", "with input"),
    ("memory_max_bytes", "any memory", "{} of memory"),
    ("cpu_max", "all cores", "{} core(s)"),
    ("processes_max", "", "{} process(es)"),
    ("max_output_bytes", "{} of output", "{} of output"),
    ("on_worker_lost", "wait for the worker", "{}"),
    ("lost_after_s", "give up after {}", "give up after {}"),
    ("description", "no description", "a description"),
    ("labels", "no labels", "{} label(s)"),
    ("starts_at", "", "from {}"),
    ("ends_at", "", "until {}"),
    ("is_enabled", "", "{}"),
];

impl Field<'_> {
    fn words(&self) -> Option<&'static (&'static str, &'static str, &'static str, &'static str)> {
        FIELDS.iter().find(|(path, ..)| *path == self.path)
    }

    pub fn label(&self) -> String {
        let made = || {
            let path = ["_s", "_ms", "_bytes"].iter().find_map(|unit| self.path.strip_suffix(unit)).unwrap_or(&self.path);
            capital(&path.replace(['_', '.'], " "))
        };
        self.words().map_or_else(made, |(_, label, ..)| (*label).to_owned())
    }

    /// The text of the empty field.
    pub fn placeholder(&self) -> String {
        let given = self.words().map(|(_, _, empty, _)| (*empty).to_owned()).filter(|empty| !empty.is_empty());
        given.or_else(|| text_of(self.widget, self.default())).unwrap_or_default()
    }

    pub fn hint(&self) -> String {
        let made = || self.schema["description"].as_str().unwrap_or_default().replace("null: ", "If empty: ");
        self.words().map_or_else(made, |(.., hint)| (*hint).to_owned())
    }

    /// The values that the schema lists, with their descriptions.
    pub fn options(&self) -> Vec<(&str, &str)> {
        match self.widget {
            Widget::Ticks => form::choices(&self.schema["items"]),
            _ if form::takes(self.schema, "boolean") => vec![("true", ""), ("false", "")],
            _ => form::choices(self.schema),
        }
    }

    pub fn option_label(&self, value: &str) -> String {
        match (VALUES.iter().find(|(path, known, _)| *path == self.path && *known == value), value) {
            (Some((.., words)), _) => (*words).to_owned(),
            _ if self.path == "calendar" => value.to_owned(),
            (None, "true") => "Yes".to_owned(),
            (None, "false") => "No".to_owned(),
            (None, _) => capital(&value.replace('_', " ")),
        }
    }

    /// A value in a few words. Lists and pairs are counted.
    pub fn in_words(&self, value: &Value) -> String {
        let option = |value: &Value| self.option_label(&text_of(Widget::Line, value).unwrap_or_default()).to_lowercase();
        match (self.widget, value) {
            (Widget::Choice, _) => option(value),
            (Widget::Ticks, Value::Array(items)) if items.is_empty() => self.placeholder().to_lowercase(),
            (Widget::Ticks, Value::Array(items)) => items.iter().map(option).collect::<Vec<_>>().join(", "),
            (Widget::Rows, Value::Object(pairs)) => pairs.len().to_string(),
            (Widget::Lines | Widget::Links(_) | Widget::Yaml, Value::Array(items)) => items.len().to_string(),
            (Widget::Text, _) => "set".to_owned(),
            (widget, _) => text_of(widget, value).unwrap_or_else(|| "set".to_owned()),
        }
    }

    /// The words for this field in the heading of its folded section. `value` is in words, and None for the default.
    pub fn summary(&self, value: Option<String>) -> Option<String> {
        let words = SUMMARIES.iter().find(|(path, ..)| *path == self.path);
        let (pattern, value) = match (words, value) {
            (Some((_, _, pattern)), Some(value)) => (pattern, value),
            (Some((_, pattern, _)), None) => (pattern, self.placeholder()),
            (None, value) => return Some(format!("{}: {}", self.label().to_lowercase(), value?)),
        };
        let [s, es] = if value == "1" { ["", ""] } else { ["s", "es"] };
        Some(pattern.replace("(s)", s).replace("(es)", es).replace("{}", &value)).filter(|text| !text.is_empty())
    }
}
