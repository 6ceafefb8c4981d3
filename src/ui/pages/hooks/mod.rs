//! The list of hooks with their calls. `forms` has the form of a hook, and the questions before a change.

mod forms;

use maud::{Markup, html};

use crate::pages::access::shown_once;
use crate::time::Clock;
use crate::widgets::{copyable, icon, prose, query_value};
use chrono_flow_model::hooks::HookInfo;

pub use forms::{ask_for_new_key, ask_to_delete, lines};

pub struct HooksPage<'a> {
    pub all: &'a [HookInfo],
    pub may_create: bool,
    pub may_change: &'a dyn Fn(&str) -> bool,
    pub may_delete: &'a dyn Fn(&str) -> bool,
    pub edited: Option<&'a HookInfo>,
    /// The hook that has just got a key.
    pub saved: Option<&'a HookInfo>,
}

pub fn page(page: &HooksPage, clock: &Clock) -> Markup {
    html! {
        main #main.settings {
            header.title { h1 { "Hooks" } }
            p.lead { "A hook lets another service start one job, for example after a push to GitHub." }
            @if let Some(HookInfo { name, key: Some(key), .. }) = page.saved {
                (shown_once(&html! { "This is the key of the hook " b { bdi { (name) } } ". Copy it now. It is shown only once." }, key))
            }
            @if page.all.is_empty() {
                div.empty { h2 { "There are no hooks yet" } p { "An editor creates one, and gives its URL and its key to the sender." } }
            }
            @for hook in page.all { (entry(hook, page, clock)) }
            @if page.may_create { (forms::form(page.edited)) }
        }
    }
}

fn entry(info: &HookInfo, page: &HooksPage, clock: &Clock) -> Markup {
    let HookInfo { name, hook, .. } = info;
    let link = |action: &str| format!("/ui/hooks?{action}={}", query_value(name));
    html! {
        section {
            h2 { bdi { (name) } }
            @if let Some(problem) = &info.problem { div.notice.failed { (icon("failed")) p { "It refuses calls: " (prose(problem)) "." } } }
            (copyable(&info.url))
            dl.facts {
                div {
                    dt { "Starts" }
                    dd { @if let Some(id) = info.job_id { a href={ "/ui/jobs/" (id) } { bdi { (hook.job) } } } @else { bdi { (hook.job) } } }
                    @for (name, pointer) in &hook.parameters { dd.muted { bdi { (name) } " from " code { bdi { (pointer) } } } }
                }
                div {
                    dt { "Sender" }
                    dd { (forms::sender(hook.verify)) }
                    @for (pointer, value) in &hook.when { dd.muted { "If " code { bdi { (pointer) } } " is " code { bdi { (value) } } } }
                }
                div {
                    dt { "Calls since the server started" }
                    @if info.calls.is_empty() { dd { "None" } }
                    @for calls in &info.calls {
                        dd { (calls) }
                        dd.muted { "Last: " (clock.when(calls.last_at)) @if let Some(why) = &calls.last_reason { ", " bdi { (prose(why)) } } }
                    }
                }
            }
            @if (page.may_delete)(name) {
                p.actions {
                    @if (page.may_change)(name) {
                        a.button href={ (link("edit")) "#set" } aria-label={ "Edit " (name) } { "Edit" }
                        a.button href=(link("new_key")) aria-label={ "New key for " (name) } { "New key…" }
                    }
                    a.button href=(link("delete")) aria-label={ "Delete " (name) } { "Delete…" }
                }
            }
        }
    }
}
