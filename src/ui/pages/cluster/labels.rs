//! The page that changes the labels of a worker.

use maud::{Markup, html};

use crate::widgets::{input, query_value};
use chrono_flow_model::WorkerInfo;
use chrono_flow_model::worker::NAME_LABEL;

pub fn address(worker: &str) -> String {
    format!("/ui/cluster/labels?worker={}", query_value(worker))
}

pub fn labels(worker: &WorkerInfo) -> Markup {
    let WorkerInfo { id, labels, changed_labels, .. } = worker;
    let action = address(&id.0);
    html! {
        main #main.settings {
            p.crumbs { a href="/ui/cluster" { "Cluster" } }
            header.title { h1 { "Labels of " bdi { (id) } } }
            p.lead {
                "Jobs choose workers by their labels. A change needs no restart, and outlasts one."
                @if !labels.contains_key(NAME_LABEL) { " A job chooses only this worker by " code { (NAME_LABEL) "=" bdi { (id) } } "." }
            }
            @if !labels.is_empty() || !changed_labels.is_empty() {
                table.rows.nodes {
                    thead { tr { th { "Label" } th { "Origin" } th { span.hidden { "Change" } } } }
                    tbody {
                        @for (name, value) in labels {
                            tr {
                                td { b { bdi { (name) "=" (value) } } }
                                td.say.muted { @if changed_labels.contains(name) { "Set by an admin" } @else { "The worker has started with it" } }
                                // A button named `remove` would hide that method of its form from the scripts.
                                td.end { form.actions method="post" action=(action) { button name="unset" value=(name) { "Remove" } } }
                            }
                        }
                        @for name in changed_labels.iter().filter(|name| !labels.contains_key(*name)) {
                            tr { td.muted { s { bdi { (name) } } } td.say.muted { "Removed by an admin" } td {} }
                        }
                    }
                }
            }
            h2 { "Add or replace labels" }
            form.fields method="post" action=(action) {
                (input("set", "Labels", "", "Such as `zone=eu, disk=ssd`."))
                p.actions.full {
                    button.primary { "Set the labels" }
                    @if !changed_labels.is_empty() { button name="do" value="reset" { "Undo all changes of admins" } }
                }
            }
        }
    }
}
