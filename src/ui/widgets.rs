//! Small pieces of markup and text that several pages use.

use linkify::{LinkFinder, LinkKind};
use maud::{Markup, html};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use chrono_flow_model::Warning;
use chrono_flow_model::codes::troubles::Page;
use chrono_flow_model::text::lists::first_of_total;
use chrono_flow_model::text::shell::quoted;
use chrono_flow_model::{Cause, Fates, JobSpec, Run, RunState, Trouble, TroubleCode, Values, Verdict};

use super::time::Clock;

/// A sentence lists this many names.
pub const NAMES_LISTED: usize = 6;
/// How much of a parameter a row shows.
const VALUE_CHARS_SHOWN: usize = 40;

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

/// Whether a calendar or a user has skipped the run, or another run does its work.
pub fn is_intended(run: &Run) -> bool {
    let cause = run.reason.and(Verdict::of_run(run).cause);
    run.state == RunState::Skipped && matches!(cause, Some(Cause::Calendar | Cause::Requested | Cause::Superseded))
}

/// The class and the icon of a run.
pub fn look(run: &Run) -> &'static str {
    if is_intended(run) { "intended" } else { run.state.name() }
}

pub fn result(run: &Run) -> Markup {
    if run.is_idle() {
        return mark("intended", "Idle");
    }
    mark(look(run), if Verdict::of_run(run).cause == Some(Cause::MarkedDone) { "Marked as done" } else { word(run.state) })
}

/// Shows a sentence of the API with its times in the reader's zone.
pub fn with_local_times(text: &str, clock: &Clock) -> Markup {
    let local = |word: &str| {
        let bare = word.trim_end_matches(['.', ',', ':']);
        let at = bare.parse().ok().filter(|_| bare.ends_with('Z'));
        at.map_or_else(|| word.to_owned(), |at| clock.when(at) + &word[bare.len()..])
    };
    prose(&text.split(' ').map(local).collect::<Vec<_>>().join(" "))
}

/// Text in which pairs of `backticks` mark code. A single one stays.
pub fn prose(text: &str) -> Markup {
    let parts: Vec<&str> = text.split('`').collect();
    html! {
        @for (index, part) in parts.iter().enumerate() {
            @if index % 2 == 0 { (part) } @else if index + 1 < parts.len() { code { (part) } } @else { "`" (part) }
        }
    }
}

/// The runs that were due, and their results. Each run is in one part, so the parts add up. `query` begins the query of the links to runs.
pub fn balance(total: Fates, unexplained: usize, query: &str) -> Markup {
    // Due runs are counted some seconds later than recorded ones.
    let due = total.due.max(total.recorded());
    let (failed, open) = (total.failed + total.timed_out + total.lost, due - total.recorded() - unexplained as i64);
    let part = |count: i64, word: &str| html! { b { (number(count)) } " " (word) };
    let link = |count: i64, show: &str| {
        html! { @if count > 0 { a class=(show) href={ "/ui/runs?" (query) "show=" (show) } { (part(count, show)) } } @else { (part(count, show)) } }
    };
    html! {
        span { (part(due, "due")) } " · "
        span { (part(total.succeeded, "succeeded")) } " · "
        span { (link(failed, "failed")) } " · "
        span { (link(total.skipped, "skipped")) } " · "
        @if total.cancelled > 0 { span { (part(total.cancelled, "cancelled")) } " · " }
        @if open > 0 { span { (part(open, "not finished")) } " · " }
        span { (part(unexplained as i64, "unexplained")) }
    }
}

/// Formats a number, such as `12,480`.
pub fn number(count: i64) -> String {
    let digits = count.unsigned_abs().to_string();
    let parts: Vec<&str> = digits.as_bytes().rchunks(3).rev().map(|part| std::str::from_utf8(part).expect("digits are ASCII")).collect();
    format!("{}{}", if count < 0 { "−" } else { "" }, parts.join(","))
}

