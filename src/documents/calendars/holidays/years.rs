//! Counts the closed weekdays of each year in a file, and doubts the years that no country has.

use std::collections::BTreeMap;

use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::{Code, Date, Warning};

/// Hardly any country closes more weekdays in a year.
const CLOSED_WEEKDAYS_MAX: usize = 20;
const CLOSED_WEEKDAYS_MIN: usize = 5;
/// Only the last years of a file are shown and judged.
const YEARS_MAX: usize = 12;
/// The last year is incomplete if it ends this many days earlier than every year before it.
const SHORTFALL_DAYS_MIN: i16 = 90;

/// For each year, the number of closed days that would otherwise be working days.
pub struct Years(Vec<(i16, usize)>);

impl Years {
    pub fn of<'a>(closed: impl Iterator<Item = &'a Date>, is_working: impl Fn(Date) -> bool) -> Years {
        let mut counts = BTreeMap::new();
        closed.for_each(|date| *counts.entry(date.civil().year()).or_default() += usize::from(is_working(*date)));
        let span = counts.keys().next().zip(counts.keys().next_back()).map(|(first, last)| *first..=*last);
        let all: Vec<_> = span.into_iter().flatten().map(|year| (year, counts.get(&year).copied().unwrap_or(0))).collect();
        Years(all[all.len().saturating_sub(YEARS_MAX)..].to_vec())
    }

    pub fn line(&self) -> Option<String> {
        let years: Vec<String> = self.0.iter().map(|(year, count)| format!("{year}: {count}")).collect();
        (!years.is_empty()).then(|| format!("Closed weekdays in the file: {}.", years.join(", ")))
    }

    /// `has_chosen`: the user has chosen groups. Otherwise a short list may be a company's own days.
    pub fn warning(&self, has_chosen: bool) -> Option<Warning> {
        let named = |(year, count): &(i16, usize)| format!("{count} in {year}");
        let crowded: Vec<String> = self.0.iter().rev().filter(|(_, count)| *count > CLOSED_WEEKDAYS_MAX).map(named).collect();
        if !crowded.is_empty() {
            let text = format!("The file closes very many weekdays: {}. Most countries have 7 to 16.", some_of(crowded));
            let remedy = "It may have observances, or the holidays of several regions. Choose with --group, --only or --except.";
            return Some(Code::ImplausibleYear.warn(text, remedy));
        }
        let mut counts: Vec<usize> = self.0.iter().map(|(_, count)| *count).collect();
        counts.sort_unstable();
        let usual = *counts.get(counts.len() / 2)?;
        if has_chosen && self.0.len() > 1 && usual < CLOSED_WEEKDAYS_MIN {
            let text = format!("These groups close only {usual} weekdays in a usual year. Most countries have 7 to 16.");
            return Some(Code::ImplausibleYear.warn(text, "Other groups may have holidays too. Repeat --group for each."));
        }
        // A file may begin and end within a year.
        let inner = self.0.get(1..self.0.len() - 1)?;
        let sparse: Vec<String> = inner.iter().filter(|(_, count)| count * 3 < usual).map(named).collect();
        let text = format!("The file closes {usual} weekdays in a usual year, but {}.", some_of(sparse.clone()));
        (!sparse.is_empty()).then(|| Code::ImplausibleYear.warn(text, "Check whether it lacks holidays."))
    }
}

/// The last of these sorted dates, if its year is plainly incomplete.
pub fn early_end<'a>(dates: impl Iterator<Item = &'a Date>) -> Option<Date> {
    let mut ends: BTreeMap<i16, Date> = dates.map(|date| (date.civil().year(), *date)).collect();
    let (_, last) = ends.pop_last()?;
    let earliest = ends.values().rev().take(2).map(|date| date.civil().day_of_year()).min()?;
    (earliest - last.civil().day_of_year() >= SHORTFALL_DAYS_MIN).then_some(last)
}
