//! The document around every page: its head, the navigation and the menus.

use maud::{DOCTYPE, Markup, PreEscaped, html};

use chrono_flow_model::{Permit, Permits, Role, UnixMs};

use super::harmless::harmless;
use super::time::Clock;
use super::widgets::{icon, prose};

const SYMBOLS: &str = include_str!("symbols.svg");

/// The data around the content of every page.
pub struct Frame<'a> {
    pub title: &'a str,
    /// The current entry of the navigation.
    pub page: &'a str,
    /// `light`, `dark`, or None for the setting of the system.
    pub theme: Option<&'a str>,
    pub clock: &'a Clock,
    /// The version of the assets, so that browsers can cache them.
    pub version: &'a str,
    /// The reader's highest role here.
    pub role: Option<Role>,
    /// The reader's permits here. Actions that need others are hidden (`data-may` in `styles/base.css`).
    pub may: Permits,
    /// The reader's permits on anything. They decide about the navigation.
    pub may_somewhere: Permits,
    /// Whether the role applies to everything, not only to some folders.
    pub sees_all: bool,
    /// The name of the user.
    pub who: Option<&'a str>,
    /// The value of the chosen entry in the menu of time zones.
    pub zone_choice: &'a str,
    /// The time of the backup, while the cluster is on hold after its restore.
    pub hold: Option<UnixMs>,
}

const PAGES: &[(&str, &str, Permit)] = &[
    ("", "Overview", Permit::See),
    ("jobs", "Jobs", Permit::See),
    ("runs", "Runs", Permit::See),
    ("locks", "Locks", Permit::Inspect),
    ("calendars", "Calendars", Permit::Inspect),
    ("plan", "Plan", Permit::Inspect),
    ("why", "Why?", Permit::See),
    ("cluster", "Cluster", Permit::Inspect),
];

const SETTINGS: &[(&str, &str, Permit)] = &[
    ("targets", "Notifications", Permit::Manage),
    ("secrets", "Secrets", Permit::Edit),
    ("hooks", "Hooks", Permit::Edit),
    ("access", "Access", Permit::Administer),
    ("tokens", "Tokens", Permit::Manage),
    ("audit", "Audit", Permit::Manage),
];
const THEMES: &[(&str, &str)] = &[("", "Match the system"), ("light", "Light"), ("dark", "Dark")];
const ZONES: &[(&str, &str)] =
    &[("browser", "This browser’s zone"), ("UTC", "UTC"), ("", "The server’s zone"), ("job", "Each job’s zone, on its pages")];

/// A complete document around the content of `main`.
pub fn document(frame: &Frame, main: &Markup) -> Markup {
    let Frame { title, page, theme, version, role, sees_all, .. } = *frame;
    let page = html! {
        (DOCTYPE)
        html lang="en" data-theme=[theme] {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Chrono-Flow" }
                link rel="icon" href={ "/ui/assets/" (version) "/icon.svg" };
                link rel="stylesheet" href={ "/ui/assets/" (version) "/app.css" };
                script type="module" src={ "/ui/assets/" (version) "/app.js" } {}
            }
            body data-role=[role.map(Role::name)] data-may=(Vec::from_iter(frame.may.roles().map(Role::name)).join(" ")) {
                (PreEscaped(SYMBOLS))
                a.jump href="#main" { "Skip to the content" }
                header.top {
                    a.brand href="/ui/" { (icon("logo")) "Chrono-Flow" }
                    nav aria-label="Pages" {
                        @for (path, name, _) in PAGES.iter().filter(|(path, _, needed)| frame.may_somewhere.has(*needed) && (*path != "plan" || sees_all)) {
                            a href={ "/ui/" (path) } aria-current=[(*path == page).then_some("page")] { (name) }
                        }
                    }
                    form.search role="search" aria-label="Jobs" action="/ui/jobs" {
                        (icon("search"))
                        input type="search" name="name" placeholder="Find a job" aria-label="Find a job" aria-keyshortcuts="/";
                        kbd aria-hidden="true" { "/" }
                    }
                    (zones(frame))
                    (settings(frame))
                }
                @if let Some(backup_at) = frame.hold { (hold(backup_at, frame.clock)) }
                (main)
            }
        }
    };
    PreEscaped(harmless(page.into_string()))
}

/// It is on every page, so that nobody takes a restored copy for the original.
fn hold(backup_at: UnixMs, clock: &Clock) -> Markup {
    html! {
        aside #hold.notice.skipped aria-label="On hold" {
            (icon("skipped"))
            p {
                b { "On hold." } " This is a restored copy. It starts no runs, notifies nobody and admits no worker. Time of the backup: "
                (clock.when(backup_at)) "."
            }
            a.button data-needs="admin" href="/ui/cluster/resume" { "Resume…" }
        }
    }
}

/// `zone.js` reloads the page if it should have the zone of the browser, and has another one.
fn zones(frame: &Frame) -> Markup {
    let words = frame.clock.zone_words();
    html! {
        details.menu.zone data-zone=(frame.clock.zone_id()) data-choice=(frame.zone_choice) {
            summary aria-label={ "Time zone: " (words) } { span { (words) } }
            form method="post" action="/ui/zone" {
                div {
                    p { "Show times in" }
                    @for (value, text) in ZONES {
                        button.scripted[*value == "browser"] name="zone" value=(value) aria-pressed=(*value == frame.zone_choice) { (text) }
                    }
                }
            }
        }
    }
}

fn settings(frame: &Frame) -> Markup {
    let pages = Vec::from_iter(SETTINGS.iter().filter(|(.., needed)| frame.may_somewhere.has(*needed)));
    html! {
        details.menu.settings {
            summary aria-current=[pages.iter().any(|(path, ..)| *path == frame.page).then_some("true")] { span { "Settings" } }
            form method="post" action="/ui/theme" {
                div {
                    @for (path, name, _) in pages { a href={ "/ui/" (path) } aria-current=[(*path == frame.page).then_some("page")] { (name) } }
                    p { "Theme" }
                    @for (value, text) in THEMES {
                        button name="theme" value=(value) aria-pressed=(*value == frame.theme.unwrap_or_default()) { (text) }
                    }
                    @if let Some(who) = frame.who {
                        p { "Account" }
                        button formaction="/ui/sign-out" data-plain { "Sign out " (who) }
                    }
                }
            }
        }
    }
}

/// The content of an empty page, or of an error page.
pub fn empty(title: &str, text: &str) -> Markup {
    html! { main #main.prose { div.empty { h1 { (title) } p data-refusal { (prose(text)) } p.actions { a.button href="/ui/" { "Overview" } a.button href="/ui/jobs" { "All jobs" } } } } }
}