/// A trouble of the cluster, with its time, effect and advice.
pub fn trouble(trouble: &Trouble, clock: &Clock) -> Markup {
    let command = trouble.command.as_deref().unwrap_or_default();
    let advice = trouble.action.strip_suffix(command).unwrap_or(&trouble.action);
    html! {
        div.notice.skipped role="status" data-code=(trouble.code) {
            (icon("skipped"))
            p {
                b { (prose(&trouble.summary)) } " Since " (clock.when(trouble.since)) ". " (prose(&trouble.impact)) " " (prose(advice))
                @if !command.is_empty() { code { (command) } }
                @match trouble.known_code().and_then(TroubleCode::page) {
                    Some(Page::Calendars) => { " " a href="/ui/calendars" { "Open Calendars" } }
                    Some(Page::Notifications) => { " " a data-needs="admin" href="/ui/targets" { "Open Notifications" } }
                    None => {}
                }
            }
        }
    }
}

/// Likely mistakes, in the words of the API.
pub fn warnings(all: &[Warning]) -> Markup {
    html! {
        @for Warning { code, text, remedy, .. } in all {
            div.notice.skipped data-warning=(code) { (icon("warning")) p { (prose(text)) " " (prose(remedy)) " " span.muted { "[" (code) "]" } } }
        }
    }
}

/// The page of the run has the whole values, and the empty ones.
pub fn parameters(values: &Values) -> Markup {
    html! {
        @for (index, (name, value)) in values.iter().filter(|(_, value)| !value.is_empty()).enumerate() {
            @let start: String = value.chars().take(VALUE_CHARS_SHOWN).collect();
            @if index > 0 { " " }
            code.parameters { (name) "=" bdi { (start) } @if start.len() < value.len() { "…" } }
        }
    }
}

/// The key of the timer or delivery that a run belongs to.
pub fn key(key: Option<&str>) -> Markup {
    html! { @if let Some(key) = key { "key " code.parameters { bdi { (key) } } " " } }
}

/// A mark with its label.
pub fn mark(class: &str, word: &str) -> Markup {
    let name = if class == "ready" { "succeeded" } else { class };
    html! { span class={ "state " (class) } { (icon(name)) (word) } }
}

/// Shows and hides the rows with the class `inner` in its `tbody`. It needs no script, and a refresh leaves it open.
pub fn unfold(label: &str, job: &str) -> Markup {
    html! { details.unfold { summary { (label) span.hidden { " of " (job) } } } }
}

/// The name of a job. Its folder is less prominent.
pub fn name(id: impl std::fmt::Display, name: &str) -> Markup {
    name_at(&format!("/ui/jobs/{id}"), name)
}

pub fn name_at(link: &str, name: &str) -> Markup {
    let (folder, own) = chrono_flow_model::jobs::folder::split(name);
    html! { a.name href=(link) { @if !folder.is_empty() { span { bdi { (folder) } "/" } } b { bdi { (own) } } } }
}

pub fn calendar_link(name: &str) -> String {
    format!("/ui/calendars?calendar={}", query_value(name))
}

/// A link to a page that runners can't open. They see only the name.
pub fn for_viewers(name: impl maud::Render, link: &Markup) -> Markup {
    html! { span data-unlinked=(name) { (link) } }
}

pub fn lock_link(name: &str) -> String {
    format!("/ui/locks?lock={}", query_value(name))
}

/// Such as `a, b, c, d, e, f and 3 more`.
pub fn listed(names: impl ExactSizeIterator<Item = String>) -> String {
    let total = names.len();
    first_of_total(names, NAMES_LISTED, total)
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

/// The label and the text of `exec` with `container.args`.
pub fn program(spec: &JobSpec) -> (&'static str, String) {
    let words = spec.exec.iter().flatten().chain(spec.container.iter().flat_map(|container| &container.args));
    let text = Vec::from_iter(words.map(|word| quoted(word))).join(" ");
    match spec.exec {
        Some(_) => ("Program", text),
        None if text.is_empty() => ("Command", "(that of the image)".to_owned()),
        None => ("Arguments", text),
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
