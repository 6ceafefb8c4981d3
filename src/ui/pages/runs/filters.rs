//! The tabs and the form that filter the page of runs. Each keeps the choices of the other.

use maud::{Markup, html};

use crate::widgets::{icon, query_value};
use chrono_flow_model::Trigger;
use chrono_flow_model::limits::SEARCHED_CHARS_MAX;

/// A longer list is not shown, and the value must be typed.
const CHOICES_MAX: usize = 200;
const TIMES: [&str; 7] = ["15m", "1h", "6h", "today", "yesterday", "monday", "7d"];

const TABS: &[(&str, &str)] = &[("", "All"), ("running", "Running"), ("failed", "Failed"), ("skipped", "Skipped"), ("bad", "All problems")];

/// The filters as they were typed. An empty one is not set.
#[derive(Clone, Copy, Default)]
pub struct Filters<'a> {
    pub text: &'a str,
    pub job: &'a str,
    pub folder: &'a str,
    pub worker: &'a str,
    pub trigger: &'a str,
    pub since: &'a str,
    pub until: &'a str,
    pub backfill: &'a str,
    pub key: &'a str,
}

impl Filters<'_> {
    /// The query of the page with these filters and this tab.
    pub fn query(&self, show: &str) -> String {
        let Filters { text, job, folder, worker, trigger, since, until, backfill, key } = *self;
        let names = ["show", "text", "job", "folder", "worker", "trigger", "since", "until", "backfill", "key"];
        let set = names
            .into_iter()
            .zip([show, text, job, folder, worker, trigger, since, until, backfill, key])
            .filter(|(_, value)| !value.is_empty());
        set.map(|(name, value)| format!("{name}={}", query_value(value))).collect::<Vec<_>>().join("&")
    }
}

/// The names that the form offers.
#[derive(Default)]
pub struct Choices {
    pub jobs: Vec<String>,
    pub folders: Vec<String>,
    pub workers: Vec<String>,
}

pub fn tabs(open: &str, filters: &Filters) -> Markup {
    html! {
        nav.tabs aria-label="Result" {
            @for (show, word) in TABS {
                a href={ "/ui/runs?" (filters.query(show)) } aria-current=[(*show == open).then_some("page")] { (word) }
            }
        }
    }
}

/// `wrong` names the field that can't be read.
pub fn form(show: &str, filters: &Filters, choices: &Choices, wrong: Option<&str>) -> Markup {
    let typed = |name: &str, label: &str, value: &str, example: &str, list: Option<&str>| {
        let is_wrong = wrong == Some(name);
        html! {
            label {
                (label)
                input name=(name) value=(value) placeholder=(example) list=[list] autocomplete="off" spellcheck="false"
                    aria-invalid=[is_wrong.then_some("true")] aria-describedby=[is_wrong.then_some("wrong")];
            }
        }
    };
    let named = |name: &str, label: &str, value: &str, known: &[String]| match known.len() > CHOICES_MAX {
        true => typed(name, label, value, "Any", None),
        false => choice(name, label, value, &known.iter().map(|known| (known.as_str(), known.as_str())).collect::<Vec<_>>()),
    };
    let triggers = Trigger::ALL.map(|trigger| (trigger.name(), word(trigger)));
    html! {
        form.filters.of-runs action="/ui/runs" role="search" aria-label="Filter runs" {
            input type="hidden" name="show" value=(show);
            @if !filters.backfill.is_empty() { input type="hidden" name="backfill" value=(filters.backfill); }
            label.text {
                "Output contains"
                span.search {
                    (icon("search"))
                    input type="search" name="text" value=(filters.text) maxlength=(SEARCHED_CHARS_MAX) placeholder="Any text" spellcheck="false" aria-keyshortcuts="/";
                }
            }
            (typed("job", "Job", filters.job, "Any", Some("known-jobs")))
            (named("folder", "Folder", filters.folder, &choices.folders))
            (named("worker", "Worker", filters.worker, &choices.workers))
            (choice("trigger", "Started by", filters.trigger, &triggers))
            @if !filters.key.is_empty() { (typed("key", "Key", filters.key, "Any", None)) }
            (typed("since", "Due from", filters.since, "Such as 2h", Some("times")))
            (typed("until", "Until", filters.until, "now", Some("times")))
            div.actions {
                button { "Filter" }
                @if !filters.query("").is_empty() { a href={ "/ui/runs?" (Filters::default().query(show)) } { "Clear" } }
            }
            datalist #known-jobs { @for job in &choices.jobs { option value=(job) {} } }
            datalist #times { @for time in TIMES { option value=(time) {} } }
        }
    }
}

/// `options` has the value and the text of each choice. The history may know more, such as a worker that is gone.
fn choice(name: &str, label: &str, chosen: &str, options: &[(&str, &str)]) -> Markup {
    let is_unlisted = !chosen.is_empty() && options.iter().all(|(value, _)| *value != chosen);
    let other = is_unlisted.then_some((chosen, chosen));
    html! {
        label {
            (label)
            select name=(name) {
                option value="" { "Any" }
                @for (value, text) in other.iter().chain(options) { option value=(value) selected[*value == chosen] { (text) } }
            }
        }
    }
}

fn word(trigger: Trigger) -> &'static str {
    match trigger {
        Trigger::Schedule => "Schedule",
        Trigger::Manual => "Hand or API",
        Trigger::Retry => "Retry",
        Trigger::CatchUp => "Catch-up",
        Trigger::After => "Earlier step",
        Trigger::FanOut => "Fan-out",
        Trigger::Repeat => "Repeat",
        Trigger::MarkDone => "Marked as done",
        Trigger::Resume => "Resume",
        Trigger::Backfill => "Backfill",
        Trigger::Timer => "Timer",
        Trigger::Hook => "Hook",
    }
}
