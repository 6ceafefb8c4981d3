//! The flags for the fields of a job, generated from the schema of `JobSpec`: one for each field, with its description. The server
//! validates the values.

use std::sync::LazyLock;

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, Error, FromArgMatches};
use jiff::Zoned;
use serde_json::{Map, Value, json};

use chrono_flow_model::input::numbers::Unit;
use chrono_flow_model::input::{fields, pairs, words};
use chrono_flow_model::text::visible;
use chrono_flow_model::{Code, Edge, JobSpec, Misfit, On, form};
use chrono_flow_platform::os::compat::Old;

/// The fields of a job from the flags, as JSON.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct JobFields(pub Map<String, Value>);

struct Flag {
    /// For example `["retry", "max_attempts"]`: the nested position in the document.
    path: Vec<&'static str>,
    /// The id of the flag in clap, and its name after `--`.
    name: String,
    schema: &'static Value,
    help: String,
}

/// The form of a flag's value.
#[derive(Clone, Copy, PartialEq)]
enum Shape {
    Text,
    Number,
    Boolean,
    Pairs,
    List,
}

static FLAGS: LazyLock<Vec<Flag>> = LazyLock::new(|| {
    let mut flags = Vec::new();
    collect(JobSpec::schema(), &[], &mut flags);
    flags
});

const DISABLED: &str = "disabled";
const BODY: &str = "http-body";
const BODY_SECRET: &str = "http-body-secret";
const KIND: &str = "kind";
const PROGRAM: &str = "program";
const AFTER: &str = "after";
const NEEDS: &str = "needs";
const CALENDAR: &str = "calendar";
const BUSINESS_DAYS: &str = "business-days";
/// The flags for lists in which a comma separates nothing.
const WHOLE_VALUES: &[&str] = &["exec", "container-arg"];
/// The flags for lists that need more help than their schema has, with their values and their help. An empty value is an empty list.
const TIES: &[(&str, &str, &str)] = &[
    (
        AFTER,
        "JOB[:ON]",
        "Run after this job, instead of by a schedule. ON is success (default), failure, done, flow_failure or flow_end. Repeatable. '': none.",
    ),
    (
        NEEDS,
        "JOB=due|DURATION",
        "Wait for a job: import=due for its work up to this due time, import=24h for a recent success. Repeatable. '': none.",
    ),
    ("lock", "LOCK", "A run waits until it gets this lock. `chrono-flow lock set` creates one. Repeatable. '': none."),
    (BUSINESS_DAYS, "DAYS", "Run only on these working days of the month, as in 1,3,-1, where -1 is the last. '': on all days."),
];

fn collect(schema: &'static Value, parents: &[&'static str], flags: &mut Vec<Flag>) {
    // The name is a positional argument.
    for (name, schema) in form::properties(schema).filter(|(name, _)| !(parents.is_empty() && *name == "name")) {
        let path: Vec<&str> = parents.iter().copied().chain([name]).collect();
        if schema["properties"].is_object() && !form::takes_secret(schema) {
            collect(schema, &path, flags);
        } else {
            flags.push(Flag { name: flag_name(&path, schema), help: help(schema), path, schema });
        }
    }
}

/// `retry.max_attempts` becomes `--retry-max-attempts`, `is_enabled` becomes `--enabled`, and each label is a separate `--label`.
fn flag_name(path: &[&str], schema: &Value) -> String {
    let name = path.join("-").replace('_', "-");
    let name = name.strip_prefix("is-").unwrap_or(&name);
    let is_plural = matches!(shape(schema), Shape::Pairs | Shape::List) && !name.ends_with("us") && ![NEEDS, BUSINESS_DAYS].contains(&name);
    if is_plural { name.strip_suffix('s').unwrap_or(name).to_owned() } else { name.to_owned() }
}

fn shape(schema: &Value) -> Shape {
    let shapes = [
        ("string", Shape::Text),
        ("integer", Shape::Number),
        ("boolean", Shape::Boolean),
        ("object", Shape::Pairs),
        ("array", Shape::List),
    ];
    shapes.iter().find(|(kind, _)| form::takes(schema, kind)).map_or(Shape::Text, |(_, shape)| *shape)
}

