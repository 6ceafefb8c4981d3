//! Reads the existing objects and the settings from the server.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::client::api::{Api, Ask};
use crate::client::failure::Failure;
use crate::client::many;
use crate::client::screen::note;
use crate::documents::existing::{self, There};
use crate::documents::kinds::{KINDS, Kind, LOCK};
use crate::documents::plan::Step;
use crate::documents::rehearsal::{Rehearsal, Targets};
use crate::documents::ties::{linked_jobs, named_locks};
use crate::model::input::tree::Document;
use crate::model::{DeliveryState, Folder, Grant, JobSpec, Rights, Role, Target};
use crate::views::escape::encode;
use crate::views::fields::field;
use crate::views::jobs::{Next, Preview};
use crate::views::open::Open;
use crate::views::rights::WhoAmI;
use crate::views::summaries::{ClusterSummary, GrantSummary};
use crate::views::targets::{CompareSecrets, SameSecrets};

/// Up to this number, jobs are looked up by name. If there are more, all jobs are listed.
const LOOK_UPS_MAX: usize = 200;

/// Reads the existing objects for the documents. With pruning, reads all jobs and locks. With `after` or `needs`, reads all jobs.
pub fn look_up(api: &Api, documents: &[Document], is_pruning: bool) -> Result<There, Failure> {
    let mut there = There::new();
    let has_links = documents.iter().any(|document| !linked_jobs(&document.fields).is_empty());
    let needs_locks = is_pruning || documents.iter().any(|document| !named_locks(&document.fields).is_empty());
    for kind in KINDS {
        let names = existing::names(documents, kind);
        if names.is_empty() && !(is_pruning && kind.is_job() || needs_locks && kind.key == LOCK) {
            continue;
        }
        // Only the list shows whether a name exists in another Unicode form.
        if kind.is_job() && !is_pruning && !has_links && names.len() <= LOOK_UPS_MAX && names.iter().all(|name| name.is_ascii()) {
            let mut failure = None;
            let read = |api: &Api, name: &Cow<str>| api.get(kind.path(name))?.read();
            many::each(api, &names, read, |_, outcome| match outcome {
                Ok(job) => existing::add(&mut there, kind, job),
                Err(absent) if absent.is("no_such_job") => {}
                Err(other) => failure = Some(other),
            });
            failure.map_or(Ok(()), Err)?;
            if there.values().filter_map(|job| job.as_object()).all(|job| linked_jobs(job).is_empty()) {
                continue;
            }
        }
        list(api, kind, None, |thing| existing::add(&mut there, kind, thing))?;
    }
    Ok(there)
}

/// Reads all objects of a kind, or those in a folder.
pub fn list(api: &Api, kind: &Kind, folder: Option<&str>, mut take: impl FnMut(Value)) -> Result<(), Failure> {
    if kind.key == LOCK {
        let locks: Vec<Value> = match api.get(kind.list) {
            // An older server has no locks.
            Err(Failure::Refused(problem)) if problem.status == 404 => Vec::new(),
            answer => answer?.read()?,
        };
        let is_wanted =
            |lock: &Value| folder.is_none_or(|folder| existing::lies_in_any_form(kind.name_of(lock), folder.trim_end_matches('/')));
        locks.into_iter().filter(is_wanted).for_each(take);
        return Ok(());
    }
    let query: Vec<(&str, String)> = folder.map(|folder| ("folder", folder.to_owned())).into_iter().collect();
    if !kind.is_job() {
        let path = query.first().map_or(kind.list.to_owned(), |(name, value)| format!("{}?{name}={}", kind.list, encode(value)));
        let things = api.get(path)?.read()?;
        match things {
            Value::Array(things) => things.into_iter().for_each(take),
            only => take(only),
        }
        return Ok(());
    }
    api.pages(kind.list, &query, 0, |page| {
        page.read::<Vec<Value>>()?.into_iter().for_each(&mut take);
        Ok(())
    })?;
    Ok(())
}

