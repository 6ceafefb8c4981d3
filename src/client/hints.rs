//! Notes about filters that probably miss what the user wants. Only people get them, and a failed request gives none.

use serde::de::DeserializeOwned;

use crate::api::{Api, Ask};
use crate::cli::Format;
use crate::screen::{Screen, note, or_empty};
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::summaries::{FolderSummary, WorkerSummary};
use chrono_flow_model::form::nearest;
use chrono_flow_model::text::alike::same;

pub fn unknown_folder(api: &Api, screen: &Screen, typed: Option<&str>) {
    let Some(path) = typed.map(|typed| typed.trim_end_matches('/')).filter(|path| !path.is_empty()) else { return };
    // The list of all folders can be long.
    if read::<FolderSummary>(api, screen, format!("/folders/{}", encode(path))).is_none_or(|folder| folder.jobs == 0)
        && let Some(folders) = read::<Vec<FolderSummary>>(api, screen, "/folders".into())
    {
        unknown("folder", path, &Vec::from_iter(folders.iter().map(|folder| folder.path.as_str())));
    }
}

pub fn unknown_worker(api: &Api, screen: &Screen, typed: Option<&str>) {
    if let Some(name) = typed
        && let Some(workers) = read::<Vec<WorkerSummary>>(api, screen, "/workers".into())
    {
        unknown("worker", name, &Vec::from_iter(workers.iter().map(|worker| worker.id.0.as_str())));
    }
}

pub fn read<T: DeserializeOwned>(api: &Api, screen: &Screen, path: String) -> Option<T> {
    matches!(screen.format, Format::Table | Format::Wide).then(|| api.call(&Ask::get(path).impatient()).ok()?.read().ok())?
}

fn unknown(noun: &str, typed: &str, known: &[&str]) {
    if !known.iter().any(|name| same(name, typed)) {
        let meant = nearest(typed, known).map(|name| format!(". Did you mean `{name}`?"));
        note(format_args!("note: `{noun} list` has no `{typed}`{}", or_empty(meant)));
    }
}