fn help(schema: &Value) -> String {
    let mut help = schema["description"].as_str().unwrap_or_default().replace('\n', " ");
    let choices: Vec<&str> = form::choices(schema).into_iter().map(|(name, _)| name).collect();
    if !choices.is_empty() {
        help += &format!(" [{}]", choices.join(", "));
    }
    match &schema["default"] {
        _ if help.contains("Default") || help.contains("Without it") => {}
        Value::Number(number) => help += &format!(" [default: {number}]"),
        Value::String(text) if !text.is_empty() => help += &format!(" [default: {text}]"),
        _ => {}
    }
    if matches!(shape(schema), Shape::Pairs | Shape::List) {
        help += " Repeatable.";
    }
    help
}

fn argument(flag: &'static Flag) -> Arg {
    let shape = shape(flag.schema);
    let last = flag.path.last().copied().unwrap_or_default();
    let value = match shape {
        Shape::Pairs => "NAME=VALUE",
        Shape::Boolean => "BOOL",
        Shape::Number if last.ends_with("_s") => "DURATION",
        Shape::Number if last.ends_with("_bytes") => "SIZE",
        Shape::Number => "N",
        Shape::List => "VALUE",
        Shape::Text if flag.schema["format"] == "date-time" => "TIME",
        Shape::Text if last == CALENDAR => "CALENDAR",
        Shape::Text => "TEXT",
    };
    let argument = Arg::new(&*flag.name).long(&*flag.name).value_name(value).help(&*flag.help).allow_hyphen_values(shape != Shape::Boolean);
    let argument = match TIES.iter().find(|(name, ..)| *name == flag.name) {
        Some((_, value, help)) => argument.value_name(*value).help(*help),
        None => argument.visible_aliases(flag.name.strip_prefix("fan-out-")),
    };
    match shape {
        Shape::Pairs | Shape::List => argument.action(ArgAction::Append),
        Shape::Boolean => argument.num_args(0..=1).require_equals(true).default_missing_value("true"),
        Shape::Text | Shape::Number => argument,
    }
}

impl Args for JobFields {
    fn augment_args(command: Command) -> Command {
        let disabled = Arg::new(DISABLED)
            .long(DISABLED)
            .action(ArgAction::SetTrue)
            .conflicts_with("enabled")
            .help("Create or leave the job paused, like --enabled=false.");
        let program = Arg::new(PROGRAM).last(true).num_args(1..).value_name("PROGRAM").conflicts_with("exec");
        let program = program.help("The program to run and its arguments, without a shell. Example: -- rsync -a /data backup:");
        let kind = Arg::new(KIND).long(KIND).value_name("KIND");
        let kind = kind.help("Check that the job is of this kind: shell, exec or http. The other flags decide the kind.");
        let body = Arg::new(BODY_SECRET).long(BODY_SECRET).value_name("NAME").conflicts_with(BODY);
        let body = body.help("Read the body of the request from this secret. --http-body is always sent as you type it.");
        command.args(FLAGS.iter().map(argument)).arg(body).arg(kind).arg(disabled).arg(program)
    }

    fn augment_args_for_update(command: Command) -> Command {
        JobFields::augment_args(command)
    }
}

