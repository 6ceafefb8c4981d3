//! `chrono-flow calendar …`

use crate::api::Api;
use crate::cli::CalendarCommand;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, or_empty, warn};
use crate::times;
use chrono_flow_api::parameters::CALENDAR_AT;
use chrono_flow_api::views::calendars::CalendarView;
use chrono_flow_model::ErrorCode;

use super::edit::{self, entries, path, weekdays};

pub fn run(api: &Api, screen: &Screen, command: CalendarCommand) -> Outcome {
    match command {
        CalendarCommand::List => {
            let row = |CalendarView { name, calendar, .. }| {
                let [closed, open, windows] = [calendar.closed.len(), calendar.open.len(), calendar.windows.len()].map(|it| it.to_string());
                vec![name, weekdays(&calendar), closed, open, windows, or_empty(calendar.valid_until)]
            };
            api.get("/calendars")?.show_table(screen, &["CALENDAR", "WEEKDAYS", "#CLOSED", "#OPEN", "#WINDOWS", "VALID UNTIL"], row)
        }
        CalendarCommand::Show { name, at } => {
            let query = at.map(|at| times::instant(&at, screen.now)).transpose()?.map(|at| format!("?{CALENDAR_AT}={at}"));
            api.get(path(&name)? + &or_empty(query))?.show(screen, |view| show(screen, view))
        }
        CalendarCommand::Set(command) => edit::set(api, screen, &command),
        CalendarCommand::Import(command) => edit::import(api, screen, *command),
        CalendarCommand::Delete { calendars } => {
            for name in calendars {
                api.delete(path(&name)?, ErrorCode::NoSuchCalendar)?;
                if !screen.is_json() {
                    screen.line(format_args!("calendar `{name}` deleted"))?;
                }
            }
            Ok(0)
        }
    }
}

fn show(screen: &Screen, view: CalendarView) -> Result<(), Failure> {
    warn(&view.warnings);
    let revision = format!("{}, by {}, from {}", view.revision, view.author, screen.when(view.effective_from));
    let mut details = vec![("name", view.name), ("revision", revision), ("jobs", view.jobs.unwrap_or_default().join("\n"))];
    details.extend(entries(screen, &view.calendar).map(|(field, lines)| (field, lines.join("\n"))));
    screen.details(&details)
}
