//! `chrono-flow restore`

use std::fs::File;
use std::io::Seek;
use std::path::Path;

use anyhow::{Context, Result};
use serde_json::json;

use crate::cli::client::Restore;
use crate::config::{DATABASE_PASSWORD_VARIABLE, DATABASE_URL_VARIABLE, Secrets};
use crate::restore::{Destination, Options, Verified};
use crate::variables::value_of;
use chrono_flow_api::backup::Unfinished;
use chrono_flow_client::backup::summary;
use chrono_flow_client::failure::{Failure, Outcome};
use chrono_flow_client::progress::Progress;
use chrono_flow_client::screen::{Screen, listed, warn};
use chrono_flow_model::text::shell::flag;
use chrono_flow_platform::os::privacy;

const ABOUT_TIMERS: &str = "timers that were deleted or replaced after the backup may be back, and later ones are missing. Its timers and \
    deliveries that are due before jobs run again don't start, and are listed as unknown. This lists them, and says how to run \
    those that the original has not run: chrono-flow repair JOB --all";
const ABOUT_HOOKS: &str = "deliveries that came after the backup are forgotten. If their senders repeat them, they run again";
const ABOUT_CHANGES: &str = "All changes since the backup are lost: a job that was deleted or paused since then runs again, and \
    CHRONO_FLOW_LAST_SUCCESS_AT goes back.";

pub fn run(screen: &Screen, command: &Restore) -> Outcome {
    privacy::begin();
    let destination = destination(command)?;
    let (backup, place) = restore(command, destination.as_ref())
        .map_err(|error| Failure::Failed(format!("can't restore {}: {error:#}", command.file.display())))?;
    let unopened = |what| format!("the seal of {what} is not valid, so the server leaves it out");
    warn(&backup.unopened.iter().map(unopened).collect::<Vec<_>>());
    if backup.contents.timers > 0 {
        warn(&[ABOUT_TIMERS.to_owned()]);
    }
    if !backup.credentials.hooks.is_empty() {
        warn(&[ABOUT_HOOKS.to_owned()]);
    }
    warn(backup.pauses.warning().as_slice());
    warn(&Vec::from_iter(backup.head.unfinished.iter().map(about_unfinished)));
    if screen.is_json() {
        return screen.json(&as_json(command, &backup)).map(|()| 0);
    }
    summary::show(screen, &backup.head, &backup.contents)?;
    show_credentials(screen, &backup, command.without_credentials)?;
    let path = |name, path: &Path| flag(name, &path.to_string_lossy());
    screen.line(match &destination {
        None => "The backup is whole. Nothing was written.".to_owned(),
        Some(_) if command.dry_run => format!("The backup is whole, and {place} is empty. Nothing was written."),
        Some(Destination::DataDir(dir)) => format!("Restored into {place}. Start the server with {}", path("--data-dir", dir)),
        Some(Destination::Database { secret_file, .. }) => format!(
            "Restored into {place}. Start the controllers with empty data directories, and with {}",
            path("--cluster-secret-file", secret_file)
        ),
    })?;
    if command.data_dir.is_some() && !command.dry_run && !command.without_credentials && !backup.credentials.workers.is_empty() {
        screen.line("For its workers, it also needs --rpc-listen, at an address that they know.")?;
    }
    if !command.dry_run {
        screen.line(ABOUT_CHANGES)?;
    }
    match (command.dry_run, command.resume) {
        (true, _) => {}
        (false, true) => screen.line("Jobs run as soon as it starts, so stop the original first.")?,
        (false, false) => screen.line("It starts on hold, and runs nothing. When the original is stopped: chrono-flow cluster resume")?,
    }
    Ok(0)
}

fn about_unfinished(work: &Unfinished) -> String {
    match work {
        Unfinished::Backfill { job, from, until, only, failed } => format!(
            "a backfill of `{job}` was open at the backup, and does not go on. {failed} of its times had failed: see `job history`. Its \
             rest is --from {from} --until {until} --only {}. This copy can't know which of those the original has run since, so check \
             their work first, or they run twice",
            json!(only).as_str().unwrap_or_default()
        ),
        Unfinished::Messages { target, count } => format!(
            "the target `{target}` had messages waiting at the backup ({count}). Failed and missed jobs are reported again, but \
             recoveries are not: close those incidents by hand"
        ),
    }
}

