//! The page with the notifications of a folder.

use jiff::Zoned;
use maud::{Markup, html};
use serde_json::{Map, Value, json};

use crate::time::Clock;
use crate::widgets::{prose, query_value};
use chrono_flow_model::text::capital;
use chrono_flow_model::{JobSpec, Notify};

use super::content::field::{Field, TARGETS, fields_of, lies_in};
use super::content::fill::fill_all;
use super::content::mistake::Mistake;
use super::content::read::{Input, read_all};
use super::content::typed::Typed;
use super::controls::Controls;
use super::offers::{Offers, told};

pub struct FolderForm<'a> {
    pub path: &'a str,
    /// The stored setting.
    pub notify: &'a Notify,
    pub typed: &'a Typed,
    pub mistakes: &'a [Mistake],
    pub offers: &'a Offers,
    pub clock: &'a Clock,
}

/// A folder has the same `notify` as a job.
fn fields() -> Vec<Field<'static>> {
    fields_of(JobSpec::schema()).into_iter().filter(|field| lies_in(&field.path, "notify")).collect()
}

fn document(notify: &Notify) -> Map<String, Value> {
    Map::from_iter([("notify".to_owned(), json!(notify))])
}

pub fn fill_folder(notify: &Notify, now: &Zoned) -> Typed {
    fill_all(&fields(), &document(notify), now)
}

/// The settings of a folder, with only `notify`.
pub fn read_folder(typed: &Typed) -> Input {
    read_all(&fields(), typed, &Map::new())
}

pub fn folder_form(page: &FolderForm) -> Markup {
    let FolderForm { path, notify, typed, mistakes, offers, clock } = *page;
    let stored = document(notify);
    let controls = Controls { all: fields(), typed, document: &stored, mistakes, offers, clock, focus: None };
    let (targets, others): (Vec<&Field>, Vec<&Field>) = controls.all.iter().partition(|field| field.path == TARGETS);
    let (back, is_set) = (format!("/ui/jobs?folder={}", query_value(path)), *notify != Notify::default());
    let state = match (&notify.to, targets.first().and_then(|field| offers.inherited(field))) {
        (Some(to), _) => format!("{} about the jobs in this folder and its subfolders.", told(&json!(to))),
        (None, Some((to, place))) => format!("this folder inherits its targets: {}, as set for {place}.", told(&to)),
        (None, None) => "this folder names no targets.".to_owned(),
    };
    html! {
        main #main {
            nav.crumbs aria-label="Path" { a href="/ui/jobs" { "Jobs" } " / " a href=(back) { bdi { (path) } } " /" }
            form.edit method="post" action={ "/ui/folder?folder=" (query_value(path)) } {
                div.title { h1 { "Notifications of the folder" } }
                div.fields {
                    p.lead role="status" { b { (prose(&capital(&state))) } " A subfolder or a job can override each setting." }
                    (controls.alert(true))
                    section.part { h2 { "Who is told" } div { (controls.fields(&targets)) } }
                    section.part { h2 { "About what" } div.inputs { (controls.fields(&others)) } }
                    p.actions {
                        button.primary { "Save" }
                        a.button href=(back) { "Back to the folder" }
                        @if is_set { button name="clear" value="yes" { "Remove these settings" } }
                    }
                }
            }
        }
    }
}
