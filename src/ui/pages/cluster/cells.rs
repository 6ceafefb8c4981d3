//! The pieces that the tables of controllers and workers share.

use maud::{Markup, html};

use chrono_flow_model::version::with_commit;

pub fn button(action: &str, field: &str, value: &str, word: &str) -> Markup {
    html! {
        form method="post" action="/ui/cluster" {
            @if !field.is_empty() { input type="hidden" name=(field) value=(value); }
            button name="do" value=(action) { (word) }
        }
    }
}

/// The cell with the version of a node. Release 2 does not tell it.
pub fn version(version: Option<&str>, commit: Option<&str>) -> Markup {
    html! { td.muted { span.narrow { "version " } (with_commit(version, commit)) } }
}