/// If the server is older or refuses, the secrets count as changed.
pub fn compare(api: &Api, question: &CompareSecrets) -> SameSecrets {
    let answer = api.call(&Ask::send("POST", "/notifications/compare", Some(json!(question))).repeatable());
    answer.and_then(|answer| answer.read()).unwrap_or_default()
}

/// The server's default time zone. Only requested if a job or a pause may need it.
pub fn default_time_zone(api: &Api, documents: &[Document]) -> Result<String, Failure> {
    let lacks_zone = |Document { fields, .. }: &Document| {
        fields.contains_key(field!(Folder, pause))
            || Kind::of(fields).is_job() && fields.get(field!(JobSpec, time_zone)).is_none_or(Value::is_null)
    };
    if !documents.iter().any(lacks_zone) {
        return Ok("UTC".to_owned());
    }
    let preview = Preview { schedule: "@daily".to_owned(), time_zone: None, name: String::new(), from: None, count: 1 };
    let next: Next = api.call(&Ask::send("POST", "/schedules/preview", Some(json!(preview))).repeatable())?.read()?;
    Ok(next.time_zone.into())
}

/// Whether the caller is an editor on all folders that it can see.
pub fn sees_secrets(who: &WhoAmI<GrantSummary>) -> bool {
    who.grants.iter().all(|grant| matches!(grant.role, Open::Known(role) if role >= Role::Editor))
}

/// Reads what a dry run needs to answer in place of the server.
pub fn rehearsal(api: &Api, who: WhoAmI<GrantSummary>, steps: &[Step], there: &There) -> Result<Rehearsal, Failure> {
    let mut rehearsal = Rehearsal::new(&who.name, there);
    if steps.is_empty() {
        return Ok(rehearsal);
    }
    let known = |GrantSummary { role, folder }| match role {
        Open::Known(role) => Some(Grant { role, folder: folder.map(String::into_boxed_str) }),
        Open::Unknown(_) => None,
    };
    rehearsal.rights = who.grants.into_iter().map(known).collect::<Option<_>>().map(Rights::of);
    // Such a token is for finding differences, and another one applies them.
    if rehearsal.rights.take_if(|rights| rights.somewhere() == Some(Role::Viewer)).is_some() {
        note(format_args!("warning: {} may only read, so the server would refuse these changes", who.name));
    }
    if Rehearsal::needs_targets(steps) {
        rehearsal.targets = targets(api)?;
    }
    rehearsal.level = api.get("/cluster").and_then(|answer| answer.read()).ok().and_then(level);
    Ok(rehearsal)
}

/// The targets that the caller sees. None if it may not list them, or if one has a kind that this client does not know.
fn targets(api: &Api) -> Result<Option<Targets>, Failure> {
    let (kind, mut targets) = (Kind::of_key("target"), Vec::new());
    let read = |thing: Value| {
        let target = Target::deserialize(&kind.fields(thing.as_object()?)).ok()?;
        Some((kind.name_of(&thing).to_owned(), target, DeliveryState::default()))
    };
    match list(api, kind, None, |thing| targets.push(read(thing))) {
        Err(refused) if refused.is("forbidden") => Ok(None),
        listed => listed.map(|()| targets.into_iter().collect()),
    }
}

/// The level of a cluster. If all members support a higher one, it rises before a request gives up.
fn level(cluster: ClusterSummary) -> Option<u32> {
    let supported = cluster.members.iter().map(|member| member.level.unwrap_or(0)).min().unwrap_or(0);
    cluster.level.filter(|level| *level > 0).map(|level| level.max(supported))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_editor_on_all_of_its_folders_sees_secrets() {
        let sees = |grants: Value| sees_secrets(&serde_json::from_value(json!({"name": "a", "grants": grants})).unwrap());
        assert!(sees(json!([{"role": "admin", "folder": null}])));
        assert!(!sees(json!([{"role": "editor", "folder": "a"}, {"role": "viewer", "folder": null}])));
        assert!(!sees(json!([{"role": "newer", "folder": null}])));
    }
}
