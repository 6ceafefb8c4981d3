//! Reads the existing objects and the settings from the server.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::api::{Api, Ask};
use crate::failure::Failure;
use crate::many;
use crate::screen::note;
use chrono_flow_api::parameters::{COUNT, DRY_RUN, FOLDER, OWNER_OF_TARGET, PAUSE_ORIGIN, WITH_POLICY};
use chrono_flow_api::views::calendars::{CalendarChanged, Exception};
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::fields::field;
use chrono_flow_api::views::jobs::folders::PolicyInfo;
use chrono_flow_api::views::jobs::{Next, Preview};
use chrono_flow_api::views::open::Open;
use chrono_flow_api::views::rights::WhoAmI;
use chrono_flow_api::views::summaries::{ClusterSummary, GrantSummary};
use chrono_flow_api::views::targets::{CompareSecrets, SameSecrets};
use chrono_flow_documents::calendars::effects;
use chrono_flow_documents::existing::{self, There};
use chrono_flow_documents::import::release_2;
use chrono_flow_documents::kinds::{CALENDAR, Kind};
use chrono_flow_documents::plan::{Action, Changes, Step};
use chrono_flow_documents::rehearsal::{Rehearsal, Targets};
use chrono_flow_documents::ties::linked_jobs;
use chrono_flow_model::input::tree::Document;
use chrono_flow_model::{
    Calendar, DeliveryState, ErrorCode, Folder, Grant, JobId, JobSpec, Marks, Move, Permit, Rights, SkipOrder, Target, UnixMs,
};

/// Up to this number, jobs are looked up by name. If there are more, all jobs are listed.
const LOOK_UPS_MAX: usize = 200;
/// The moves of a job are read up to this number of its runs.
const RUNS_READ: usize = 100;

/// Adds the jobs of the documents. Adds all jobs if the plan may depend on some that have no document.
pub fn add_jobs(api: &Api, documents: &[Document], there: &mut There) -> Result<(), Failure> {
    let kind = Kind::job();
    if documents.iter().any(names_other_jobs) {
        return add_all(api, kind, there);
    }
    let names = existing::names(documents, kind);
    if names.is_empty() {
        return Ok(());
    }
    // Only the list shows whether a name exists in another Unicode form.
    if names.len() > LOOK_UPS_MAX || !names.iter().all(|name| name.is_ascii()) {
        return add_all(api, kind, there);
    }
    add_jobs_by_name(api, &names, there)?;
    let is_tied = there.values().filter_map(|job| job.as_object()).any(|job| !linked_jobs(job).is_empty());
    // An earlier import may have given another name to the same line of a crontab.
    if is_tied || documents.iter().any(|document| release_2::may_exist(document, there)) {
        return add_all(api, kind, there);
    }
    Ok(())
}

/// The folder in a grant counts too, because the plan warns if it is the name of a job.
fn names_other_jobs(document: &Document) -> bool {
    !linked_jobs(&document.fields).is_empty() || existing::granted_folders(document).next().is_some()
}

fn add_jobs_by_name(api: &Api, names: &[Cow<str>], there: &mut There) -> Result<(), Failure> {
    let kind = Kind::job();
    let mut result = Ok(());
    let read = |api: &Api, name: &Cow<str>| api.get(kind.path(name))?.read();
    many::each(api, names, read, |_, outcome| match outcome {
        Ok(job) => existing::add(there, kind, job),
        Err(absent) if absent.is(ErrorCode::NoSuchJob) => {}
        Err(other) => result = Err(other),
    });
    result
}

/// Adds all objects of a kind.
pub fn add_all(api: &Api, kind: &Kind, there: &mut There) -> Result<(), Failure> {
    list(api, kind, None, |thing| existing::add(there, kind, thing))
}

