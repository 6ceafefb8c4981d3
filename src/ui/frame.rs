//! The document around every page: its head, the navigation and the menus.

use maud::{DOCTYPE, Markup, PreEscaped, html};

use crate::model::Role;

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
    /// The reader's role here. Actions that need a higher one are hidden (`data-role` in `styles/base.css`).
    pub role: Option<Role>,
    /// Whether the role applies to everything, not only to some folders.
    pub sees_all: bool,
    /// The name of the user.
    pub who: Option<&'a str>,
}

const PAGES: &[(&str, &str)] =
    &[("", "Overview"), ("jobs", "Jobs"), ("runs", "Runs"), ("plan", "Plan"), ("why", "Why?"), ("cluster", "Cluster")];

/// A complete document around the content of `main`.
pub fn document(frame: &Frame, main: &Markup) -> Markup {
    let Frame { title, page, theme, clock, version, role, sees_all, who } = *frame;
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
            body data-role=[role.map(Role::name)] {
                (PreEscaped(SYMBOLS))
                a.jump href="#main" { "Skip to the content" }
                header.top {
                    a.brand href="/ui/" { (icon("logo")) "Chrono-Flow" }
                    nav aria-label="Pages" {
                        @for (path, name) in PAGES.iter().filter(|(path, _)| *path != "plan" || sees_all) {
                            a href={ "/ui/" (path) } aria-current=[(*path == page).then_some("page")] { (name) }
                        }
                    }
                    form.search role="search" aria-label="Jobs" action="/ui/jobs" {
                        (icon("search"))
                        input type="search" name="name" placeholder="Find a job" aria-label="Find a job" aria-keyshortcuts="/";
                        kbd aria-hidden="true" { "/" }
                    }
                    details.menu.zone {
                        summary aria-label={ "Time zone: " (clock.zone_name()) } { (clock.zone_name()) }
                        form method="post" action="/ui/zone" {
                            div {
                                button name="zone" value="UTC" { "UTC" }
                                button name="zone" value="" { "The server’s zone" }
                                button name="zone" value="job" { "Each job’s zone, on its pages" }
                            }
                        }
                    }
                    details.menu {
                        summary aria-label="Settings" { (icon("more")) }
                        form method="post" action="/ui/theme" {
                            div {
                                button name="theme" value="light" { "Light" }
                                button name="theme" value="dark" { "Dark" }
                                button name="theme" value="" { "Match the system" }
                                @if role == Some(Role::Admin) { a href="/ui/access" { "Access" } a href="/ui/targets" { "Notifications" } a href="/ui/tokens" { "Tokens" } a href="/ui/audit" { "Audit" } }
                                @if let Some(who) = who { button formaction="/ui/sign-out" data-plain { "Sign out " (who) } }
                            }
                        }
                    }
                }
                (main)
            }
        }
    };
    PreEscaped(harmless(page.into_string()))
}

/// The content of an empty page, or of an error page.
pub fn empty(title: &str, text: &str) -> Markup {
    html! { main #main.prose { div.empty { h1 { (title) } p data-refusal { (prose(text)) } p.actions { a.button href="/ui/" { "Overview" } a.button href="/ui/jobs" { "All jobs" } } } } }
}
