//! `chrono-flow access …`

use serde_json::{Map, Value, json};

use crate::cli::client::AccessCommand;
use crate::client::api::{Api, Ask, encode};
use crate::client::failure::Failure;
use crate::client::screen::{Screen, text};
use crate::client::{Outcome, job_fields};

use super::tokens;

pub fn run(api: &Api, screen: &Screen, command: AccessCommand) -> Outcome {
    match command {
        AccessCommand::List => {
            let answer = api.get("/access")?;
            if screen.is_json() {
                screen.json(&answer.text)?;
                return Ok(0);
            }
            let row = |rule: &Value| vec![text(&rule["name"]), about(rule), tokens::grants(&rule["grants"])];
            let rules = answer.json()?;
            screen.table(&["NAME", "WHO", "ROLES"], rules.as_array().into_iter().flatten().map(row).collect())?;
            Ok(0)
        }
        AccessCommand::Set { name, group, person, claims, issuer, role, folders, file } => {
            let mut rule = file.map(|file| job_fields::read_file(&file)).transpose()?.unwrap_or_default();
            let texts = [("group", group), ("person", person), ("issuer", issuer)];
            rule.extend(texts.into_iter().filter_map(|(field, text)| Some((field.to_owned(), json!(text?)))));
            if !claims.is_empty() {
                rule.insert("claims".to_owned(), Value::Object(claims.iter().map(|claim| pair(claim)).collect::<Result<Map<_, _>, _>>()?));
            }
            rule.extend(role.map(|role| ("grants".to_owned(), json!(tokens::granted(role, &folders)))));
            rule.insert("name".to_owned(), json!(name));
            let answer = api.call(&Ask::send("PUT", format!("/access/{}", encode(&name)), Some(Value::Object(rule))).repeatable())?;
            if screen.is_json() {
                screen.json(&answer.text)?;
                return Ok(0);
            }
            let rule = answer.json()?;
            screen.line(format_args!("access rule {name}: {} gets {}", about(&rule), tokens::grants(&rule["grants"])))?;
            Ok(0)
        }
        AccessCommand::Delete { rules } => {
            for name in rules {
                api.delete(format!("/access/{}", encode(&name)), "no_such_rule")?;
                if !screen.is_json() {
                    screen.line(format_args!("access rule {name} is deleted"))?;
                }
            }
            Ok(0)
        }
    }
}

fn pair(claim: &str) -> Result<(String, Value), Failure> {
    let (name, value) = claim.split_once('=').ok_or_else(|| Failure::Usage(format!("--claim is `{claim}`; allowed: CLAIM=VALUE")))?;
    Ok((name.to_owned(), json!(value)))
}

/// For example `group billing, repository=kranich/billing from https://…`.
fn about(rule: &Value) -> String {
    let field = |name: &str| rule[name].as_str().map(|value| format!("{name} {value}"));
    let claims = rule["claims"].as_object().into_iter().flatten().map(|(claim, value)| format!("{claim}={}", text(value)));
    let all: Vec<String> = field("group").into_iter().chain(field("person")).chain(claims).collect();
    let issuer = rule["issuer"].as_str().map(|issuer| format!(" from {issuer}")).unwrap_or_default();
    all.join(", ") + &issuer
}
