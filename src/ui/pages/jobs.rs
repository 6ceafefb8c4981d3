//! The list of jobs: folders, filters, the last results of each job, and actions for several jobs.

use std::collections::BTreeSet;

use maud::{Markup, html};

use crate::charts::{Day, Hours, strip};
use crate::time::Clock;
use crate::widgets::{button, icon, mark, name, number, plural, prose, query_value, state, unfold};
use chrono_flow_api::views::jobs::folders::PolicyInfo;
use chrono_flow_model::jobs::folder::{folders_of, lies_in};
use chrono_flow_model::jobs::order::{JobOrder, SortBy, name_key};
use chrono_flow_model::{Deadline, FolderInfo, Job, Occurrence, OccurrenceResult, Run, UnixMs};

use super::job::{in_short, schedule};
use super::occurrences;
use super::overview::deadlines;
use super::policy;

pub struct JobRow<'a> {
    pub job: &'a Job,
    pub in_words: Option<String>,
    pub next: Option<UnixMs>,
    pub is_paused: bool,
    /// A job in its `after` or `needs` was deleted.
    pub has_deleted_link: bool,
    /// The latest run that has started.
    pub last: Option<Run>,
    /// The occurrence that stands for the job.
    pub occurrence: Option<Occurrence>,
    /// Its scheduled runs in the last 24 hours.
    pub day: Day,
    /// The steps of `day` whose skips are all on purpose.
    pub intended: BTreeSet<i32>,
    /// The deadline that it has not met.
    pub overdue: Option<Deadline>,
    /// Its last occurrences, the oldest first.
    pub recent: Vec<Occurrence>,
    /// For a root: its steps that match the filters, in the order of the flow.
    pub steps: Vec<JobRow<'a>>,
}

pub struct JobsPage<'a> {
    pub folders: &'a [FolderInfo],
    /// The folders with a job in trouble.
    pub failing: BTreeSet<&'a str>,
    pub order: JobOrder,
    /// Whether this is the first page of the list.
    pub is_first: bool,
    pub folder: &'a str,
    /// The policies that apply to that folder.
    pub policies: Vec<PolicyInfo>,
    pub name: &'a str,
    pub label: &'a str,
    /// The state of the last run, or `bad`.
    pub last: &'a str,
    /// `yes`, `no`, or empty for both.
    pub paused: &'a str,
    /// The list has only roots and steps.
    pub is_of_flows: bool,
    pub rows: Vec<JobRow<'a>>,
    pub total: u64,
    /// The query for the next page.
    pub next: Option<String>,
}

impl JobsPage<'_> {
    fn kind(&self) -> &'static str {
        if self.is_of_flows { "flows" } else { "" }
    }

    /// A search shows the steps that it has found.
    fn is_search(&self) -> bool {
        [self.name, self.label, self.last].iter().any(|filter| !filter.is_empty()) || self.paused == "yes"
    }
}

