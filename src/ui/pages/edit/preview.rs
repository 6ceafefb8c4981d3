//! The preview beside the form of a job: its next runs, and what happens at that time.

use std::sync::Arc;

use maud::{Markup, html};
use serde_json::Value;

use crate::pages::coming::{self, Exception};
use crate::time::Clock;
use crate::widgets::{plural, prose};
use chrono_flow_api::views::jobs::plan::Plan;
use chrono_flow_model::UnixMs;
use chrono_flow_model::text::capital;
use chrono_flow_model::time::MINUTE_MS;

use super::content::field::lies_in;
use super::content::mistake::sentence;
use super::content::yaml::YAML;
use super::controls::Controls;

/// The fields that decide when a schedule is due.
const PREVIEWED: [&str; 5] = ["schedule", "time_zone", "calendar", "when_closed", "business_days"];

pub struct Ahead {
    pub in_words: Option<String>,
    pub next: Vec<UnixMs>,
    pub exceptions: Vec<Exception>,
    /// Descriptions of the next clock changes.
    pub clock_changes: Vec<String>,
    /// Formats times in the time zone of the job.
    pub clock: Clock,
    /// The plan for the next 24 hours, if it is ready and the reader may see it.
    pub plan: Option<Arc<Plan>>,
}

pub fn panel(controls: &Controls, ahead: Option<&Ahead>) -> Markup {
    let Controls { document, clock, typed, .. } = controls;
    let wrong = controls.mistakes.iter().find(|mistake| PREVIEWED.iter().any(|path| lies_in(&mistake.path, path)));
    let text = |name: &str| document.get(name).and_then(Value::as_str);
    let once = text("at").and_then(|at| clock.read_typed(at).ok());
    html! {
        div data-preview="ahead" aria-live="polite" {
            @match (ahead, wrong, once) {
                (Some(ahead), ..) => {
                    p.lead { b { (prose(ahead.in_words.as_deref().unwrap_or_default())) } }
                    @if ahead.next.is_empty() { p { "No run is due." } }
                    @if !ahead.next.is_empty() || !ahead.exceptions.is_empty() {
                        h3 { "Next runs " span.muted { (ahead.clock.zone_words()) } }
                        (coming::list(&ahead.next, &ahead.exceptions, None, &ahead.clock))
                    }
                    @if !ahead.clock_changes.is_empty() {
                        h3 { "When the clocks change" }
                        @for change in &ahead.clock_changes { p { (change) } }
                    }
                    @if let Some(load) = load(ahead) { (load) }
                }
                (_, Some(wrong), _) => p.lead { (prose(&sentence(&wrong.why))) },
                (.., Some(at)) => p.lead { b { "Once: " (clock.when(at)) ", " (clock.zone_words()) } br; (capital(&clock.distance(at))) },
                _ if document.is_empty() && typed.get(YAML).is_some() => p.lead { "The preview needs a job in valid YAML." },
                _ if document.contains_key("schedule") => p.lead { "This schedule is not valid." },
                _ if typed.text("when") == "at" || document.contains_key("at") => p.lead { "Choose the date and the time of the run." },
                _ if typed.text("when") == "after" || document.get("after").is_some_and(|jobs| jobs.get(0).is_some()) => {
                    p.lead { b { "After other jobs." } " It runs once for each run of the first job of its flow, and has the same due time." }
                }
                _ if typed.text("when") == "schedule" => {
                    p.lead { "Type a schedule to see its next runs." }
                    dl.examples {
                        @for (schedule, meaning) in EXAMPLES { dt { code { (schedule) } } dd { (meaning) } }
                    }
                }
                _ => p.lead { "The job runs only when somebody starts it." },
            }
        }
    }
}

const EXAMPLES: [(&str, &str); 5] = [
    ("30 2 * * *", "Every day at 02:30"),
    ("0 9 * * MON-FRI", "On weekdays at 09:00"),
    ("*/15 * * * *", "Every 15 minutes"),
    ("0 6 1 * *", "On the 1st at 06:00"),
    ("@every 1h30m", "Every 90 minutes"),
];

/// Tells how busy the minute of the next run is. None if the plan does not cover this minute.
fn load(ahead: &Ahead) -> Option<Markup> {
    let (plan, at) = (ahead.plan.as_deref()?, *ahead.next.first()?);
    let minute = usize::try_from(at.since(plan.from).div_euclid(MINUTE_MS)).ok()?;
    let at_once = *plan.at_once.get(minute)?;
    Some(html! {
        h3 { "How busy that time is" }
        p {
            "At " (ahead.clock.hour(at)) ", the existing jobs need " (at_once) " of " (plan.slots) (plural(plan.slots, " slot. ", " slots. "))
            @if plan.slots == 0 { "No worker takes runs." }
            @else if at_once < plan.slots { "There is room." }
            @else { b { "This minute is busy," } " so runs may start late. Choose another minute, or " code { "H" } " to spread the load." }
        }
    })
}
