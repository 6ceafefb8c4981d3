//! `chrono-flow access …`

use serde_json::{Map, Value, json};

use crate::api::{Api, Ask};
use crate::cli::AccessCommand;
use crate::failure::{Failure, Outcome};
use crate::job_fields;
use crate::screen::{Screen, listed, or_empty};
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::fields::{field, fields};
use chrono_flow_api::views::summaries::AccessRuleSummary;
use chrono_flow_model::input::pairs;
use chrono_flow_model::{AccessRule, ErrorCode};

use super::tokens;

pub fn run(api: &Api, screen: &Screen, command: AccessCommand) -> Outcome {
    match command {
        AccessCommand::List => {
            let row = |rule: AccessRuleSummary| vec![rule.name.clone(), about(&rule), tokens::grants(&rule.grants)];
            api.get("/access")?.show_table(screen, &["NAME", "WHO", "ROLES"], row)
        }
        AccessCommand::Set { name, group, person, claims, issuer, role, folders, jobs, file } => {
            let mut rule = file.map(|file| job_fields::read_file(&file)).transpose()?.unwrap_or_default();
            let texts = fields!(AccessRule, group, person, issuer).into_iter().zip([group, person, issuer]);
            rule.extend(texts.filter_map(|(field, text)| Some((field.to_owned(), json!(text?)))));
            if !claims.is_empty() {
                rule.insert(
                    field!(AccessRule, claims).to_owned(),
                    Value::Object(claims.iter().map(|claim| pair(claim)).collect::<Result<Map<_, _>, _>>()?),
                );
            }
            rule.extend(role.map(|role| (field!(AccessRule, grants).to_owned(), json!(tokens::granted(role, &folders, &jobs)))));
            rule.insert(field!(AccessRule, name).to_owned(), json!(name));
            let answer = api.call(&Ask::send("PUT", format!("/access/{}", encode(&name)), Some(Value::Object(rule))).repeatable())?;
            answer.warned().show(screen, |rule: AccessRuleSummary| {
                screen.line(format_args!("access rule {name}: {} gets {}", about(&rule), tokens::grants(&rule.grants)))
            })
        }
        AccessCommand::Delete { rules } => {
            for name in rules {
                api.delete(format!("/access/{}", encode(&name)), ErrorCode::NoSuchRule)?;
                if !screen.is_json() {
                    screen.line(format_args!("access rule {name} is deleted"))?;
                }
            }
            Ok(0)
        }
    }
}

fn pair(claim: &str) -> Result<(String, Value), Failure> {
    let (name, value) = pairs::pair(claim).map_err(|found| Failure::Usage(format!("--claim: found {found}; allowed: CLAIM=VALUE")))?;
    Ok((name.to_owned(), json!(value)))
}

/// For example `group billing, repository=kranich/billing from https://…`.
fn about(rule: &AccessRuleSummary) -> String {
    let named = |word: &str, value: &Option<String>| value.as_ref().map(|value| format!("{word} {value}"));
    let claims = rule.claims.iter().map(|(claim, value)| format!("{claim}={value}"));
    let conditions = named("group", &rule.group).into_iter().chain(named("person", &rule.person)).chain(claims);
    listed(conditions) + &or_empty(named(" from", &rule.issuer))
}
