//! The page with the audit.

use std::sync::LazyLock;

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{calendar_link, icon, number, plural, prose, query_value};
use chrono_flow_model::rights::folder_change::FolderState;
use chrono_flow_model::settings::{self, Action};
use chrono_flow_model::{AuditObject, AuditRecord, Pause, UnixMs};

/// All actions, in the order of their words.
static ACTIONS: LazyLock<Vec<Action>> = LazyLock::new(|| {
    let mut all = OTHER_ACTIONS.to_vec();
    all.extend(settings::of_users().flat_map(|users| [users.set, users.delete]));
    all.sort_by_key(|(_, words)| *words);
    all.dedup();
    all
});

/// The actions that no kind of setting defines.
const OTHER_ACTIONS: &[Action] = &[
    ("create_job", "create job"),
    ("change_job", "change job"),
    ("put_job", "apply job"),
    ("move_job", "move job"),
    ("delete_job", "delete job"),
    ("hook_job", "let a hook start job"),
    ("unhook_job", "end a hook of job"),
    ("run_job", "run job"),
    ("cancel_run", "cancel run"),
    ("cancel_flow", "cancel flow"),
    ("resume_flow", "resume flow"),
    ("repair", "repair job"),
    ("repeat_run", "repeat job"),
    ("repeat_timers", "repeat job"),
    ("dismiss_timers", "dismiss job"),
    ("mark_done", "mark as done"),
    ("start_backfill", "start a backfill of job"),
    ("pause_backfill", "pause a backfill of job"),
    ("resume_backfill", "resume a backfill of job"),
    ("cancel_backfill", "cancel a backfill of job"),
    ("test_target", "test target"),
    ("sign_in", "sign in"),
    ("join", "join as worker"),
    ("forget_worker", "forget worker"),
    ("add_controller", "add controller"),
    ("remove_controller", "remove controller"),
    ("transfer_leadership", "transfer leadership"),
    ("forgive_clock", "lift the wait"),
    ("backup", "back up"),
    ("resume_cluster", "end the hold"),
];

/// The filters, as the user has typed them.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct Filters<'a> {
    pub who: &'a str,
    pub action: &'a str,
    pub object: &'a str,
    pub since: &'a str,
    pub until: &'a str,
}

#[derive(Default)]
pub struct AuditPage<'a> {
    pub records: &'a [AuditRecord],
    pub is_from_ledger: bool,
    pub filters: Filters<'a>,
    /// The reason why the filters are not valid.
    pub wrong: Option<&'a str>,
    /// The number of searched records, and the time of the oldest one.
    pub searched: Option<(usize, UnixMs)>,
    /// The queries of the first page, unless this is it, and of the next one.
    pub newest: Option<&'a str>,
    pub older: Option<&'a str>,
}

pub fn audit(records: &[AuditRecord], is_from_ledger: bool, clock: &Clock) -> Markup {
    page(&AuditPage { records, is_from_ledger, ..AuditPage::default() }, clock)
}

pub fn page(page: &AuditPage, clock: &Clock) -> Markup {
    let is_filtered = page.filters != Filters::default();
    html! {
        main #main {
            header.title { h1 { "Audit" } }
            p.lead { "All changes with their authors. " span data-needs="admin" { code { "chrono-flow audit verify" } " checks that nobody has changed or removed a record." } }
            (form(page.filters, clock))
            @if let Some(wrong) = page.wrong { div.notice.failed role="alert" { (icon("failed")) p { (prose(wrong)) } } }
            @if page.is_from_ledger { div.notice.skipped role="status" { (icon("skipped")) p { "The database is unreachable, so older records are missing." } } }
            @if !page.records.is_empty() {
                table.rows.audit {
                    thead { tr { th { "When (" (clock.zone_words()) ")" } th { "Who" } th { "What" } th { "Changed fields" } th.wide { "From" } } }
                    tbody { @for record in page.records { (row(record, clock)) } }
                }
            } @else if page.wrong.is_none() {
                div.empty { h2 { @if !is_filtered { "There are no changes yet" } @else if page.older.is_some() { "No changes match so far" } @else { "No changes match" } } }
            }
            nav.pages aria-label="More changes" {
                @if let Some((count, oldest)) = page.searched.filter(|_| is_filtered) {
                    p.muted {
                        "Searched " (number(count as i64)) (plural(count, " record", " records")) ", back to " (clock.when(oldest)) " " (clock.zone_words()) "."
                        @if page.older.is_some() { " Older ones were not searched." }
                    }
                }
                @if let Some(query) = page.newest { a.button href={ "/ui/audit?" (query) } { "Newest" } }
                @if let Some(query) = page.older { a.button href={ "/ui/audit?" (query) } rel="next" { "Older" } }
            }
        }
    }
}

