//! The page that explains why a job ran or did not run.

use maud::{Markup, html};

use crate::model::Run;
use crate::ui::time::Clock;
use crate::ui::widgets::{icon, prose, state};

/// An explanation from the API.
pub struct Explained<'a> {
    pub answer: &'a str,
    pub evidence: &'a [String],
    pub advice: &'a [String],
    pub run: Option<&'a Run>,
    pub blocked_by: Option<&'a Run>,
}

/// `job` and `at` are the question. `trouble` is the reason why there is no explanation.
pub fn why(job: &str, at: &str, told: Option<&Explained>, trouble: Option<&str>, clock: &Clock) -> Markup {
    html! {
        main #main.prose {
            form.ask role="search" action="/ui/why" {
                h1 { "Why did or didn’t" }
                input name="job" value=(job) placeholder="a job" aria-label="Name or id of the job" required;
                span { "run at" }
                input name="at" value=(at) placeholder="yesterday 08:00" size="22" aria-label={ "Date and time, " (clock.zone_name()) " time" };
                span { "?" }
                button.primary { "Ask" }
            }
            @if let Some(trouble) = trouble { div.notice.failed role="alert" { (icon("failed")) p { (trouble) } } }
            @if let Some(told) = told {
                section.answer aria-labelledby="answer" { h2 #answer { (sentence(told.answer, clock)) } }
                @if !told.evidence.is_empty() {
                    h2 { "Evidence" }
                    ol.proof { @for line in told.evidence { li { span.succeeded { (icon("succeeded")) } p { b { (sentence(line, clock)) } } span {} } } }
                }
                @if let Some(run) = told.blocked_by {
                    p { (state(run.state)) " " a href={ "/ui/runs/" (run.id) } { "Show the run of " (clock.when(run.scheduled_at)) ", which was still running" } }
                }
                @if let Some(run) = told.run { p { a href={ "/ui/runs/" (run.id) } { "Show this run" } } }
                @if !told.advice.is_empty() { h2 { "What you can do" } ul { @for line in told.advice { li { (prose(line)) } } } }
            }
        }
    }
}

/// Shows a sentence of the API with its times in the reader's zone.
fn sentence(text: &str, clock: &Clock) -> Markup {
    let local = |word: &str| {
        let bare = word.trim_end_matches(['.', ',', ':']);
        let at = bare.parse().ok().filter(|_| bare.ends_with('Z'));
        at.map_or_else(|| word.to_owned(), |at| clock.when(at) + &word[bare.len()..])
    };
    prose(&text.split(' ').map(local).collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_in_a_sentence_are_shown_in_the_readers_zone() {
        let clock = Clock::new("2026-01-31T12:00:00Z".parse().unwrap(), "Europe/Berlin");
        let shown = sentence("`a` started at 2026-01-31T08:00:00.004Z, 4 ms after 2026-01-31T08:00:00Z.", &clock);
        assert_eq!(shown.into_string(), "<code>a</code> started at 09:00:00, 4 ms after 09:00:00.");
    }
}
