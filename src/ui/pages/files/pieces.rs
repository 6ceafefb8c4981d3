//! Small pieces that the pages for importing and exporting share.

use maud::{Markup, html};

use crate::widgets::{icon, prose, query_value};
use chrono_flow_model::text::capital;

/// A message of the command line as a sentence.
pub fn sentence(text: &str) -> Markup {
    let full_stop = if text.ends_with(['.', '?', '…']) { "" } else { "." };
    prose(&(capital(text) + full_stop))
}

pub fn warning(content: &Markup) -> Markup {
    html! { div.notice.skipped { (icon("skipped")) p { (content) } } }
}

/// The address of a page for a folder. An empty folder stands for everything.
pub fn address(page: &str, folder: &str) -> String {
    if folder.is_empty() { page.to_owned() } else { format!("{page}?folder={}", query_value(folder)) }
}
