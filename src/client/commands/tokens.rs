//! `chrono-flow token …` and `chrono-flow whoami`

use serde_json::{Value, json};

use crate::cli::client::TokenCommand;
use crate::client::api::{Api, Ask, encode};
use crate::client::failure::Failure;
use crate::client::screen::{Screen, note, text};
use crate::client::{Outcome, times};
use crate::model::Role;

pub fn run(api: &Api, screen: &Screen, command: TokenCommand) -> Outcome {
    match command {
        TokenCommand::List => {
            let answer = api.get("/tokens")?;
            if screen.is_json() {
                screen.json(&answer.text)?;
                return Ok(0);
            }
            let row = |token: &Value| {
                let name = if token["session_of"].is_null() && token["subject"].is_null() {
                    text(&token["name"])
                } else {
                    format!("{} (browser)", text(&token["name"]))
                };
                vec![text(&token["id"]), name, grants(&token["grants"]), screen.when(&token["expires_at"]), text(&token["made_by"])]
            };
            let tokens = answer.json()?;
            screen.table(&["ID", "NAME", "ROLES", "EXPIRES", "CREATED BY"], tokens.as_array().into_iter().flatten().map(row).collect())?;
            Ok(0)
        }
        TokenCommand::Create { name, role, folders, expires } => {
            let expires_at = expires.map(|text| times::ahead(&text, screen.now)).transpose()?;
            let answer = api.call(&Ask::send(
                "POST",
                "/tokens",
                Some(json!({"name": name, "grants": granted(role, &folders), "expires_at": expires_at})),
            ))?;
            if screen.is_json() {
                screen.json(&answer.text)?;
                return Ok(0);
            }
            let token = answer.json()?;
            // The only text on standard output, so that scripts can use it.
            screen.line(text(&token["token"]))?;
            screen.flush()?;
            note(format_args!("This token is shown only once. It expires at {}.", screen.when(&token["expires_at"])));
            if role == Role::Admin && token["makers"].as_array().is_some_and(|makers| !makers.is_empty()) {
                note("A token with the role `admin` expires no later than the token that has created it.");
            }
            Ok(0)
        }
        TokenCommand::Revoke { tokens, person, cascade } => {
            if let Some(person) = person {
                revoke(
                    api,
                    screen,
                    ("/sessions", "no_such_session"),
                    &person,
                    cascade,
                    &format!("{person} is signed out of all browsers"),
                )?;
            }
            // Looks up all names first, because one of these tokens may have created another.
            let ids: Vec<String> = tokens.iter().map(|typed| id_of(api, typed)).collect::<Result<_, _>>()?;
            let mut gone = Vec::new();
            for id in ids {
                if !gone.contains(&id) {
                    gone.extend(revoke(api, screen, ("/tokens", "no_such_token"), &id, cascade, &format!("token {id} is revoked"))?);
                }
            }
            Ok(0)
        }
    }
}

/// Revokes a token or the sessions of a person, and offers to revoke the tokens that they have created. Returns the ids of those, if they
/// are revoked too.
fn revoke(api: &Api, screen: &Screen, (list, gone): (&str, &str), key: &str, cascade: bool, done: &str) -> Result<Vec<String>, Failure> {
    let made = match api.get(format!("/tokens?made_by={}", encode(key))) {
        // An earlier version of the server does not know the parameter.
        Err(failure) if failure.is("unknown_parameter") && !cascade => Value::Null,
        answer => answer?.json()?,
    };
    let made = made.as_array().map_or(&[][..], Vec::as_slice);
    let ids: Vec<String> = made.iter().map(|token| text(&token["id"])).collect();
    let is_offered = !cascade && !made.is_empty();
    if is_offered {
        note(format_args!("note: {key} has created these tokens, directly or through each other:"));
        for token in made {
            note(format_args!("  {} {}: {}", text(&token["id"]), text(&token["name"]), grants(&token["grants"])));
        }
    }
    let cascade = cascade || is_offered && screen.asks_terminal() && screen.ask_terminal("Revoke them too?");
    api.delete(format!("{list}/{}{}", encode(key), if cascade { "?cascade=true" } else { "" }), gone)?;
    if is_offered && !cascade {
        note(format_args!("They still work. To revoke them: chrono-flow token revoke --cascade {}", ids.join(" ")));
    }
    let revoked = if cascade { ids } else { Vec::new() };
    if !screen.is_json() {
        screen.line(done)?;
        revoked.iter().try_for_each(|id| screen.line(format_args!("token {id} is revoked")))?;
    }
    Ok(revoked)
}

/// Finds a token by its id or by its name. Browser sessions have only ids.
fn id_of(api: &Api, typed: &str) -> Result<String, Failure> {
    let tokens = api.get("/tokens")?.json()?;
    let tokens = || tokens.as_array().into_iter().flatten();
    let has_name = |token: &&Value| token["name"] == typed && token["session_of"].is_null() && token["subject"].is_null();
    let ids: Vec<String> = tokens().filter(has_name).map(|token| text(&token["id"])).collect();
    match &ids[..] {
        _ if tokens().any(|token| token["id"] == typed) => Ok(typed.to_owned()),
        [] => Ok(typed.to_owned()),
        [id] => Ok(id.clone()),
        _ => Err(Failure::Failed(format!("several tokens have the name `{typed}`. Use one of their ids: {}", ids.join(", ")))),
    }
}

pub fn whoami(api: &Api, screen: &Screen) -> Outcome {
    let answer = api.get("/whoami")?;
    if screen.is_json() {
        screen.json(&answer.text)?;
        return Ok(0);
    }
    let who = answer.json()?;
    screen.details(&[
        ("name", text(&who["name"])),
        ("roles", grants(&who["grants"])),
        ("token", text(&who["token_id"])),
        ("expires", screen.when(&who["expires_at"])),
    ])?;
    Ok(0)
}

/// The role on each of these folders, or on everything.
pub fn granted(role: Role, folders: &[String]) -> Vec<Value> {
    let on = |folder: Option<&String>| json!({"role": role.name(), "folder": folder});
    if folders.is_empty() { vec![on(None)] } else { folders.iter().map(|folder| on(Some(folder))).collect() }
}

/// For example `editor on billing, viewer on everything`.
pub fn grants(grants: &Value) -> String {
    let one = |grant: &Value| {
        let folder = text(&grant["folder"]);
        format!("{} on {}", text(&grant["role"]), if folder.is_empty() { "everything" } else { &folder })
    };
    grants.as_array().into_iter().flatten().map(one).collect::<Vec<_>>().join(", ")
}
