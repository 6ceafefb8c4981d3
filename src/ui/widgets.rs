//! Small pieces of markup and text that several pages use.

use linkify::{LinkFinder, LinkKind};
use maud::{Markup, html};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::model::runs::ending::is_of_request;
use crate::model::{Run, RunState, Trouble};
use crate::schedule::foreign_warning;

use super::time::Clock;

pub fn icon(name: &str) -> Markup {
    html! { svg.icon aria-hidden="true" { use href={ "#" (name) } {} } }
}

/// The name of a state for people.
pub fn word(state: RunState) -> &'static str {
    match state {
        RunState::Queued => "Queued",
        RunState::Staged => "Staged",
        RunState::Running => "Running",
        RunState::Succeeded => "Succeeded",
        RunState::Failed => "Failed",
        RunState::TimedOut => "Timed out",
        RunState::Cancelled => "Cancelled",
        RunState::Skipped => "Skipped",
        RunState::Unreachable => "Unreachable",
        RunState::Lost => "Lost",
    }
}

pub fn state(state: RunState) -> Markup {
    mark(state.name(), word(state))
}

/// Text in which `backticks` mark code.
pub fn prose(text: &str) -> Markup {
    html! { @for (index, part) in text.split('`').enumerate() { @if index % 2 == 1 { code { (part) } } @else { (part) } } }
}

/// A trouble of the cluster, with its time, effect and advice.
pub fn trouble(trouble: &Trouble, clock: &Clock) -> Markup {
    html! {
        div.notice.skipped role="status" data-code=(trouble.code) {
            (icon("skipped"))
            p { b { (trouble.summary) } " Since " (clock.when(trouble.since)) ". " (trouble.impact) " " (trouble.action) }
        }
    }
}

/// The warning about a schedule that means something else in AWS or Quartz.
pub fn schedule_warning(expression: Option<&str>) -> Markup {
    html! {
        @if let Some(warning) = expression.and_then(foreign_warning) {
            div.notice.skipped data-warning { (icon("skipped")) p { (prose(&warning)) "." } }
        }
    }
}

/// A mark with its label.
pub fn mark(class: &str, word: &str) -> Markup {
    let name = if class == "ready" { "succeeded" } else { class };
    html! { span class={ "state " (class) } { (icon(name)) (word) } }
}

/// The name of a job. Its folder is less prominent.
pub fn name(id: impl std::fmt::Display, name: &str) -> Markup {
    let (folder, own) = crate::model::jobs::folder::split(name);
    html! { a.name href={ "/ui/jobs/" (id) } { @if !folder.is_empty() { span { bdi { (folder) } "/" } } b { bdi { (own) } } } }
}

/// A button for an action on jobs or runs. Afterwards, the browser returns to this page.
pub fn button(action: &str, field: &str, value: impl std::fmt::Display, class: &str, content: &Markup) -> Markup {
    html! {
        form method="post" action="/ui/do" {
            input type="hidden" name=(field) value=(value);
            button name="do" value=(action) class=(class) { (content) }
        }
    }
}

/// A text to paste elsewhere, with a button that copies it.
pub fn copyable(text: &str) -> Markup {
    // Browsers drop the first line break after `<pre>`.
    html! { div.copyable { pre { @if text.starts_with('\n') { "\n" } (text) } button.scripted type="button" aria-live="polite" { "Copy" } } }
}

/// A user's text, with its web addresses as links.
pub fn linked(text: &str) -> Markup {
    let mut finder = LinkFinder::new();
    finder.kinds(&[LinkKind::Url]);
    html! {
        @for part in finder.spans(text) {
            @let is_web = part.kind().is_some() && ["https://", "http://"].iter().any(|scheme| part.as_str().starts_with(scheme));
            @if is_web { a href=(part.as_str()) rel="noreferrer" { (part.as_str()) } } @else { (part.as_str()) }
        }
    }
}

/// The words that fit a count.
pub fn plural<N: PartialEq + From<u8>>(count: N, one: &'static str, other: &'static str) -> &'static str {
    if count == N::from(1) { one } else { other }
}

/// Escapes a value for the query of a link. The slashes of folders stay readable.
pub fn query_value(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Explains the end of a run if its state is not enough.
pub fn note(run: &Run) -> String {
    let count = run.skipped_count.filter(|count| *count > 1).map(|count| format!("{count} runs: ")).unwrap_or_default();
    let reason = run.reason.map(|reason| match reason.name() {
        "overlap" => "the previous run was still running",
        "missed" => "missed",
        "queue_full" => "too many runs were already waiting",
        "superseded" => "a newer run took its place",
        "replaced" => "a newer run stopped it",
        "requested" => "somebody stopped it",
        "drained" => "its worker was stopped",
        "worker_restarted" => "its worker was restarted",
        "worker_lost" => "its worker did not come back",
        "paused" => "the job or its folder was paused",
        "deleted" => "the job was deleted",
        "no_worker" => "no worker could take it",
        "quarantined" => "its workers died several times",
        _ => "withdrawn",
    });
    let ending = match (run.exit_code.filter(|_| run.state == RunState::Failed && !is_of_request(run.error.as_deref())), run.signal) {
        (Some(code), _) => Some(format!("exit code {code}")),
        (None, Some(signal)) => Some(format!("signal {signal}")),
        (None, None) => None,
    };
    let parts = [reason.map(str::to_owned), ending, run.error.clone()];
    count + &parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

pub fn input(name: &str, label: &str, value: &str, hint: &str) -> Markup {
    html! {
        div.field {
            label { (label) input name=(name) value=(value) aria-describedby={ (name) "-hint" } spellcheck="false" autocomplete="off"; }
            small id={ (name) "-hint" } { (prose(hint)) }
        }
    }
}

/// `options` has the value and the text of each choice.
pub fn select(name: &str, label: &str, chosen: &str, options: &[(&str, &str)]) -> Markup {
    html! {
        div.field {
            label { (label) select name=(name) { @for (value, text) in options { option value=(value) selected[*value == chosen] { (text) } } } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_input_never_becomes_markup() {
        let text = name(1, "<img onerror=x>/\"'><script>").into_string();
        assert!(!text.contains("<img") && !text.contains("<script") && text.contains("&lt;script&gt;"), "{text}");
        assert_eq!(query_value("a b/ü?"), "a%20b/%C3%BC%3F");
    }

    #[test]
    fn only_web_addresses_become_links() {
        let text = linked("<b> (https://wiki.example/a_(b)?c=1&d). javascript://%0Aalert(1) file:///etc").into_string();
        let link = "https://wiki.example/a_(b)?c=1&amp;d";
        assert_eq!(text, format!("&lt;b&gt; (<a href=\"{link}\" rel=\"noreferrer\">{link}</a>). javascript://%0Aalert(1) file:///etc"));
    }
}