pub fn jobs(page: &JobsPage, clock: &Clock) -> Markup {
    html! {
        main #main.aside {
            (tree(page))
            div data-key="list" {
                header.title {
                    h1 { @if page.folder.is_empty() { "Jobs" } @else { bdi { (page.folder) } } }
                    div.actions {
                        (folder_pause(page, clock))
                        @let folder = query_value(page.folder);
                        @if !page.folder.is_empty() {
                            a.button data-needs="editor" href={ "/ui/folder?folder=" (folder) } { "Notifications" }
                            a.button data-needs="admin" href=(policy::address(page.folder)) { "Policy" }
                            a.button data-needs="admin" href={ "/ui/access?folder=" (folder) } { "Access" }
                        }
                        a.button data-needs="editor" href={ "/ui/import?folder=" (folder) } { "Import…" }
                        a.button data-needs="editor" href={ "/ui/export?folder=" (folder) } { "Export" }
                        a.button.primary data-needs="editor" href={ "/ui/new?folder=" (folder) } { (icon("plus")) "New job" }
                    }
                }
                @if !page.policies.is_empty() { div data-live="policies" { (policy::summary(page.folder, &page.policies)) } }
                form.filters action="/ui/jobs" role="search" aria-label="Filter jobs" {
                    input type="hidden" name="folder" value=(page.folder);
                    input type="search" name="name" value=(page.name) placeholder="Name contains" aria-label="Name contains";
                    input name="label" value=(page.label) placeholder="Label, such as team=ops" aria-label="Label";
                    (choice("kind", "Kind", KINDS, page.kind()))
                    (choice("last", "Last result", LAST, page.last))
                    (choice("paused", "Paused", PAUSED, page.paused))
                    (choice("sort", "Order", ORDERS, &page.order.to_string()))
                    button.unscripted { "Filter" }
                    p.muted {
                        @if !page.last.is_empty() && (page.next.is_some() || !page.is_first) { "at least " }
                        (number(page.total as i64)) (plural(page.total, " job", " jobs"))
                    }
                }
                form.picked method="post" action="/ui/do" {
                    // Enter in a checkbox presses the first button of its form. Outside of a dialog, this one does nothing.
                    button hidden formmethod="dialog" {}
                    div data-live="jobs" { (table(page, clock)) }
                    div.bulk data-needs="runner" role="group" aria-label="Selected jobs" {
                        p { "Selected jobs" }
                        button name="do" value="run" { (icon("run")) "Run now" }
                        button name="do" value="pause" { (icon("paused")) "Pause" }
                        button name="do" value="resume" { "Resume" }
                        button name="do" value="delete" { "Delete…" }
                    }
                }
                @if page.rows.is_empty() { div.empty { h2 { "No jobs match" @if page.next.is_some() { " so far. The next page checks more jobs" } } p.actions { a.button href="/ui/jobs" { "Show all jobs" } } } }
                @if page.next.is_some() || !page.is_first {
                    nav.pages aria-label="More jobs" {
                        @if !page.is_first { a href=(first_page(page, page.order)) { "First page" } }
                        @if let Some(next) = &page.next { a.button href={ "/ui/jobs?" (next) } { "Next" (icon("arrow")) } }
                    }
                }
            }
        }
    }
}

const LAST: &[(&str, &str)] = &[
    ("", "Any last result"),
    ("bad", "Needs attention"),
    ("succeeded", "Done"),
    ("running", "Running"),
    ("failed", "Failed with an error"),
    ("timed_out", "Timed out"),
    ("cancelled", "Cancelled"),
    ("unreachable", "Unreachable"),
    ("lost", "Lost"),
];
const KINDS: &[(&str, &str)] = &[("", "Jobs and flows"), ("flows", "Only flows")];
const PAUSED: &[(&str, &str)] = &[("", "Paused or not"), ("no", "Active"), ("yes", "Paused")];
const ORDERS: &[(&str, &str)] = &[
    ("name", "By name"),
    ("-name", "By name, from Z"),
    ("next_run", "Next run first"),
    ("-next_run", "Next run last"),
    ("-changed", "Newest change first"),
    ("changed", "Oldest change first"),
    ("-id", "Newest job first"),
    ("id", "Oldest job first"),
];

/// The address of this list in an order.
fn first_page(page: &JobsPage, order: JobOrder) -> String {
    let filters = [("folder", page.folder), ("name", page.name), ("label", page.label), ("last", page.last), ("paused", page.paused)];
    let given = filters.into_iter().chain([("kind", page.kind())]).filter(|(_, value)| !value.is_empty());
    format!("/ui/jobs?{}sort={order}", given.map(|(name, value)| format!("{name}={}&", query_value(value))).collect::<String>())
}

/// The heading of a column. It sorts the list, or reverses it.
fn sorter(page: &JobsPage, by: SortBy, title: &str) -> Markup {
    let is_current = page.order.by == by;
    let direction = is_current.then_some(if page.order.is_reversed { "descending" } else { "ascending" });
    html! {
        th.num[by != SortBy::Name] aria-sort=[direction] {
            a.sorter href=(first_page(page, JobOrder { by, is_reversed: is_current && !page.order.is_reversed })) { (title) }
        }
    }
}

