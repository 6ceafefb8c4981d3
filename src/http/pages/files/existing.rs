//! Reads the objects that the caller may see, in the form of the API.

use std::collections::HashSet;

use serde_json::{Value, json};

use crate::documents::existing::{self, There};
use crate::documents::fields::size;
use crate::documents::kinds::{KINDS, Kind};
use crate::http::api::targets;
use crate::http::context::Context;
use crate::http::message::problem::Problem;
use crate::model::input::tree::Document;
use crate::model::limits::PAGE_BYTES_MAX;
use crate::model::{Job, Role};
use crate::views::fields::fields;
use crate::views::summaries::JobSummary;

/// Whether the caller is an editor on all folders that it can see.
pub fn sees_secrets(context: &Context) -> bool {
    context.caller.rights.clone().into_grants().iter().all(|grant| grant.role >= Role::Editor)
}

/// A job with the fields of the server that a plan needs.
pub fn job(job: &Job) -> Value {
    let mut thing = json!(job.spec);
    let [id, revision, created_at] = fields!(JobSummary, id, revision, created_at);
    (thing[id], thing[revision], thing[created_at]) = (json!(job.id), json!(job.revision), json!(job.created_at));
    thing
}

/// The objects of a kind other than jobs, and of the folders those that `is_wanted`. None if the caller may not read this kind.
pub async fn settings(context: &Context, kind: &Kind, is_wanted: impl Fn(&str) -> bool) -> Result<Option<Vec<Value>>, Problem> {
    let (engine, has) = (&context.engine, |role| context.caller.check(role).is_ok());
    Ok(Some(match kind.key {
        "folder" => engine.folders().await?.iter().filter(|folder| is_wanted(&folder.path)).map(|folder| json!(folder)).collect(),
        "target" if has(Role::Editor) => targets::views(context).iter().map(|target| json!(target)).collect(),
        "notifications" if has(Role::Editor) => vec![json!(engine.notifications().announcements.without_secrets())],
        "access" if has(Role::Admin) => engine.access_rules().await?.iter().map(|rule| json!(rule)).collect(),
        _ => return Ok(None),
    }))
}

/// Reads the existing objects for the documents.
pub async fn look_up(context: &Context, documents: &[Document]) -> Result<There, Problem> {
    let (mut there, mut bytes) = (There::new(), 0);
    for kind in KINDS {
        let (mut things, mut names) = (Vec::new(), HashSet::new());
        for name in existing::names(documents, kind) {
            if !kind.is_job() {
                names.insert(context.engine.folder_meant(&name).await);
            } else if let Some(found) = context.engine.job_named(&context.engine.job_meant(&name).await) {
                let thing = job(&found);
                bytes += thing.as_object().map_or(0, size);
                if bytes > PAGE_BYTES_MAX {
                    let why = format!(
                        "the jobs with these names have more than {PAGE_BYTES_MAX} bytes. Split the text, or use `chrono-flow apply`"
                    );
                    return Err(Problem::unprocessable("invalid_value", why));
                }
                things.push(thing);
                tokio::task::coop::consume_budget().await;
            }
        }
        if !names.is_empty() {
            things = settings(context, kind, |path| names.contains(path)).await?.unwrap_or_default();
        }
        things.into_iter().for_each(|thing| existing::add(&mut there, kind, thing));
    }
    Ok(there)
}