fn destination(command: &Restore) -> Result<Option<Destination>, Failure> {
    let Some(secret_file) = command.cluster_secret_file.clone() else { return Ok(command.data_dir.clone().map(Destination::DataDir)) };
    let [database_url, database_password] = [DATABASE_URL_VARIABLE, DATABASE_PASSWORD_VARIABLE].map(value_of);
    let settings = command.database.clone().config(Secrets { database_url, database_password, ..Secrets::default() });
    let settings = settings.map_err(Failure::Usage)?;
    warn(&settings.warnings());
    Ok(Some(Destination::Database { settings, secret_file }))
}

/// Also returns the name of the destination.
fn restore(command: &Restore, destination: Option<&Destination>) -> Result<(Verified, String)> {
    let mut file = File::open(if command.file == Path::new("-") { Path::new("/dev/stdin") } else { &command.file })?;
    if !command.dry_run {
        file.rewind().ok().context("a restore reads the backup twice, so it can't come from a pipe. Save it as a file first")?;
    }
    let progress = Progress::waiting("checking");
    let backup = Verified::read(&file, |contents| progress.say(&format!("checking: {contents}")))?;
    let Some(destination) = destination else { return Ok((backup, String::new())) };
    let place = destination.check(&backup.secret)?;
    if !command.dry_run {
        file.rewind()?;
        let options = Options { has_credentials: !command.without_credentials, is_on_hold: !command.resume };
        backup.restore(&file, destination, options, |contents| progress.say(&format!("restoring: {contents}")))?;
    }
    Ok((backup, place))
}

fn show_credentials(screen: &Screen, backup: &Verified, is_left_out: bool) -> Result<(), Failure> {
    let all = &backup.credentials;
    let tokens = all.tokens.iter().map(|(id, token)| {
        let kind = if token.is_session() { "session" } else { "token" };
        let roles = token.grants.iter().map(ToString::to_string);
        vec![token.name.to_string(), format!("{kind} {id}"), listed(roles), screen.when(token.expires_at)]
    });
    let invitations = all.invitations.iter().filter(|invitation| invitation.uses_left > 0).map(|invitation| {
        let uses = format!("uses left: {}", invitation.uses_left);
        vec![invitation.worker.to_string(), "invitation".to_owned(), uses, screen.when(invitation.expires_at)]
    });
    let hooks = all.hooks.iter().map(|name| vec![name.clone(), "key of a hook".to_owned(), "starts its job".to_owned(), String::new()]);
    let rows: Vec<Vec<String>> = tokens.chain(invitations).chain(hooks).collect();
    screen.line(match (rows.is_empty() && all.workers.is_empty(), is_left_out) {
        (true, _) => "The backup has no tokens and no invitations.",
        (false, true) => "These credentials are left out:",
        (false, false) => "These credentials work again, even if they were revoked after the backup:",
    })?;
    if !rows.is_empty() {
        screen.table(&["NAME", "KIND", "RIGHTS", "EXPIRES"], rows)?;
    }
    if !all.workers.is_empty() {
        screen.line(format_args!("Invited workers: {}", listed(&all.workers)))?;
    }
    screen.line("")
}

fn as_json(command: &Restore, backup: &Verified) -> String {
    let (mut result, all) = (summary::json(&backup.head, &backup.contents), &backup.credentials);
    let tokens = all.tokens.iter().map(|(id, token)| {
        json!({"id": id, "name": token.name, "grants": token.grants, "expires_at": token.expires_at, "is_session": token.is_session()})
    });
    result["tokens"] = tokens.collect();
    result["invitations"] = json!(all.invitations);
    result["workers"] = json!(all.workers);
    result["hooks"] = json!(all.hooks);
    result["unfinished"] = json!(backup.head.unfinished);
    result["has_credentials"] = json!(!command.without_credentials);
    result["is_written"] = json!(!command.dry_run);
    result["is_on_hold"] = json!(!command.resume);
    result.to_string()
}