impl FromArgMatches for JobFields {
    fn from_arg_matches(matches: &ArgMatches) -> Result<JobFields, Error> {
        let mut fields = Map::new();
        for flag in FLAGS.iter().filter(|flag| matches.value_source(&flag.name) == Some(ValueSource::CommandLine)) {
            let texts: Vec<&String> = matches.get_many(&flag.name).into_iter().flatten().collect();
            let given = match (shape(flag.schema), texts.as_slice()) {
                (Shape::Pairs, texts) => {
                    let pairs: Result<Vec<_>, _> = texts.iter().map(|text| pairs_of(flag, text)).collect();
                    last_of_each(&flag.name, pairs.map_err(|found| refused(&flag.name, &found, "NAME=VALUE"))?.into_iter().flatten())
                }
                (Shape::List, texts) if TIES.iter().any(|(name, ..)| *name == flag.name) => {
                    texts.iter().flat_map(|text| words::list(text)).map(|text| tie(&flag.name, text)).collect::<Result<_, _>>()?
                }
                (Shape::List, texts) if WHOLE_VALUES.contains(&&*flag.name) || texts.iter().any(|text| text.is_empty()) => {
                    texts.iter().map(|text| text.as_str()).collect()
                }
                (Shape::List, texts) => texts.iter().flat_map(|text| words::list(text)).collect(),
                (_, [text, ..]) if flag.name == CALENDAR && text.is_empty() => Value::Null,
                // A body is often JSON, and stays as it is typed. Its secret has a flag of its own.
                (_, [text, ..]) if flag.name == BODY => text.as_str().into(),
                (_, [text, ..]) => form::value_of_text(flag.schema, text),
                (_, []) => continue,
            };
            put(&mut fields, &flag.path, given);
        }
        if let Some(name) = matches.get_one::<String>(BODY_SECRET) {
            put(&mut fields, &["http", "body"], json!({"secret": name}));
        }
        normalize(&mut fields)?;
        if let Some(kind) = matches.get_one::<String>(KIND) {
            fields.insert(KIND.into(), json!(kind));
        }
        if matches.get_flag(DISABLED) {
            fields.insert("is_enabled".into(), json!(false));
        }
        if let Some(words) = matches.get_many::<String>(PROGRAM) {
            fields.insert("exec".into(), words.cloned().collect());
        }
        Ok(JobFields(fields))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = JobFields::from_arg_matches(matches)?;
        Ok(())
    }
}

/// The pairs in one value of a flag. Warns if release 2 has read other labels from it.
fn pairs_of(flag: &Flag, text: &str) -> Result<Vec<(String, Value)>, String> {
    let is_label = flag.schema["additionalProperties"]["format"] == "label-value";
    let old = pairs::label_of_release_2(text).filter(|_| is_label);
    if let Some((name, value)) = old.filter(|_| Old::Labels.is_on()) {
        return Ok(vec![(name.to_owned(), value.into())]);
    }
    let pairs = fields::pairs_of(flag.schema, text)?;
    if old.is_some() {
        let read: Vec<String> = pairs.iter().map(|(name, value)| format!("`{name}={}`", value.as_str().unwrap_or_default())).collect();
        let text = format!("--{} `{text}` means {}. Release 2 read it as one label, with its blanks.", flag.name, read.join(" and "));
        let remedy = format!("Repeat the flag for each label, or set {} for the old meaning.", Old::Labels.setting());
        eprintln!("warning: {}", visible(&Code::LabelsDiffer.warn(text, remedy).to_string()));
    }
    Ok(pairs)
}

/// An entry of `after`, `needs` or `locks`. Names can contain `:` and `=`, so only the last one counts.
fn tie(flag: &str, text: &str) -> Result<Value, Error> {
    match flag {
        AFTER => {
            let edge =
                text.rsplit_once(':').and_then(|(job, on)| Some(Edge { job: job.into(), on: words::choose(on, On::ALL, On::name)? }));
            Ok(edge.map_or(json!(text), |edge| json!(edge)))
        }
        NEEDS if let Some(job) = text.strip_suffix("=due") => Ok(json!({"job": job})),
        NEEDS => {
            let need = text.rsplit_once('=').and_then(|(job, within)| Some(json!({"job": job, "within_s": Unit::Seconds.read(within)?})));
            need.ok_or_else(|| {
                refused(flag, &form::shown(&json!(text)), "JOB=DURATION, such as import=24h, or JOB=due to wait by due time")
            })
        }
        _ => Ok(json!(text)),
    }
}

