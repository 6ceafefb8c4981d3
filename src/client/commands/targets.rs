//! `chrono-flow target …`, and fields in the form `FIELD=VALUE`.

use std::path::Path;

use jiff::Zoned;
use serde_json::{Map, Value, json};

use crate::api::{Api, Ask};
use crate::cli::TargetCommand;
use crate::failure::{Failure, Outcome};
use crate::job_fields;
use crate::screen::{Screen, note, warn};
use chrono_flow_api::parameters::FORCE_TARGET;
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::fields::field;
use chrono_flow_api::views::summaries::TargetSummary;
use chrono_flow_api::views::targets::TargetView;
use chrono_flow_model::input::fields::normalize;
use chrono_flow_model::input::{pairs, words};
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::{DeliveryState, ErrorCode, Target, form};
use chrono_flow_platform::os::files;

pub fn run(api: &Api, screen: &Screen, command: TargetCommand) -> Outcome {
    match command {
        TargetCommand::List => {
            let row = |TargetView::<TargetSummary> { name, target, delivery, .. }| {
                let (waiting, dropped) = (delivery.waiting.to_string(), delivery.given_up.to_string());
                vec![name, target.kind.to_string(), waiting, trouble(screen, &delivery), target.folders.join(", "), dropped]
            };
            api.get("/targets")?.show_table(screen, &["TARGET", "KIND", "#WAITING", "TROUBLE", "ONLY FOR", "#DROPPED"], row)
        }
        TargetCommand::Set { name, fields, file } => {
            let mut target = file.as_deref().map(job_fields::read_file).transpose()?.unwrap_or_default();
            target.extend(read(&form::schema_of::<Target>(), &fields)?);
            let path = format!("/targets/{}", encode(&name));
            let old: Option<TargetSummary> = api.get(path.clone()).and_then(|answer| answer.read()).ok();
            let lost_limit = old.map(|old| old.folders).filter(|old| !old.is_empty() && !target.contains_key(field!(Target, folders)));
            let answer = api.call(&Ask::send("PUT", path, Some(Value::Object(target))).repeatable())?.warned();
            if let Some(folders) = lost_limit.filter(|_| answer.read().is_ok_and(|saved: TargetSummary| saved.folders.is_empty())) {
                warn(&[format!("all jobs may now use this target. To limit it as before, add folders={}", folders.join(","))]);
            }
            answer.show(screen, |saved: TargetView<TargetSummary>| {
                if let Some(key) = saved.signing_key {
                    // The only text on standard output, so that scripts can use it.
                    screen.line(key)?;
                    screen.flush()?;
                    note("This key signs the messages to the target. It is shown only once.");
                }
                note(format_args!("The target {name} is saved. To test it: chrono-flow target test {}", operand(&name)));
                Ok(())
            })
        }
        TargetCommand::Delete { targets, force } => {
            for name in targets {
                let query = if force { format!("?{FORCE_TARGET}=true") } else { String::new() };
                api.delete(format!("/targets/{}{query}", encode(&name)), ErrorCode::NoSuchTarget)?;
                if !screen.is_json() {
                    screen.line(format_args!("target {name} is deleted"))?;
                }
            }
            Ok(0)
        }
        TargetCommand::Test { name } => {
            api.call(&Ask::send("POST", format!("/targets/{}/test", encode(&name)), Some(json!({}))).impatient())?;
            if !screen.is_json() {
                screen.line(format_args!("target {name} has accepted the message"))?;
            }
            Ok(0)
        }
    }
}

fn trouble(screen: &Screen, delivery: &DeliveryState) -> String {
    let Some(since) = delivery.failing_since else { return String::new() };
    format!("since {}: {}", screen.when(since), delivery.trouble.as_deref().unwrap_or("only admins see the reason"))
}

/// Parses `FIELD=VALUE` by the schema of an object. `@FILE` as the value reads it from a file, so that secrets are not visible in the
/// command line.
pub fn read(schema: &Value, fields: &[String]) -> Result<Map<String, Value>, Failure> {
    let mut read = Map::new();
    for field in fields {
        let (name, typed) = pairs::pair(field).map_err(|found| Failure::Usage(format!("found {found}; allowed: FIELD=VALUE")))?;
        let schema = &schema["properties"][name];
        let text = match typed.strip_prefix('@') {
            Some(path) => files::word(Path::new(path)).map_err(|error| Failure::Failed(format!("can't read {path}: {error}")))?,
            None => typed.to_owned(),
        };
        let value = match () {
            () if form::takes(schema, "array") => words::list(&text).collect(),
            () if form::takes(schema, "object") && text.starts_with('{') => {
                serde_json::from_str(&text).map_err(|error| Failure::Usage(format!("`{name}` is not valid JSON: {error}")))?
            }
            () => text.into(),
        };
        read.insert(name.to_owned(), value);
    }
    normalize(schema, &mut read, &Zoned::now()).map_err(|misfit| Failure::Usage(misfit.to_string()))?;
    Ok(read)
}

/// The targets that start one of these jobs, each with its job. They only serve warnings, so an error gives none.
pub fn starting(api: &Api, jobs: &[&str]) -> Vec<(String, String)> {
    if jobs.is_empty() {
        return Vec::new();
    }
    let all: Vec<TargetView<Map<String, Value>>> = api.get("/targets").and_then(|list| list.read()).unwrap_or_default();
    let of_jobs = all.into_iter().filter_map(|it| Some((it.name, it.target.get(field!(Target, job))?.as_str()?.to_owned())));
    of_jobs.filter(|(_, job)| jobs.contains(&job.as_str())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_become_what_the_schema_says() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("url");
        std::fs::write(&file, "https://hooks.example.com/secret\n").unwrap();
        let typed =
            ["kind=email", &format!("url=@{}", file.display()), "to=a@b.c, d@e.f", "output_lines=5", r#"key={"secret": "k"}"#, "nope=1"];
        let fields = read(&form::schema_of::<Target>(), &typed.map(str::to_owned)).unwrap();
        let expected = json!({
            "kind": "email", "url": "https://hooks.example.com/secret", "to": ["a@b.c", "d@e.f"], "output_lines": 5, "key": {"secret": "k"},
            "nope": "1",
        });
        assert_eq!(Value::Object(fields), expected);
        assert!(read(&json!({}), &["x".to_owned()]).is_err() && read(&json!({}), &["x=@/nowhere".to_owned()]).is_err());
    }
}
