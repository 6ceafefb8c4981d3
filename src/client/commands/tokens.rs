//! `chrono-flow token …` and `chrono-flow whoami`

use serde_json::json;

use crate::api::{Api, Ask};
use crate::cli::TokenCommand;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, listed, note, or_empty};
use crate::times;
use chrono_flow_api::parameters::{CASCADE, MADE_BY};
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::rights::{NewToken, TokenView, WhoAmI};
use chrono_flow_api::views::summaries::GrantSummary;
use chrono_flow_model::rights::grant::place_in_words;
use chrono_flow_model::text::alike::meant;
use chrono_flow_model::{ErrorCode, Grant, Role};

type Token = TokenView<GrantSummary>;

pub fn run(api: &Api, screen: &Screen, command: TokenCommand) -> Outcome {
    match command {
        TokenCommand::List => {
            let row = |token: Token| {
                let name = format!("{}{}", token.name, if is_session(&token) { " (browser)" } else { "" });
                vec![token.id, name, grants(&token.grants), screen.when(token.expires_at), token.made_by.into()]
            };
            api.get("/tokens")?.show_table(screen, &["ID", "NAME", "ROLES", "EXPIRES", "CREATED BY"], row)
        }
        TokenCommand::Create { name, role, folders, jobs, expires } => {
            let expires_at = expires.map(|text| times::ahead(&text, screen.now)).transpose()?;
            let wish = NewToken { name: name.into(), grants: granted(role, &folders, &jobs), expires_at };
            api.call(&Ask::send("POST", "/tokens", Some(json!(wish))))?.warned().show(screen, |token: Token| {
                // The only text on standard output, so that scripts can use it.
                screen.line(or_empty(token.token))?;
                screen.flush()?;
                note(format_args!("This token is shown only once. It expires at {}.", screen.when(token.expires_at)));
                if role == Role::Admin && !token.makers.is_empty() {
                    note("A token with the role `admin` expires no later than the token that has created it.");
                }
                Ok(())
            })
        }
        TokenCommand::Revoke { tokens, person, cascade } => {
            if let Some(person) = person {
                revoke(
                    api,
                    screen,
                    ("/sessions", ErrorCode::NoSuchSession),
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
                    gone.extend(revoke(api, screen, ("/tokens", ErrorCode::NoSuchToken), &id, cascade, &format!("token {id} is revoked"))?);
                }
            }
            Ok(0)
        }
    }
}

/// Revokes a token or the sessions of a person, and offers to revoke the tokens that they have created. Returns the ids of those, if they
/// are revoked too.
fn revoke(
    api: &Api,
    screen: &Screen,
    (list, gone): (&str, ErrorCode),
    key: &str,
    cascade: bool,
    done: &str,
) -> Result<Vec<String>, Failure> {
    let made: Vec<Token> = match api.get(format!("/tokens?{MADE_BY}={}", encode(key))) {
        // Release 2 does not know the parameter.
        Err(failure) if failure.is(ErrorCode::UnknownParameter) && !cascade => Vec::new(),
        answer => answer?.read()?,
    };
    let (ending, made): (Vec<Token>, Vec<Token>) = made.into_iter().partition(|token| token.ends_with.iter().any(|it| it == key));
    let ids: Vec<String> = made.iter().map(|token| token.id.clone()).collect();
    let is_offered = !cascade && !made.is_empty();
    if is_offered {
        note(format_args!("note: {key} has created these tokens, directly or through each other:"));
        for token in made {
            note(format_args!("  {} {}: {}", token.id, token.name, grants(&token.grants)));
        }
    }
    let cascade = cascade || is_offered && screen.asks_terminal() && screen.ask_terminal("Revoke them too?");
    let query = if cascade { format!("?{CASCADE}=true") } else { String::new() };
    api.delete(format!("{list}/{}{query}", encode(key)), gone)?;
    if is_offered && !cascade {
        note(format_args!("They still work. To revoke them: chrono-flow token revoke --cascade {}", ids.join(" ")));
    }
    let revoked = Vec::from_iter(ending.into_iter().map(|token| token.id).chain(ids.into_iter().filter(|_| cascade)));
    if !screen.is_json() {
        screen.line(done)?;
        revoked.iter().try_for_each(|id| screen.line(format_args!("token {id} is revoked")))?;
    }
    Ok(revoked)
}

/// Finds a token by its id or by its name. Browser sessions have only ids.
fn id_of(api: &Api, typed: &str) -> Result<String, Failure> {
    let tokens: Vec<Token> = api.get("/tokens")?.read()?;
    let named = tokens.iter().filter(|token| !is_session(token));
    let name = meant(typed, named.clone().map(|token| &*token.name));
    let ids: Vec<String> = named.filter(|token| *token.name == *name).map(|token| token.id.clone()).collect();
    match &ids[..] {
        _ if tokens.iter().any(|token| token.id == typed) => Ok(typed.to_owned()),
        [] => Ok(typed.to_owned()),
        [id] => Ok(id.clone()),
        _ => Err(Failure::Failed(format!("several tokens have the name `{typed}`. Use one of their ids: {}", ids.join(", ")))),
    }
}

fn is_session(token: &Token) -> bool {
    token.session_of.is_some() || token.subject.is_some()
}

pub fn whoami(api: &Api, screen: &Screen) -> Outcome {
    api.get("/whoami")?.show(screen, |who: WhoAmI<GrantSummary>| {
        screen.details(&[
            ("name", who.name.into()),
            ("roles", grants(&who.grants)),
            ("token", or_empty(who.token_id)),
            ("expires", screen.when(who.expires_at)),
        ])
    })
}

/// The role on each of these folders and jobs, or on everything.
pub fn granted(role: Role, folders: &[String], jobs: &[String]) -> Vec<Grant> {
    let on_folders = folders.iter().map(|folder| Grant::on_folder(role, Some(folder)));
    let grants = Vec::from_iter(on_folders.chain(jobs.iter().map(|job| Grant::on_job_named(role, job))));
    if grants.is_empty() { vec![Grant::on_folder(role, None)] } else { grants }
}

/// For example `editor on billing, viewer on everything`.
pub fn grants(grants: &[GrantSummary]) -> String {
    listed(grants.iter().map(|grant| format!("{} on {}", grant.role, place_in_words(grant.folder.as_deref()))))
}
