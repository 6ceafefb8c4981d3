//! The page with the audit.

use std::sync::LazyLock;

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{calendar_link, icon, number, plural, prose, query_value, with_local_times};
use chrono_flow_model::settings::{self, Action};
use chrono_flow_model::{AuditRecord, UnixMs};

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
    ("delete_job", "delete job"),
    ("run_job", "run job"),
    ("cancel_run", "cancel run"),
    ("cancel_flow", "cancel flow"),
    ("resume_flow", "resume flow"),
    ("repeat_run", "repeat job"),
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
            p.lead { "All changes with their authors. " code { "chrono-flow audit verify" } " checks that nobody has changed or removed a record." }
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
    let run = record.run();
    let job = record.object.strip_prefix("job ").and_then(|rest| rest.split_once(' '));
    let has_times = record.action.contains("skip") || record.action.ends_with("_backfill");
    let timed = job.filter(|_| has_times).and_then(|(id, rest)| Some((id, rest.rsplit_once(", ")?)));
    let job = job.filter(|_| record.action.ends_with("_job") || run.is_some());
    let token = record.object.split_once(' ').filter(|_| record.action.ends_with("_token") || &*record.action == "sign_in");
    html! {
        @if let Some((id, name)) = job {
            @let name = run.and_then(|run| name.strip_suffix(&format!(", run {run}"))).unwrap_or(name);
            a href=(run.map_or_else(|| format!("/ui/jobs/{}/changes", query_value(id)), |run| format!("/ui/runs/{run}"))) { bdi { (name) } }
        } @else if let Some((id, (name, times))) = timed {
            @let (path, (id, times)) = times.strip_prefix("backfill ").and_then(|rest| rest.split_once(' ')).map_or(("jobs/", (id, times)), |it| ("runs?backfill=", it));
            a href={ "/ui/" (path) (query_value(id)) } { bdi { (name) } } " " span.muted { (with_local_times(times, clock)) }
        } @else if &*record.action == "set_calendar" {
            a href=(calendar_link(&record.object)) { bdi { (record.object) } }
        } @else if let Some(run) = run {
            a href={ "/ui/runs/" (run) } { code { (run) } }
        } @else if let Some(folder) = record.folder() {
            a href={ "/ui/jobs?folder=" (query_value(folder)) } { bdi { (folder) } }
            span.muted { bdi { (record.object[folder.len()..].replacen(" // ", ": ", 1)) } }
        } @else if let Some((id, name)) = token {
            bdi { (name) } " " code.muted { (id) }
        } @else {
            bdi { (record.object) }
        }
    }
}
