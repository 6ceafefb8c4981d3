//! Prints the result: documents on standard output, and everything that can't be converted on standard error.

use std::path::Path;

use crate::apply::Screenful;
use crate::cli::Format;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note};
use chrono_flow_documents::fields::MESSAGE_CHARS_MAX;
use chrono_flow_documents::import::{Import, Output, Syntax, WARNINGS_MAX, convert_and_save};
use chrono_flow_model::text::cut;
use chrono_flow_platform::os::files::name_of;

use super::templates;

pub fn print(screen: &Screen, import: Import, folder: Option<&str>, template_dir: Option<&Path>) -> Outcome {
    let syntax = if screen.format == Format::Json { Syntax::Json } else { Syntax::Yaml };
    let save = |path: &str, text: &str| template_dir.map_or(Ok(()), |dir| templates::save(&dir.join(path), text));
    let output = convert_and_save(import, folder, syntax, screen.now, save);
    let Output { text, count, failed, lost, notes, .. } = &output;
    notes.iter().for_each(|[_, source, text]| note(format_args!("{source}: {text}")));
    screen.raw(text.as_bytes())?;
    for (place, what) in lost.iter().take(WARNINGS_MAX) {
        note(cut(&format!("{place}: {what}"), MESSAGE_CHARS_MAX));
    }
    if lost.len() > WARNINGS_MAX {
        note(format_args!("note: more warnings: {}. They are comments at the end of the output as YAML", lost.len() - WARNINGS_MAX));
    }
    let mut errors = Screenful::default();
    for (place, why) in failed.iter().filter(|_| errors.admits()) {
        screen.complain_about(&cut(place, MESSAGE_CHARS_MAX), &Failure::Failed(cut(why, MESSAGE_CHARS_MAX)));
    }
    errors.finish();
    output.advice_on_users().into_iter().for_each(note);
    if let Some(dir) = template_dir.filter(|_| *count > 0).map(name_of) {
        note(format_args!("The templates are in {dir}. Give them to workers with --containers kubernetes and a role in their namespaces."));
        note("A template opens its service account, Secrets and volumes to all editors of its folder. Without a folder: to all editors.");
    }
    let jobs = if *count == 1 { "1 job".to_owned() } else { format!("{count} jobs") };
    note(format_args!("{jobs} converted. Not converted: {}. Warnings: {}.", failed.len(), lost.len()));
    Ok(u8::from(!failed.is_empty()))
}
