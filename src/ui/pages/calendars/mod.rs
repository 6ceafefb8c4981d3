//! The list of calendars, and one calendar with its forms. `year`: its days.

mod year;

use std::sync::Arc;

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{calendar_link, icon, input, mark, name, name_at, number, prose, query_value};
use chrono_flow_api::views::calendars::effects::CalendarEffects;
use chrono_flow_model::limits::CALENDAR_WARNING_DAYS;
use chrono_flow_model::{Calendar, CalendarRevision, Date, Job, JobSpec, Move, Weekday, WhenClosed};

pub use year::{YEARS, day_in_words, year_link};

pub struct CalendarPage<'a> {
    pub revision: &'a CalendarRevision,
    pub year: i16,
    /// The day whose form is open.
    pub day: Option<Date>,
    /// The first of the jobs that name the calendar, and the number of all.
    pub jobs: &'a [Job],
    pub job_count: usize,
    /// The result of the edit that was just saved.
    pub effects: Option<&'a CalendarEffects>,
}

pub fn calendars(all: &[Arc<CalendarRevision>], clock: &Clock) -> Markup {
    html! {
        main #main.settings {
            header.title { h1 { "Calendars" } }
            p.lead { "A calendar has the working days of its jobs. On other days, their runs are skipped or moved." }
            div data-live="calendars" {
                @if all.is_empty() {
                    div.empty { h2 { "There are no calendars yet" } p { "Create a calendar, and add its holidays. Then choose it in the form of a job." } }
                } @else {
                    table.rows {
                        thead { tr { th { "Calendar" } th { "Valid" } th { "Working days" } th { "Next holiday" } } }
                        tbody {
                            @for CalendarRevision { name, calendar, .. } in all.iter().map(|revision| &**revision) {
                                tr {
                                    td.job { (name_at(&calendar_link(name), name)) }
                                    td { (expiry(calendar, clock)) }
                                    td.full { (weekdays(calendar)) }
                                    td.say.muted.parameters {
                                        @let is_closed = |(date, _): &(&Date, &String)| calendar.covers(**date) && !calendar.is_working(**date);
                                        @if let Some((date, name)) = calendar.closed.range(clock.today()..).find(is_closed) { (long(*date)) " " bdi { (name) } }
                                    }
                                }
                            }
                        }
                    }
                }
            }
            section data-needs="editor" {
                h2 { "New calendar" }
                form.fields method="post" action="/ui/calendars" {
                    (input("name", "Name", "", "Slashes make folders, as in `billing/bank-days`. The editors of its folder can change it."))
                    p.actions { button.primary { "Create the calendar" } }
                }
                p.muted { (prose("`chrono-flow calendar import NAME FILE` reads holidays from an iCalendar file or a list of dates.")) }
            }
        }
    }
}

pub fn calendar(page: &CalendarPage, clock: &Clock) -> Markup {
    let CalendarRevision { name: own, calendar, revision, author, .. } = page.revision;
    let address = year_link(own, page.year);
    html! {
        main #main.settings.calendar {
            p.crumbs { a href="/ui/calendars" { "Calendars" } " /" }
            header.title {
                h1 { bdi { (own) } }
                (expiry(calendar, clock))
                span.muted { "Version " (revision) @if !author.is_empty() { ", by " bdi { (author) } } }
                div { (button(&address, "delete", "", &html! { "Delete…" })) }
            }
            @if let Some(effects) = page.effects {
                div.notice.skipped role="status" { (icon("skipped")) div { p { b { "The calendar is saved." } } (late_runs(effects, clock)) } }
            }
            @for warning in calendar.warnings() { div.notice.skipped { (icon("skipped")) p { (prose(&warning)) } } }
            (year::year(page.revision, page.year, page.day, clock))
            div.halves #rest {
                div {
                    h2 { "Jobs with this calendar " span { (number(page.job_count as i64)) } }
                    @if page.jobs.is_empty() { p.muted { "None. The form of a job chooses it under “Calendar and working days”." } }
                    ul.next { @for job in page.jobs { li { (name(job.id, &job.spec.name)) span { (when_closed(&job.spec)) } } } }
                    @if page.job_count > page.jobs.len() { p.muted { "And " (number((page.job_count - page.jobs.len()) as i64)) " more." } }
                    h2 { "Working days " span { (weekdays(calendar)) } }
                    (week_form(calendar, &address))
                }
                div { (windows(calendar, &address, clock)) }
            }
        }
    }
}

