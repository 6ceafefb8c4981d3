//! Reads the existing objects and the settings from the server.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::client::api::{Api, Ask};
use crate::client::failure::Failure;
use crate::client::{job_fields, many};
use crate::model::input::tree::Document;
use crate::model::notifications::target::HIDDEN;
use crate::model::{Folder, JobSpec, Role};
use crate::views::escape::encode;
use crate::views::fields::field;
use crate::views::jobs::{Next, Preview};
use crate::views::open::Open;
use crate::views::rights::WhoAmI;
use crate::views::summaries::GrantSummary;
use crate::views::targets::{CompareSecrets, SameSecrets};

use super::kinds::{KINDS, Kind};
use super::names::There;

/// Up to this number, jobs are looked up by name. If there are more, all jobs are listed.
const LOOK_UPS_MAX: usize = 200;

/// Reads the existing objects for the documents. With pruning, reads all jobs.
pub fn look_up(api: &Api, documents: &[Document], is_pruning: bool) -> Result<There, Failure> {
    let mut there = There::new();
    for kind in KINDS {
        let own = documents.iter().filter(|document| std::ptr::eq(Kind::of(&document.fields), kind));
        let names: Vec<Cow<str>> = own.filter_map(|document| kind.name_in(&document.fields).ok()).collect();
        if names.is_empty() && !(is_pruning && kind.is_job()) {
            continue;
        }
        let mut add = |mut thing: Value| {
            if let Some(job) = thing.as_object_mut().filter(|_| kind.is_job()) {
                job_fields::shorten(job, kind.schema());
            }
            there.insert((kind.key, kind.name_of(&thing).to_owned()), thing);
        };
        // Only the list shows whether a name exists in another Unicode form.
        if kind.is_job() && !is_pruning && names.len() <= LOOK_UPS_MAX && names.iter().all(|name| name.is_ascii()) {
            let mut failure = None;
            let read = |api: &Api, name: &Cow<str>| api.get(kind.path(name))?.read();
            many::each(api, &names, read, |_, outcome| match outcome {
                Ok(job) => add(job),
                Err(absent) if absent.is("no_such_job") => {}
                Err(other) => failure = Some(other),
            });
            failure.map_or(Ok(()), Err)?;
        } else {
            list(api, kind, None, &mut add)?;
        }
    }
    Ok(there)
}

/// Reads all objects of a kind, or those in a folder.
pub fn list(api: &Api, kind: &Kind, folder: Option<&str>, mut take: impl FnMut(Value)) -> Result<(), Failure> {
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

/// Replaces secrets that the server already has by `***`, which stands for the stored ones. Nobody can read them, so the server compares.
pub fn hide_known_secrets(api: &Api, documents: &mut [Document], there: &There) {
    for Document { fields, .. } in documents {
        let kind = Kind::of(fields);
        let is_secret = |(name, value): &(&String, &Value)| kind.schema()["properties"][name]["x-write-only"] == true && **value != HIDDEN;
        let texts = fields.iter().filter(is_secret).filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned())));
        let secrets: BTreeMap<String, String> = texts.collect();
        let Some(name) = kind.name_in(fields).ok().filter(|_| !secrets.is_empty()).map(Cow::into_owned) else { continue };
        if !there.contains_key(&(kind.key, name.clone())) {
            continue;
        }
        let question = CompareSecrets { target: (!kind.is_setting).then_some(name), secrets };
        // If the server is older or refuses, the secrets count as changed.
        let answer = api.call(&Ask::send("POST", "/notifications/compare", Some(json!(question))).repeatable());
        let SameSecrets { same } = answer.and_then(|answer| answer.read()).unwrap_or_default();
        fields.extend(same.into_iter().map(|name| (name, HIDDEN.into())));
    }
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
