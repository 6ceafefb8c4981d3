//! Finds the stored spelling of the names in a path or a query, which may be typed in another Unicode form.

use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::{Query, folder_path};
use chrono_flow_api::parameters::FOLDER;
use chrono_flow_model::text::alike::meant;

/// The stored spelling of the first value in a path. `pattern` is that of the route.
pub async fn path_value(context: &Context, pattern: &str, typed: &str) -> Result<String, Problem> {
    let engine = &context.engine;
    let stored: Vec<String> = match pattern.split('/').find(|segment| segment.starts_with('{')).filter(|_| !typed.is_ascii()) {
        Some("{name}") => return Ok(engine.job_meant(typed).await),
        Some("{path}") => return Ok(engine.folder_meant(typed).await),
        Some("{worker}") => {
            let invited = engine.for_workers().invitations().into_iter();
            let invited = invited.flat_map(|(invitation, joined)| joined.into_iter().map(|id| id.0).chain([invitation.worker.into()]));
            engine.for_workers().workers().into_iter().map(|worker| worker.id.0).chain(invited).collect()
        }
        Some("{rule}") => engine.for_rights().access_rules().await?.into_iter().map(|rule| rule.name.into()).collect(),
        Some("{person}") => {
            engine.for_rights().tokens().into_iter().filter(|(_, token)| token.is_session()).map(|(_, own)| own.name.into()).collect()
        }
        _ => Vec::new(),
    };
    Ok(meant(typed, stored.iter().map(String::as_str)).to_owned())
}

/// The folder in the parameter `folder`.
pub async fn folder(context: &Context, query: &Query) -> Result<Option<String>, Problem> {
    let Some(typed) = query.one(FOLDER)? else { return Ok(None) };
    Ok(Some(context.engine.folder_meant(&folder_path(typed, FOLDER.name)?).await))
}