fn form(filters: Filters, clock: &Clock) -> Markup {
    let Filters { who, action, object, since, until } = filters;
    let is_known = action.is_empty() || ACTIONS.iter().any(|(name, _)| *name == action);
    html! {
        form.sieve role="search" aria-label="Changes" action="/ui/audit" {
            label { "Who" input name="who" value=(who) placeholder="anybody"; }
            label {
                "Action"
                select name="action" {
                    option value="" { "any action" }
                    @for (name, words) in &*ACTIONS { option value=(name) selected[*name == action] { (words) } }
                    @if !is_known { option value=(action) selected { (action) } }
                }
            }
            label { "Object" input name="object" value=(object) placeholder="a part of its name"; }
            label { "Since (" (clock.zone_words()) ")" input name="since" value=(since) placeholder="monday"; }
            label { "Before (" (clock.zone_words()) ")" input name="until" value=(until) placeholder="today 08:00"; }
            p.actions { button { "Search" } @if filters != Filters::default() { a.button href="/ui/audit" { "Clear" } } }
        }
    }
}

fn row(record: &AuditRecord, clock: &Clock) -> Markup {
    let words = ACTIONS.iter().find(|(name, _)| **name == *record.action);
    html! {
        tr {
            td { (clock.when(record.at)) }
            td.who { b { bdi { (record.actor) } } }
            td.say {
                @if record.action.is_empty() { "This record can’t be read." }
                (words.map_or_else(|| record.action.replace('_', " "), |(_, words)| (*words).to_owned())) " " (object(record, clock))
            }
            // A new or deleted job differs in all its fields.
            td.say.muted { @if record.revision_before.is_some() && &*record.action != "delete_job" { (record.changed.join(", ")) } }
            td.wide.muted { (record.address) }
        }
    }
}

/// The name of the object, without the ids that only programs need.
fn object(record: &AuditRecord, clock: &Clock) -> Markup {
    let link = |href: String, name: &str| html! { a href=(href) { bdi { (name) } } };
    let with_note = |link: Markup, note: String| html! { (link) " " span.muted { (note) } };
    match (record.parts(), record.run(), record.folder()) {
        (Some(AuditObject::Job { job, name }), ..) => link(format!("/ui/jobs/{job}/changes"), name),
        (Some(AuditObject::Run { label, run, .. }), ..) => link(format!("/ui/runs/{run}"), label),
        (Some(AuditObject::Fire { job, name, due }), ..) => {
            with_note(link(format!("/ui/jobs/{job}"), name), format!("due at {}", clock.when(due)))
        }
        (Some(AuditObject::Backfill { name, backfill, from, until, .. }), ..) => {
            with_note(link(format!("/ui/runs?backfill={backfill}"), name), format!("from {} until {}", clock.when(from), clock.when(until)))
        }
        (Some(AuditObject::Flow { flow, label }), ..) => html! { bdi { (label) } " " code.muted { (flow) } },
        (Some(AuditObject::Token { id, name }), ..) => html! { bdi { (name) } " " code.muted { (id) } },
        (None, Some(run), _) => html! { a href={ "/ui/runs/" (run) } { code { (run) } } },
        (None, _, Some(folder)) => html! {
            (link(format!("/ui/jobs?folder={}", query_value(folder)), folder))
            span.muted { bdi { (pause(record.folder_state(), clock)) } }
        },
        _ if &*record.action == "set_calendar" => link(calendar_link(&record.object), &record.object),
        _ => html! { bdi { (record.object) } },
    }
}

/// The state of a folder after a change. It follows the path.
fn pause(state: FolderState, clock: &Clock) -> String {
    match state {
        FolderState::Unknown => String::new(),
        // The record does not tell whether a pause has ended, or only the notifications have changed.
        FolderState::NotPaused => " (no pause after this change)".to_owned(),
        FolderState::Paused(Pause { until, reason }) => {
            let until = until.map(|until| format!(" until {}", clock.when(until))).unwrap_or_default();
            let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
            format!(": paused{until}{reason}")
        }
    }
}