/// Asks before an edit that loses or adds runs. `fields` are those of its form.
pub fn question(effects: &CalendarEffects, address: &str, fields: &[(String, String)], clock: &Clock) -> Markup {
    html! {
        main #main.prose {
            h1 { "Save the calendar, and " @if effects.skipped.is_empty() { "change these runs?" } @else { "lose runs?" } }
            div.notice.skipped { (icon("skipped")) div { p { b { "Nothing is saved yet." } } (late_runs(effects, clock)) } }
            form.actions method="post" action=(address) {
                @for (name, value) in fields { input type="hidden" name=(name) value=(value); }
                input type="hidden" name="sure" value="yes";
                button.primary { "Save it anyway" }
                a.button href=(address) { "Cancel" }
            }
        }
    }
}

/// The runs for which an edit comes too late.
fn late_runs(effects: &CalendarEffects, clock: &Clock) -> Markup {
    let list = |title: &str, moves: &[Move]| {
        html! {
            @if !moves.is_empty() {
                p { (title) }
                ul.parameters { @for it in moves { li { (name(it.job_id, &it.job_name)) ", due " (clock.when(it.from)) ": " bdi { (prose(&it.cause)) } "." } } }
            }
        }
    };
    html! {
        (list("With this change, these runs are skipped. Start them by hand if you need them:", &effects.skipped))
        (list("The working days of the month get other numbers, which changes these runs:", &effects.renumbered))
        (list("These runs have moved already, and stay where they are:", &effects.kept))
        @if effects.has_more { p { "There are more such runs." } }
    }
}

fn week_form(calendar: &Calendar, address: &str) -> Markup {
    let last = calendar.valid_until.map(|date| date.to_string()).unwrap_or_default();
    html! {
        form.fields method="post" action=(address) data-needs="editor" {
            input type="hidden" name="seen" value=(query_value(&week_in_words(calendar)));
            div.field.ticks role="group" aria-label="Working days" {
                @for day in Weekday::ALL {
                    label.tick { input type="checkbox" name="weekdays" value=(short(day).to_lowercase()) checked[calendar.weekdays.contains(&day)]; (short(day)) }
                }
            }
            (input("valid_until", "Valid until", &last, "Such as `2027-12-31`. After this date, only the days of the week count. If empty: no end."))
            button name="do" value="week" { "Save" }
        }
    }
}

fn windows(calendar: &Calendar, address: &str, clock: &Clock) -> Markup {
    html! {
        h2 { "Windows " span { (clock.zone_words()) } }
        p.muted { "A run that is due in a window is skipped, or moves to its end." }
        ul.coming {
            @for window in &calendar.windows {
                @let times = format!("{} until {}", clock.when(window.from), clock.when(window.until));
                li.muted[window.until <= clock.now()] {
                    span { (times) }
                    p { bdi { (window.reason) } }
                    (button(address, "remove_window", &query_value(&serde_json::json!(window).to_string()), &html! { "Remove" span.hidden { " " (times) } }))
                }
            }
        }
        form.fields method="post" action=(address) data-needs="editor" {
            input type="hidden" name="zone" value=(clock.zone_id());
            div.halves { (input("from", "From", "", "Such as `saturday 22:00`.")) (input("until", "Until", "", "Such as `2027-03-07 06:00`.")) }
            (input("reason", "Reason", "", "Skipped and moved runs show it."))
            button name="do" value="add_window" { "Add the window" }
        }
    }
}

fn button(address: &str, action: &str, seen: &str, content: &Markup) -> Markup {
    html! {
        form method="post" action=(address) data-needs="editor" {
            input type="hidden" name="seen" value=(seen);
            button.quiet[action != "delete"] name="do" value=(action) { (content) }
        }
    }
}

fn expiry(calendar: &Calendar, clock: &Clock) -> Markup {
    match calendar.valid_until {
        None => mark("ready", "No end"),
        Some(last) if last < clock.today() => mark("failed", &format!("Expired on {}", long(last))),
        Some(last) if last <= clock.today().plus(CALENDAR_WARNING_DAYS) => mark("skipped", &format!("Expires on {}", long(last))),
        Some(last) => mark("ready", &format!("Until {}", long(last))),
    }
}

pub fn when_closed(spec: &JobSpec) -> &'static str {
    match spec.when_closed {
        _ if !spec.business_days.is_empty() => "Counts working days of the month",
        WhenClosed::Skip => "Skips closed days",
        WhenClosed::Next => "Moves to the next working day",
        WhenClosed::Previous => "Moves to the previous working day",
    }
}

/// All that the form of the week sets.
pub fn week_in_words(calendar: &Calendar) -> String {
    format!("{}, {}", weekdays(calendar), calendar.valid_until.map_or("with no end".into(), |last| format!("valid until {last}")))
}

fn weekdays(calendar: &Calendar) -> String {
    if calendar.weekdays.is_empty() { "None".into() } else { calendar.weekdays.iter().copied().map(short).collect::<Vec<_>>().join(", ") }
}

fn short(day: Weekday) -> &'static str {
    &day.in_words()[..3]
}

fn long(date: Date) -> String {
    date.civil().strftime("%-d %b %Y").to_string()
}
