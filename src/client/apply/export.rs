//! `chrono-flow export`: prints everything that `apply` can create.

use crate::api::Api;
use crate::cli::Format;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note};
use chrono_flow_api::documents::export::{Export, Exported};

use super::existing::{list, sees_secrets};

pub fn export(api: &Api, screen: &Screen, folder: Option<&str>) -> Outcome {
    let (folder, is_json) = (folder.filter(|folder| *folder != "/"), screen.format == Format::Json);
    let mut export = Export::new(is_json, sees_secrets(&api.get("/whoami")?.read()?));
    for kind in Export::kinds(folder) {
        match list(api, kind, folder, |thing| export.add(kind, &thing, screen.now)) {
            Err(refused) if refused.is("forbidden") && !kind.is_in_folders => export.leave_out(kind),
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
