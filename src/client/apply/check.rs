//! `chrono-flow check` and `chrono-flow schema`. They need no server.

use serde_json::{Value, json};

use crate::cli::Check;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note};
use chrono_flow_documents::kinds::World;
use chrono_flow_documents::review::offline::{self, Findings};
use chrono_flow_documents::review::schema;
use chrono_flow_model::input::tree::FilePosition;
use chrono_flow_model::schedule::Schedule;
use chrono_flow_model::{Code, Warning};

use super::files;

pub fn check(screen: &Screen, command: &Check) -> Outcome {
    let schedule = Schedule::parse("@daily", Some(&command.time_zone), 0, screen.now);
    let time_zone = schedule.map_err(|error| Failure::Usage(format!("--time-zone: {error}")))?.zone_name().to_owned();
    let documents = files::read(&command.files, false)?;
    let Findings { errors, mut warnings } = offline::check(&documents, &World { now: screen.now, time_zone, sees_secrets: true });
    warnings.retain(|(_, warning)| !warning.is_among(&command.ignore));
    if screen.is_json() {
        let placed = |place: &FilePosition, mut finding: Value| {
            finding["file"] = json!(*place.file);
            finding["line"] = json!((place.line > 0).then_some(place.line));
            finding
        };
        let errors: Vec<Value> = errors.iter().map(|(place, text)| placed(place, json!({"text": text}))).collect();
        let warnings: Vec<Value> = warnings.iter().map(|(place, warning)| placed(place, json!(warning))).collect();
        screen.json(&json!({"documents": documents.read.len(), "errors": errors, "warnings": warnings}).to_string())?;
    } else {
        let mut lines: Vec<_> = errors.iter().map(|(place, text)| (place, format!("error: {text}"))).collect();
        lines.extend(warnings.iter().map(|(place, warning)| (place, format!("warning: {warning}"))));
        lines.sort_by_key(|(place, _)| (&place.file, place.line));
        // As compilers write it, so that editors and CI systems find the line.
        lines
            .iter()
            .try_for_each(|(place, text)| screen.line(format_args!("{}: {text}", FilePosition { number: 0, ..(*place).clone() })))?;
        screen.flush()?;
        note(format_args!("Documents: {}. Errors: {}. Warnings: {}.", documents.read.len(), errors.len(), warnings.len()));
    }
    Ok(u8::from(!errors.is_empty() || warnings.iter().any(|(_, warning)| fails_for(command, warning))))
}

fn fails_for(command: &Check, warning: &Warning) -> bool {
    command.strict_all || command.strict && Code::all().any(|code| code.is_strict() && warning.is(code))
}

pub fn schema(screen: &Screen) -> Outcome {
    screen.raw(format!("{:#}\n", schema::of_files()).as_bytes()).map(|()| 0)
}