/// Reads all objects of a kind, or those in a folder.
pub fn list(api: &Api, kind: &Kind, folder: Option<&str>, mut take: impl FnMut(Value)) -> Result<(), Failure> {
    if kind.is_pruned_with_jobs() {
        let things: Vec<Value> = match api.get(kind.list) {
            // An older server has no locks, calendars or hooks.
            Err(Failure::Refused(problem)) if problem.status == 404 => Vec::new(),
            answer => answer?.read()?,
        };
        let is_wanted = |it: &Value| folder.is_none_or(|folder| existing::lies_in_any_form(kind.name_of(it), folder.trim_end_matches('/')));
        things.into_iter().filter(is_wanted).for_each(take);
        return Ok(());
    }
    let query: Vec<(&str, String)> = folder.map(|folder| (FOLDER.name, folder.to_owned())).into_iter().collect();
    if !kind.is_job() {
        let path = format!("{}{}", kind.list, folder.map(|folder| format!("?{FOLDER}={}", encode(folder))).unwrap_or_default());
        let with = |parameters: &str| format!("{path}{}{parameters}", if folder.is_some() { '&' } else { '?' });
        let whole = match kind.key {
            "folder" => with(&format!("{PAUSE_ORIGIN}=true&{WITH_POLICY}=true")),
            "target" => with(&format!("{OWNER_OF_TARGET}=true")),
            _ => path.clone(),
        };
        let things = match api.get(whole) {
            Err(older) if older.is(ErrorCode::UnknownParameter) => api.get(path),
            answer => answer,
        };
        let things = things?.read()?;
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

/// Adds what only the server knows: the runs that a changed calendar loses, and the moves and skips of the first changed jobs.
pub fn add_effects(api: &Api, plan: &mut Changes, now: UnixMs) {
    for step in plan.steps.iter_mut().filter(|step| step.kind.key == CALENDAR && step.action == Action::Change) {
        let ask = Ask::send("PUT", format!("{}?{DRY_RUN}=true", step.kind.path(&step.name)), Some(step.fields.clone().into()));
        step.effects = match api.call(&ask.repeatable()).and_then(|answer| answer.read()) {
            Ok(CalendarChanged { skipped, kept, renumbered, has_more, .. }) => effects(&skipped, &kept, &renumbered, has_more),
            Err(failure) => vec![format!("The server does not say whether runs get lost: {failure}")],
        };
    }
    let mut look_ups = 0..LOOK_UPS_MAX;
    plan.heed_marks(now, |id, step| {
        (step.runs_before != step.runs_after && look_ups.next().is_some()).then(|| marks(api, id, now).ok())?
    });
}

/// Fails with an older server, which has none.
fn marks(api: &Api, job_id: JobId, now: UnixMs) -> Result<Marks, Failure> {
    let (mut marks, skips) = (Marks::default(), api.get(format!("/jobs/{job_id}/skips"))?.read::<Vec<SkipOrder>>()?);
    marks.skips.extend(skips.into_iter().map(|skip| (skip.at, skip)));
    for Exception { at, moved_to, cause, .. } in api.get(format!("/jobs/{job_id}/next?{COUNT}={RUNS_READ}"))?.read::<Next>()?.exceptions {
        if let Some(to) = moved_to.filter(|to| at.min(*to) <= now) {
            marks.add(&Move { job_id, job_name: String::new(), from: at, to, cause }.into());
        }
    }
    Ok(marks)
}

/// The policies that the caller sees, if the plan has a job. An older server has none. They only foretell what the server checks itself.
pub fn policies(api: &Api, steps: &[Step]) -> Vec<PolicyInfo> {
    let has_jobs = steps.iter().any(|step| step.kind.is_job() && step.name.contains('/'));
    if has_jobs { api.get("/policies").and_then(|answer| answer.read()).unwrap_or_default() } else { Vec::new() }
}

/// If the server is older or refuses, the secrets count as changed.
pub fn compare(api: &Api, question: &CompareSecrets) -> SameSecrets {
    let answer = api.call(&Ask::send("POST", "/notifications/compare", Some(json!(question))).repeatable());
    answer.and_then(|answer| answer.read()).unwrap_or_default()
}

/// The server's default time zone. Only requested if a job, a pause or a window may need it.
pub fn default_time_zone(api: &Api, documents: &[Document]) -> Result<String, Failure> {
    let lacks_zone = |Document { fields, .. }: &Document| {
        fields.contains_key(field!(Folder, pause))
            || fields.contains_key(field!(Calendar, windows))
            || Kind::of(fields).is_job() && fields.get(field!(JobSpec, time_zone)).is_none_or(Value::is_null)
    };
    if !documents.iter().any(lacks_zone) {
        return Ok("UTC".to_owned());
    }
    let preview = Preview { schedule: "@daily".to_owned(), count: 1, ..Preview::default() };
    let next: Next = api.call(&Ask::send("POST", "/schedules/preview", Some(json!(preview))).repeatable())?.read()?;
    Ok(next.time_zone.into())
}

/// Whether the caller is an editor on all folders that it can see.
pub fn sees_secrets(who: &WhoAmI<GrantSummary>) -> bool {
    who.grants.iter().all(|grant| matches!(grant.role, Open::Known(role) if role.permits().has(Permit::Edit)))
}

/// None if the caller has a role that this client does not know.
pub fn rights(who: &WhoAmI<GrantSummary>) -> Option<Rights> {
    let known = |grant: &GrantSummary| {
        Some(Grant { role: grant.role.known()?, folder: grant.folder.as_deref().map(Into::into), job: grant.job.clone() })
    };
    who.grants.iter().map(known).collect::<Option<_>>().map(Rights::of)
}

/// Reads what a dry run needs to answer in place of the server.
pub fn rehearsal(api: &Api, who: WhoAmI<GrantSummary>, steps: &[Step], there: &There, is_dry_run: bool) -> Result<Rehearsal, Failure> {
    let mut rehearsal = Rehearsal::new(&who.name, there);
    if steps.is_empty() {
        return Ok(rehearsal);
    }
    rehearsal.rights = rights(&who);
    // Such a token is for finding differences, and another one applies them.
    if is_dry_run && rehearsal.rights.take_if(|rights| !rights.over_any().has(Permit::Operate)).is_some() {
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
        Err(refused) if refused.is(ErrorCode::Forbidden) => Ok(None),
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
