//! `chrono-flow export`: prints everything that `apply` can create.

use serde_json::Value;

use crate::api::Api;
use crate::cli::Format;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note};
use chrono_flow_api::views::fields::field;
use chrono_flow_documents::export::{Export, Exported};
use chrono_flow_documents::kinds::HOOK;
use chrono_flow_model::hooks::HookInfo;
use chrono_flow_model::{ErrorCode, Permit};

use super::existing::{list, rights, sees_secrets};

pub fn export(api: &Api, screen: &Screen, folder: Option<&str>) -> Outcome {
    let (folder, is_json) = (folder.filter(|folder| *folder != "/"), screen.format == Format::Json);
    let who = api.get("/whoami")?.read()?;
    let mut export = Export::new(is_json, sees_secrets(&who));
    let rights = rights(&who);
    // An owner also sees the hooks of other folders that start its jobs, but could not apply them.
    let is_foreign = |hook: &Value| {
        let name = hook[field!(HookInfo, name)].as_str().unwrap_or_default();
        rights.as_ref().is_some_and(|rights| !rights.over_name(name).has(Permit::Inspect))
    };
    for kind in Export::kinds(folder) {
        let add = |thing: Value| {
            if kind.key != HOOK || !is_foreign(&thing) {
                export.add(kind, &thing, screen.now);
            }
        };
        match list(api, kind, folder, add) {
            Err(refused) if refused.is(ErrorCode::Forbidden) && !kind.is_in_folders => export.leave_out(kind),
            listed => listed?,
        }
    }
    if let Some(folder) = folder.filter(|_| export.is_empty()) {
        return Err(Failure::Failed(format!("there is no folder `{folder}`; `chrono-flow folder list` shows all folders")));
    }
    let Exported { text, notes, .. } = export.finish().map_err(Failure::Failed)?;
    if is_json { screen.json(&text) } else { screen.raw(text.as_bytes()) }?;
    notes.iter().for_each(|text| note(format_args!("note: {text}")));
    Ok(0)
}