/// A repeated name may be meant as "either of them". That is only a warning, because scripts repeat names to override their defaults.
fn last_of_each(flag: &str, pairs: impl Iterator<Item = (String, Value)>) -> Value {
    let mut last = Map::new();
    for (name, value) in pairs {
        if last.get(&name).is_some_and(|earlier| *earlier != value) {
            eprintln!("warning: --{flag} has several values for `{}`. Only the last one counts", visible(&name));
        }
        last.insert(name, value);
    }
    last.into()
}

fn put(fields: &mut Map<String, Value>, path: &[&str], value: Value) {
    match path {
        [name] => drop(fields.insert((*name).to_owned(), value)),
        [name, rest @ ..] => {
            if let Value::Object(inner) = fields.entry(*name).or_insert_with(|| Value::Object(Map::new())) {
                put(inner, rest, value);
            }
        }
        [] => {}
    }
}

fn refused(flag: &str, found: &str, allowed: &str) -> Error {
    Error::raw(clap::error::ErrorKind::ValueValidation, format!("--{flag}: found {found}; allowed: {allowed}\n"))
}

/// Converts durations, times and so on here, because only the client knows the time zone of its user, and older servers can't.
fn normalize(typed: &mut Map<String, Value>) -> Result<(), Error> {
    if let Err(Misfit::Value { path, found, allowed }) = fields::normalize(JobSpec::schema(), typed, &Zoned::now()) {
        let flag = FLAGS.iter().find(|flag| flag.path.join(".") == path);
        return Err(refused(flag.map_or(&path, |flag| &flag.name), &found, &allowed));
    }
    for flag in FLAGS.iter() {
        let value = flag.path[1..].iter().fold(typed.get(flag.path[0]), |value, name| value?.get(name));
        if let Some(value) = value.filter(|value| !form::has_type(flag.schema, value)) {
            return Err(refused(&flag.name, &form::shown(value), &form::allowed(flag.schema)));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &[&str]) -> Value {
        let command = JobFields::augment_args(Command::new("test"));
        let matches = command.try_get_matches_from(["test"].iter().chain(line)).unwrap();
        Value::Object(JobFields::from_arg_matches(&matches).unwrap().0)
    }

    #[test]
    fn flags_become_their_fields_and_nothing_else() {
        assert_eq!(read(&[]), json!({}));
        let line =
            ["--disabled", "--env", "A=1=2", "--env", "B=", "--retry-max-attempts", "3", "--timeout-s", "9", "--success-exit-code", "3"];
        let fields = json!({
            "env": {"A": "1=2", "B": ""}, "timeout_s": 9, "success_exit_codes": [3], "retry": {"max_attempts": 3}, "is_enabled": false,
        });
        assert_eq!(read(&line), fields);
        assert_eq!(read(&["--enabled"]), json!({"is_enabled": true}));
        assert_eq!(
            read(&["--http-url", "http://a", "--http-header", "X=1", "--http-expect-status", "204", "--http-follow-redirects"]),
            json!({
                "http": {"url": "http://a", "headers": {"X": "1"}, "expect_status": [204], "follow_redirects": true},
            })
        );
        assert_eq!(read(&["--", "rsync", "-a", "x", "y"]), json!({"exec": ["rsync", "-a", "x", "y"]}));
    }

    #[test]
    fn a_value_of_another_type_is_refused_with_what_is_allowed() {
        let command = JobFields::augment_args(Command::new("test"));
        let matches = command.try_get_matches_from(["test", "--timeout-s", "soon"]).unwrap();
        let refused = JobFields::from_arg_matches(&matches).unwrap_err().to_string();
        assert!(refused.contains("--timeout-s: found the text `soon`; allowed: a whole number from 1 to 31622400"), "{refused}");
    }

    #[test]
    fn every_field_has_a_flag_of_its_own_with_a_description() {
        for (index, flag) in FLAGS.iter().enumerate() {
            assert!(flag.help.len() > 10, "{}", flag.name);
            assert!(!FLAGS[..index].iter().any(|other| other.name == flag.name), "{}", flag.name);
        }
    }
}
