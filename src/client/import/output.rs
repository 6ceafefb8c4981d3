//! Prints the result: documents on standard output, and everything that can't be converted on standard error.

use crate::apply::Screenful;
use crate::cli::Format;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note};
use chrono_flow_api::documents::fields::{MESSAGE_CHARS_MAX, cut};
use chrono_flow_api::documents::import::{Import, Output, Syntax, WARNINGS_MAX, convert};

pub fn print(screen: &Screen, import: Import, folder: Option<&str>) -> Outcome {
    let output = convert(import, folder, if screen.format == Format::Json { Syntax::Json } else { Syntax::Yaml }, screen.now);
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
    let jobs = if *count == 1 { "1 job".to_owned() } else { format!("{count} jobs") };
    note(format_args!("{jobs} converted. Not converted: {}. Warnings: {}.", failed.len(), lost.len()));
    Ok(u8::from(!failed.is_empty()))
}
