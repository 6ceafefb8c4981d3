//! The twelve months of a calendar. Each day links to the same page with its form.

use std::ops::RangeInclusive;

use jiff::civil;
use maud::{Markup, html};

use crate::sent::BACK;
use crate::time::Clock;
use crate::widgets::{calendar_link, plural, query_value};
use chrono_flow_model::{Calendar, CalendarRevision, Date, Weekday};

pub const YEARS: RangeInclusive<i16> = 1970..=9998;

pub fn year_link(name: &str, year: i16) -> String {
    format!("{}&year={year}", calendar_link(name))
}

/// `edited` is the day whose form is open.
pub fn year(revision: &CalendarRevision, year: i16, edited: Option<Date>, clock: &Clock) -> Markup {
    let (calendar, address) = (&revision.calendar, year_link(&revision.name, year));
    let days: Vec<Date> =
        (0..).map(|day| Date::of(civil::date(year, 1, 1)).plus(day)).take_while(|day| day.civil().year() == year).collect();
    let working = days.iter().filter(|day| calendar.is_working(**day)).count();
    let windows: Vec<_> = calendar.windows.iter().map(|window| clock.date(window.from)..=clock.date(window.until - 1)).collect();
    let link = |day: Date| {
        let has_window = calendar.covers(day) && windows.iter().any(|window| window.contains(&day));
        let words = format!("{}: {}{}", day.in_words(), day_in_words(calendar, day), if has_window { ", with a window" } else { "" });
        let (is_working, is_extra) = (calendar.is_working(day), calendar.covers(day) && calendar.open.contains(&day));
        html! {
            a.off[!is_working].holiday[!is_working && calendar.holiday(day).is_some()].extra[is_extra].window[has_window] id={ "d" (day) }
                href={ (address) "&day=" (day) "#holiday" } title=(words) aria-current=[(day == clock.today()).then_some("date")] { (day.civil().day()) }
        }
    };
    html! {
        header.sum {
            h2 { (year) " " span { (working) (plural(working, " working day.", " working days.")) } " " span data-needs="editor" { "Click a day to change it." } }
            nav.choice aria-label="Year" {
                @for other in (year - 2..=year + 2).filter(|other| YEARS.contains(other)) {
                    a href=(year_link(&revision.name, other)) aria-current=[(other == year).then_some("true")] { (other) }
                }
            }
        }
        a.jump href="#rest" { "Skip the days" }
        div #year {
            @for month in days.chunk_by(|_, next| next.civil().day() > 1) {
                @let name = month[0].civil().strftime("%B").to_string();
                div role="group" aria-label=(name) data-key=(name) {
                    h3 { (name) @if !calendar.covers(month[0]) { " " small.muted { "after its end" } } }
                    div.days.muted aria-hidden="true" { @for day in Weekday::ALL { small { (day.in_words()[..2]) } } }
                    @for week in month.chunk_by(|_, next| next.weekday() != Weekday::Mon) {
                        div.days { @for _ in 0..week[0].weekday() as usize { span {} } @for day in week { (link(*day)) } }
                        @if let Some(day) = edited.filter(|day| week.contains(day)) { (form(calendar, day, &address)) }
                    }
                    ul.muted {
                        @for (day, name) in calendar.closed.range(month[0]..=month[month.len() - 1]).filter(|(_, name)| !name.is_empty()) {
                            li { b { (day.civil().day()) } " " bdi { (name) } }
                        }
                    }
                }
            }
        }
        p.actions.legend {
            span.off { "Day off" } span.holiday { "Holiday" } span.extra { "Extra working day" } span.window { "Window" }
            span.muted { "Dates are those of each job’s time zone." }
        }
    }
}

/// All that the form of a day sets.
pub fn day_in_words(calendar: &Calendar, day: Date) -> String {
    let entry = match (calendar.open.contains(&day), calendar.closed.get(&day).map(String::as_str)) {
        (false, None) => return if calendar.is_working(day) { "a working day" } else { "a day off" }.into(),
        (true, _) => "an extra working day".into(),
        (_, Some("")) => "a holiday".into(),
        (_, Some(name)) => format!("the holiday “{name}”"),
    };
    if calendar.covers(day) { entry } else { entry + ", which does not count after the end of the calendar" }
}

fn form(calendar: &Calendar, day: Date, address: &str) -> Markup {
    let (words, holiday) = (day_in_words(calendar, day), calendar.closed.get(&day));
    html! {
        div #day role="group" aria-label=(day.in_words()) {
            p { b { (day.weekday().in_words()) ", " (day.in_words()) } " is " bdi { (words) } "." }
            form method="post" action=(address) data-needs="editor" {
                input type="hidden" name="day" value=(day);
                input type="hidden" name="seen" value=(query_value(&words));
                input type="hidden" name=(BACK) value={ (address) "&day=" (day) };
                input #holiday name="holiday" value=[holiday] placeholder="Name of the holiday" aria-label="Name of the holiday" autocomplete="off";
                button.primary name="do" value="close" { "Save as a holiday" }
                @if holiday.is_some() || calendar.open.contains(&day) { button name="do" value="reset" { "Make it a usual " (day.weekday().in_words()) } }
                @else if !calendar.is_working(day) { button name="do" value="open" { "Make it a working day" } }
            }
            a.muted href={ (address) "#d" (day) } { "Cancel" }
        }
    }
}