fn choice(name: &str, label: &str, choices: &[(&str, &str)], chosen: &str) -> Markup {
    html! { select name=(name) aria-label=(label) { @for (value, word) in choices { option value=(value) selected[*value == chosen] { (word) } } } }
}

/// The top folders, the subfolders of the open one, and its parents.
fn tree(page: &JobsPage) -> Markup {
    html! {
        nav.tree aria-label="Folders" data-live="folders" {
            ul {
                li { a href="/ui/jobs" aria-current=[page.folder.is_empty().then_some("page")] { "All jobs" span {} } }
                (subfolders(page, ""))
            }
        }
    }
}

fn subfolders(page: &JobsPage, parent: &str) -> Markup {
    let is_open = |path: &str| page.folder == path || lies_in(page.folder, path);
    let mut inside: Vec<&FolderInfo> = page.folders.iter().filter(|folder| shown_parent(page, &folder.path) == parent).collect();
    inside.sort_by_cached_key(|folder| name_key(&folder.path));
    html! {
        @for folder in inside {
            li {
                a href={ "/ui/jobs?folder=" (query_value(&folder.path)) } aria-current=[(folder.path == page.folder).then_some("page")] {
                    bdi { (folder.path[parent.len()..].trim_start_matches('/')) }
                    @if page.failing.contains(&*folder.path) { span.failed title="Has failing jobs" { (icon("failed")) span.hidden { "has failing jobs" } } }
                    @if folder.pause.is_some() { span.paused title="Paused" { (icon("paused")) span.hidden { "paused" } } }
                    span { (number(folder.jobs as i64)) }
                }
                @if is_open(&folder.path) {
                    @let inner = subfolders(page, &folder.path);
                    @if !inner.0.is_empty() { ul { (inner) } }
                }
            }
        }
    }
}

/// The nearest folder above this one that the list has. The reader may have a role only on an inner folder.
fn shown_parent<'a>(page: &JobsPage, path: &'a str) -> &'a str {
    folders_of(path).find(|outer| page.folders.binary_search_by(|known| known.path.as_str().cmp(outer)).is_ok()).unwrap_or("")
}

fn folder_pause(page: &JobsPage, clock: &Clock) -> Markup {
    let pause = page.folders.iter().find(|folder| folder.path == page.folder).map(|folder| &folder.pause);
    html! {
        @match pause {
            None => {}
            Some(None) => {
                details.menu {
                    summary.button { (icon("paused")) "Pause the folder…" }
                    div {
                        form.fields method="post" action="/ui/do" {
                            input type="hidden" name="folder" value=(page.folder);
                            div.field { label { "Reason" input name="reason" placeholder="for your colleagues"; } }
                            input type="hidden" name="zone" value=(clock.zone_id());
                            div.field { label { "Until, " (clock.zone_name()) " time" input type="datetime-local" name="until"; } small { "Leave it empty to pause until you resume the folder." } }
                            button.primary name="do" value="pause" { "Pause now" }
                        }
                    }
                }
            }
            Some(Some(pause)) => {
                (mark("paused", "Paused"))
                span.muted {
                    @if let Some(until) = pause.until { "until " (clock.when(until)) " " }
                    @if let Some(reason) = &pause.reason { (reason) }
                }
                (button("resume", "folder", page.folder, "", &html! { "Resume the folder" }))
            }
        }
    }
}

fn table(page: &JobsPage, clock: &Clock) -> Markup {
    let hours = Hours::of_last_day(clock);
    let has_changes = page.order.by == SortBy::Changed;
    html! {
        table.rows.jobs {
            thead {
                tr {
                    th { input type="checkbox" aria-label="Select all on this page"; }
                    (sorter(page, SortBy::Name, "Job"))
                    th { "Last result" }
                    th { "Last ten" }
                    th.schedule { "Schedule" }
                    th.day { "Last 24 hours" (hours.axis()) }
                    (sorter(page, SortBy::NextRun, &format!("Next run, {}", clock.zone_words())))
                    @if has_changes { (sorter(page, SortBy::Changed, "Changed")) }
                }
            }
            @for row in &page.rows {
                tbody data-key=(row.job.id) {
                    tr { (cells(page, row, &hours, clock)) }
                    @for step in &row.steps { tr.inner { (cells(page, step, &hours, clock)) } }
                }
            }
        }
    }
}

