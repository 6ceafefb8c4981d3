//! `chrono-flow secret …`. `prompt` asks for a value on a terminal.

mod prompt;

use std::io::{self, IsTerminal};
use std::path::Path;

use serde_json::json;

use crate::api::{Api, Ask};
use crate::cli::{Format, SecretCommand};
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note};
use chrono_flow_api::parameters::FORCE_SECRET;
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::secrets::{SecretInfo, SecretValue};
use chrono_flow_model::ErrorCode;
use chrono_flow_model::input::encoding;
use chrono_flow_model::limits::ENV_BYTES_MAX;
use chrono_flow_platform::os::files;

pub fn run(api: &Api, screen: &Screen, command: SecretCommand) -> Outcome {
    match command {
        SecretCommand::List => {
            let row = |it: SecretInfo| vec![it.path.clone(), screen.when(it.changed_at), it.changed_by.clone(), it.users_in_words()];
            api.get("/secrets")?.show_table(screen, &["SECRET", "CHANGED", "BY", "USED BY"], row)
        }
        SecretCommand::Set { path, file, exact } => {
            let address = address(&path)?;
            let value = value(file.as_deref().unwrap_or(Path::new("-")), exact)?;
            let saved = api.call(&Ask::send("PUT", address, Some(json!(SecretValue { value }))).repeatable())?.warned();
            if !path.contains('/') {
                note("note: this secret lies in no folder, so the jobs of all folders can use it");
            }
            saved.show(screen, |secret: SecretInfo| match secret.users_in_words() {
                _ if screen.format == Format::Name => screen.line(secret.path),
                users if users.is_empty() => screen.line(format_args!("secret `{}` saved; no job uses it yet", secret.path)),
                users => screen.line(format_args!("secret `{}` saved; used by {users}", secret.path)),
            })
        }
        SecretCommand::Delete { paths, force } => {
            for path in paths {
                api.delete(format!("{}?{FORCE_SECRET}={force}", address(&path)?), ErrorCode::NoSuchSecret)?;
                if !screen.is_json() {
                    screen.line(format_args!("secret `{path}` deleted"))?;
                }
            }
            Ok(0)
        }
    }
}

fn address(path: &str) -> Result<String, Failure> {
    match path {
        "" => Err(Failure::Usage("the path of the secret is empty".to_owned())),
        // It must not get into the log of a proxy.
        _ if path.rsplit('/').next().is_some_and(|name| name.contains('=')) => {
            Err(Failure::Usage("give only the path of the secret. Its value comes from standard input, or from --file".to_owned()))
        }
        path => Ok(format!("/secrets/{}", encode(path))),
    }
}

pub(super) fn value(file: &Path, is_exact: bool) -> Result<String, Failure> {
    let unreadable = |why: String| Failure::Usage(format!("can't read the value from {}: {why}", files::name_of(file)));
    let bytes = if file == Path::new("-") && io::stdin().is_terminal() { prompt::hidden() } else { files::bytes(file, ENV_BYTES_MAX) };
    let bytes = bytes.map_err(|error| unreadable(error.to_string()))?;
    let text = if is_exact {
        String::from_utf8(bytes).map_err(|_| unreadable("it is not valid UTF-8".into()))?
    } else {
        encoding::value(&bytes).map_err(|error| unreadable(error.to_string()))?
    };
    // Most often, the command before the pipe has failed.
    if text.is_empty() { Err(unreadable("it is empty, so nothing was changed".into())) } else { Ok(text) }
}
