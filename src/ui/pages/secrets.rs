//! The list of stored secrets, with the form that sets one. No value ever reaches this file.

use maud::{Markup, html};

use crate::sent::WRITE_ONLY;
use crate::time::Clock;
use crate::widgets::{icon, input, query_value, warnings};
use chrono_flow_api::views::secrets::SecretInfo;
use chrono_flow_model::Warning;
use chrono_flow_model::jobs::folder::split;

use super::confirm::{Question, confirm};

pub struct SecretsPage<'a> {
    pub all: &'a [SecretInfo],
    /// False for the secrets of a folder above the reader's own.
    pub may_change: &'a dyn Fn(&str) -> bool,
    /// The content of the field for the path.
    pub path: &'a str,
    /// The secret that was just set, and the warnings about it.
    pub saved: Option<&'a SecretInfo>,
    pub warnings: Vec<Warning>,
}

pub fn saved_link(path: &str) -> String {
    format!("/ui/secrets?saved={}", query_value(path))
}

pub fn secrets(page: &SecretsPage, clock: &Clock) -> Markup {
    html! {
        main #main.settings {
            header.title { h1 { "Secrets" } }
            p.lead { "Jobs can use the secrets of their folder and of the folders above. No page shows a value." }
            @if let Some(saved) = page.saved {
                div.notice.succeeded role="status" {
                    (icon("succeeded"))
                    p {
                        b { bdi { (saved.path) } } " is saved. Jobs name it as " code { "{\"secret\": \"" (split(&saved.path).1) "\"}" } "."
                        @if !saved.path.contains('/') { " It lies in no folder, so the jobs of all folders can use it." }
                    }
                }
            }
            (warnings(&page.warnings))
            @if page.all.is_empty() {
                div.empty { h2 { "There are no stored secrets yet" } p { "Set one. Then name it in a variable or a request of a job." } }
            } @else {
                table.rows.nodes {
                    thead { tr { th { "Secret" } th { "Changed" } th { "Used by" } th { "Actions" } } }
                    tbody { @for secret in page.all { (row(secret, (page.may_change)(&secret.path), clock)) } }
                }
            }
            section #set { h2 { "Set a secret" } (form(page.path)) }
        }
    }
}

fn row(secret: &SecretInfo, may_change: bool, clock: &Clock) -> Markup {
    let users = secret.users_in_words();
    let path = query_value(&secret.path);
    html! {
        tr {
            td.job { bdi { (secret.path) } }
            td { (clock.when(secret.changed_at)) span.muted { " by " bdi { (secret.changed_by) } } }
            td.say { @if users.is_empty() { span.muted { "No job" } } @else { bdi { (users) } } }
            td {
                @if may_change {
                    a.button href={ "/ui/secrets?path=" (path) "#set" } aria-label={ "Replace " (secret.path) } { "Replace" } " "
                    a.button href={ "/ui/secrets?delete=" (path) } aria-label={ "Delete " (secret.path) } { "Delete…" }
                } @else {
                    span.muted { "From a folder above" }
                }
            }
        }
    }
}

fn form(path: &str) -> Markup {
    html! {
        form.fields method="post" action="/ui/secrets" {
            (input("path", "Path", path, "The folder and the name, as in `billing/db`. All jobs in that folder and below can use it."))
            div.field {
                label {
                    "Value"
                    textarea.mono name=(WRITE_ONLY) rows="3" required aria-describedby="value-hint"
                        spellcheck="false" autocomplete="off" autocapitalize="off" autocorrect="off" {}
                }
                small #value-hint { "It replaces an earlier value. Line breaks at its end are removed." }
            }
            p.actions { button.primary { "Save the secret" } }
        }
    }
}

/// The deletion is forced only if the question has named users.
pub fn ask_to_delete(secret: &SecretInfo) -> Markup {
    let users = secret.users_in_words();
    let text = if users.is_empty() {
        "Nothing uses it. You can't get its value back.".to_owned()
    } else {
        format!(
            "It is used by {users}. They then get the next secret with this name, from a folder above or from a file. Without one, they fail."
        )
    };
    confirm(&Question {
        title: "Delete this secret?",
        text: &text,
        names: std::slice::from_ref(&secret.path),
        action: "/ui/secrets",
        fields: &[("delete", secret.path.clone()), ("force", (!users.is_empty()).to_string())],
        yes: "Delete the secret",
        no: "Keep it",
        back: "/ui/secrets",
    })
}
