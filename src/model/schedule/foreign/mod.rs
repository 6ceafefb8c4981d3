//! Recognises schedules of AWS EventBridge and Quartz, and translates them for warnings and errors. It never changes what a schedule means.
//!
//! | dialect | fields | recognised by |
//! |---|---|---|
//! | EventBridge | minute hour day-of-month month day-of-week year | `cron(…)`, `rate(…)`, or `?` in one of its day fields |
//! | Quartz | second minute hour day-of-month month day-of-week, and maybe year | seven fields, or `?` as its day of the month |
//!
//! Both count the days of the week from 1 = Sunday to 7 = Saturday. Sources: "Using cron and rate expressions to schedule rules in Amazon
//! EventBridge", and the documentation of `org.quartz.CronExpression`.
//!
//! - `fields` translates single fields.

mod fields;

use super::error::{Part, Piece, ScheduleError};
use super::field::Field;
use super::{item, parse};

#[derive(Clone, Copy, PartialEq)]
enum Dialect {
    EventBridge,
    Quartz,
}

/// An expression in another dialect.
struct Foreign<'a> {
    dialect: Dialect,
    /// The expression with the same meaning here, or the reason why there is none.
    ours: Result<String, String>,
    /// The years, if they are restricted.
    years: Option<&'a str>,
}

/// A warning if an expression is valid here, but looks like one of AWS EventBridge or Quartz and has another meaning there. It names the
/// expression that the author probably wants.
pub fn foreign_warning(expression: &str) -> Option<String> {
    let (mut zone, all) = parse::prefix(expression).ok()?;
    parse::expressions(all).ok()?.into_iter().filter_map(|piece| warning(zone.take(), piece)).reduce(|all, next| format!("{all}. {next}"))
}

fn warning(zone: Option<Piece<'_>>, piece: Piece<'_>) -> Option<String> {
    let words: Vec<&str> = piece.text().split_ascii_whitespace().collect();
    let [_, _, _, _, _, weekdays] = words[..] else { return None };
    // Without a translation, the expression is not valid in the other dialect, and so it is ours.
    let foreign = of_fields(&words, false).filter(|foreign| foreign.ours.is_ok())?;
    parse::expression(piece, 0, 0).ok()?;
    let difference = match foreign.dialect {
        Dialect::EventBridge => "AWS EventBridge, which begins with the minute. Here the first of six fields is the second",
        Dialect::Quartz => {
            let days = |text: &str| item::parse(Piece::whole(text), Field::DayOfWeek, 0).ok().map(|days| (days.mask, days.rule));
            if days(&fields::weekdays(weekdays)?) == days(weekdays) {
                return None;
            }
            "Quartz, where the week runs from 1 (Sunday) to 7 (Saturday). Here 1 is Monday and 7 is Sunday"
        }
    };
    Some(format!("`{}` looks like a schedule of {difference}, so it runs at other times. {}", words.join(" "), foreign.advice(zone)))
}

/// Adds the translation to the error of an expression, if it is in another dialect.
pub(super) fn explain(error: ScheduleError, zone: Option<Piece<'_>>, piece: Piece<'_>) -> ScheduleError {
    let inside = |name: &str| {
        let (before, rest) = piece.text().split_once('(')?;
        rest.strip_suffix(')').filter(|_| before.trim_ascii().eq_ignore_ascii_case(name))
    };
    let (cron, rate) = (inside("cron"), inside("rate"));
    let words: Vec<&str> = cron.unwrap_or(piece.text()).split_ascii_whitespace().collect();
    let foreign = match rate {
        Some(rate) => Some(Foreign { dialect: Dialect::EventBridge, ours: checked(fields::rate(rate)), years: None }),
        None => of_fields(&words, cron.is_some()),
    };
    // Six fields of Quartz are in the same places as ours, so the error already names their mistake.
    let is_news = |foreign: &Foreign| foreign.ours.is_ok() || foreign.dialect == Dialect::EventBridge || words.len() == 7;
    let Some(foreign) = foreign.filter(is_news) else { return error };
    let error = if cron.or(rate).is_some() { piece.error(Part::Expression, parse::FIELDS_ALLOWED) } else { error };
    error.advise(format!("This looks like a schedule of {}. {}", foreign.dialect.name(), foreign.advice(zone)))
}

/// `is_wrapped`: the fields are in `cron(…)`.
fn of_fields<'a>(words: &[&'a str], is_wrapped: bool) -> Option<Foreign<'a>> {
    let (dialect, time, [days, months, weekdays], years) = match *words {
        [_, _, _, days, months, weekdays, years] => (Dialect::Quartz, &words[..3], [days, months, weekdays], years),
        [_, _, days, months, weekdays, years] if is_wrapped || (days == "?" || weekdays == "?") && fields::is_years(years) => {
            (Dialect::EventBridge, &words[..2], [days, months, weekdays], years)
        }
        [_, _, days, months, weekdays] if is_wrapped => (Dialect::EventBridge, &words[..2], [days, months, weekdays], "*"),
        [_, _, _, "?", months, weekdays] => (Dialect::Quartz, &words[..3], ["?", months, weekdays], "*"),
        _ => return None,
    };
    // Some libraries of Quartz's kind write `?` for every year.
    let is_every_year = matches!(years, "*" | "?" | "*/1");
    if !is_every_year && !fields::is_years(years) {
        return None;
    }
    let ours = match fields::weekdays(weekdays) {
        _ if ![days, weekdays].iter().any(|field| matches!(*field, "?" | "*")) => Err("one of the two day fields must be `?`".to_owned()),
        None => Err(format!("its days of the week are 1-7 or SUN-SAT, not `{weekdays}`")),
        Some(weekdays) => {
            let others = time.iter().chain([&days, &months]).map(|field| fields::plain(field));
            Ok(others.chain([weekdays]).collect::<Vec<_>>().join(" "))
        }
    };
    Some(Foreign { dialect, ours: checked(ours), years: (!is_every_year).then_some(years) })
}

/// Refuses a translation that is not valid here, such as `31W`.
fn checked(ours: Result<String, String>) -> Result<String, String> {
    let ours = ours?;
    match parse::expression(Piece::whole(&ours), 0, 0) {
        Ok(_) => Ok(ours),
        Err(error) => Err(format!("its {} has `{}`; allowed here: {}", error.field(), error.found(), error.allowed())),
    }
}

impl Dialect {
    fn name(self) -> &'static str {
        match self {
            Dialect::EventBridge => "AWS EventBridge",
            Dialect::Quartz => "Quartz",
        }
    }
}

impl Foreign<'_> {
    fn advice(&self, zone: Option<Piece<'_>>) -> String {
        let prefix = zone.map(|zone| format!("CRON_TZ={} ", zone.text())).unwrap_or_default();
        let years = self.years.map(|years| format!(". The year ({years}) can't be kept: limit the job with starts_at and ends_at"));
        match &self.ours {
            Ok(ours) => format!("For the times of {}, write `{prefix}{ours}`{}", self.dialect.name(), years.unwrap_or_default()),
            Err(why) => format!("It has no translation: {why}"),
        }
    }
}
