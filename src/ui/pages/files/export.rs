//! The page with the YAML of jobs and settings.

use maud::{Markup, html};

use crate::widgets::{copyable, plural, query_value};
use chrono_flow_documents::export::Exported;
use chrono_flow_model::JobId;

use super::pieces::{address, sentence, warning};

pub struct ExportPage<'a> {
    /// The name of the job or folder. None for everything.
    pub name: Option<&'a str>,
    pub job: Option<JobId>,
    /// None if it is too large for a page.
    pub exported: Option<&'a Exported>,
}

pub fn page(page: &ExportPage) -> Markup {
    let name = page.name.unwrap_or_default();
    let (back, query) = match page.job {
        Some(id) => (format!("/ui/jobs/{id}"), format!("job={id}")),
        None => (address("/ui/jobs", name), format!("folder={}", query_value(name))),
    };
    html! {
        main #main.prose.export {
            p.crumbs { a href=(back) { @if name.is_empty() { "Jobs" } @else { bdi { (name) } } } }
            header.title {
                h1 { "Export" }
                div.actions {
                    a.button data-needs="editor" href="/ui/import" { "Import" }
                    @if page.exported.is_none_or(|exported| exported.count > 0) {
                        a.button.primary href={ "/ui/export?" (query) "&download=true" } { "Download" }
                    }
                }
            }
            @match page.exported {
                None => div.empty { h2 { "The export is too large to show" } p { "Download it, or export a single folder." } },
                Some(Exported { text, count, notes }) => {
                    @if *count > 0 {
                        p.lead {
                            b { (count) " " (plural(*count, "document", "documents")) } " for Import, or for " code { "chrono-flow apply" } ". "
                            "Variables and headers of jobs are in clear text."
                        }
                    }
                    @for note in notes { (warning(&sentence(note))) }
                    @if *count > 0 { (copyable(text)) } @else { div.empty { h2 { "There is nothing to export" } } }
                }
            }
        }
    }
}