fn cells(page: &JobsPage, row: &JobRow, hours: &Hours, clock: &Clock) -> Markup {
    let job = row.job;
    html! {
        td { input type="checkbox" name="job" value=(job.id) aria-label={ "Select " (job.spec.name) }; }
        td.job {
            (name(job.id, &job.spec.name))
            @if !row.steps.is_empty() && !page.is_search() { (unfold(&steps_in_words(&row.steps), &job.spec.name)) }
        }
        td.latest { (last_result(row, clock)) }
        td.recent { (recent(&row.recent, clock)) }
        td.schedule title=[job.spec.schedule.as_deref()] {
            p { (prose(schedule(&job.spec, row.in_words.as_deref(), clock).as_deref().unwrap_or("No schedule"))) }
            @let ties = in_short(&job.spec).join(" · ");
            @if !ties.is_empty() { p.muted title=(ties) { (ties) } }
            @if row.has_deleted_link { (mark("skipped", "Waits for a deleted job")) }
        }
        td.day {
            @if job.spec.after.is_empty() { (strip(&row.day, &row.intended, row.last.as_ref().map(|run| run.state), hours)) }
            @else { a.muted href={ "/ui/runs?job=" (job.id) } { "Show the runs of this step" } }
        }
        td.num.coming-at { @if let Some(next) = row.next { (clock.when(next)) } }
        @if page.order.by == SortBy::Changed { td.num { (clock.distance(job.updated_at)) } }
    }
}

/// The root counts as a step. A fold must not hide the steps that will keep its flow from being done.
fn steps_in_words(steps: &[JobRow]) -> String {
    let counts = [
        (steps.len() + 1, "steps"),
        (steps.iter().filter(|step| step.is_paused).count(), "paused"),
        (steps.iter().filter(|step| step.overdue.is_some()).count(), "overdue"),
        (steps.iter().filter(|step| step.has_deleted_link).count(), "waiting for a deleted job"),
    ];
    Vec::from_iter(counts.iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!("{count} {word}"))).join(", ")
}

/// A mark for each result. Keyboards skip them, because the page of the job has the same links.
fn recent(all: &[Occurrence], clock: &Clock) -> Markup {
    let words = Vec::from_iter(all.iter().map(|it| occurrences::word(it.verdict())));
    html! {
        @if !all.is_empty() {
            span.hidden { "Oldest first: " (words.join(", ")) }
            span.results aria-hidden="true" {
                @for (it, word) in all.iter().zip(&words) {
                    @let run = it.step.as_ref().and_then(|step| step.run_id).unwrap_or(it.run_id);
                    a class=(occurrences::look_of(it.verdict())) href={ "/ui/runs/" (run) } tabindex="-1" title={ (word) ": " (clock.with_day(it.due_at)) } {}
                }
            }
        }
    }
}

fn last_result(row: &JobRow, clock: &Clock) -> Markup {
    // A manual run meets no deadline, so its success must not stand beside a missed one.
    if let Some(deadline) = &row.overdue
        && !row.is_paused
        && row.occurrence.as_ref().is_some_and(|it| it.result == OccurrenceResult::Done)
    {
        return deadlines::state(deadline);
    }
    let open = row.last.as_ref().filter(|run| !run.state.is_final());
    html! {
        @if row.is_paused { (mark("paused", "Paused")) " " }
        @if let Some(deadline) = &row.overdue { (deadlines::state(deadline)) " " }
        // A pause ends no trouble.
        @if let Some(it) = row.occurrence.as_ref().filter(|it| !row.is_paused || it.result.is_undone()) {
            (open.filter(|run| run.id == it.run_id).map_or_else(|| occurrences::result(it.verdict()), |run| state(run.state)))
            " " small { (occurrences::day(it, clock)) }
        } @else if let Some(run) = row.last.as_ref().filter(|_| !row.is_paused) { (state(run.state)) }
    }
}
